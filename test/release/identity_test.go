//go:build history

package release

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/client"
)

// Two upgraded masters that never meet each create an identity for the same log.
func TestGroupAcquiresOneLogIdentity(t *testing.T) {
	t.Parallel()
	for _, commit := range releases(t) {
		if !beforeFormat3(commit) { // a later release creates the identity itself
			continue
		}
		t.Run(commit, func(t *testing.T) {
			released := buildRelease(t, commit)
			c := startCluster(t, released)
			c.createTopic("Orders")
			brokers, running := c.servers[4:], 3
			first, second, third := brokers[0], brokers[1], brokers[2]
			var acknowledged []string
			settle := func() {
				c.awaitSyncStateSet(running)
				eventually(t, func() error {
					body := fmt.Sprint(time.Now().UnixNano())
					err := c.send(&client.Message{Topic: "Orders", Body: []byte(body)})
					if err == nil {
						acknowledged = append(acknowledged, body)
					}
					return err
				})
			}
			stop := func(s *server) {
				require.NoError(t, s.Stop(time.Minute))
				require.NotContains(t, s.Output(), "foreign log")
			}
			replace := func(s *server, b build) {
				stop(s)
				s.start(t, b)
				settle()
			}
			lead := func(s *server) {
				c.makeMaster(t, s, brokers)
				settle()
			}

			lead(third)
			replace(first, current)
			require.Empty(t, c.identity(t, first), "a released master has none to give")
			c.requireForeignRefused(t, first)
			lead(first)
			created := c.identity(t, first)
			require.NotEmpty(t, created)
			verified, err := c.admin.VerifyReplicas(t.Context(), admin.VerifyOptions{})
			require.NoError(t, err)
			require.Contains(t, verified[0].Skipped, admin.SkippedMember{
				Addr: third.addr, Reason: "it runs Quorate 0.2 or older, which cannot compute checksums of its log; upgrade it",
			})

			lead(third)
			stop(first)
			running = 2
			replace(second, current)
			lead(second)
			require.NotContains(t, []string{"", created}, c.identity(t, second))
			first.start(t, current)
			running = 3
			settle()
			require.Equal(t, c.identity(t, second), c.identity(t, first))

			replace(first, released) // the rollback
			replace(second, released)
			lead(first)
			replace(third, current) // the second upgrade begins with the broker that has no identity
			lead(third)
			replace(first, current)
			replace(second, current)
			lead(second)
			for _, s := range brokers {
				require.Equal(t, c.identity(t, third), c.identity(t, s))
				require.NotContains(t, s.Output(), "foreign log")
			}
			verified, err = c.admin.VerifyReplicas(t.Context(), admin.VerifyOptions{})
			require.NoError(t, err)
			require.Len(t, verified[0].Compared, 3)
			require.Empty(t, verified[0].Differences)
			require.Subset(t, c.bodiesThrough("Orders", acknowledged[len(acknowledged)-1]), acknowledged)
		})
	}
}

func (c *cluster) identity(t *testing.T, s *server) string {
	state, err := c.admin.HAState(t.Context(), s.addr)
	require.NoError(t, err)
	return state.LogIdentity
}

// makeMaster drains the other running brokers until s is master.
func (c *cluster) makeMaster(t *testing.T, s *server, brokers []*server) {
	others := slices.DeleteFunc(slices.Clone(brokers), func(b *server) bool {
		select {
		case <-b.Done():
			return true
		default:
			return b == s
		}
	})
	// The master comes last. A successor that is drained at once may give up its epochs before s has rejoined the SyncStateSet.
	c.onMaster(func(addr string) error {
		if i := slices.IndexFunc(others, func(b *server) bool { return b.addr == addr }); i >= 0 {
			others[i], others[len(others)-1] = others[len(others)-1], others[i]
		}
		return nil
	})
	for _, b := range others {
		eventually(t, func() error { _, err := c.admin.Drain(t.Context(), b.addr); return err })
	}
	c.onMaster(func(addr string) error {
		if addr != s.addr {
			return fmt.Errorf("%s is still master", addr)
		}
		return nil
	})
	for _, b := range others {
		eventually(t, func() error { _, err := c.admin.Resume(t.Context(), b.addr); return err })
	}
}

// requireForeignRefused starts the store of another cluster with the settings of member, and leaves it stopped.
func (c *cluster) requireForeignRefused(t *testing.T, member *server) {
	other := startCluster(t, current)
	other.createTopic("Orders")
	eventually(t, func() error { return other.send(&client.Message{Topic: "Orders", Body: []byte("foreign")}) })
	var foreign *server
	other.onMaster(func(addr string) error {
		foreign = other.servers[slices.IndexFunc(other.servers, func(s *server) bool { return s.addr == addr })]
		return nil
	})
	for _, s := range other.servers {
		s.Kill()
	}
	text, err := c.admin.BrokerConfig(t.Context(), member.addr)
	require.NoError(t, err)
	name, keys := filepath.Join(foreign.dir, "server.conf"), admin.ParseConfig(text)
	conf, err := os.ReadFile(name)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(name, fmt.Appendf(conf, "\ncontrollerAddr=%s\nnamesrvAddr=%s\n", keys["controllerAddr"], c.servers[0].addr), 0o600))
	require.NoError(t, os.Remove(filepath.Join(foreign.dir, "store", "brokerIdentity")))
	foreign.start(t, current)
	require.NoError(t, foreign.WaitOutput(t.Context(), "foreign log"))
	foreign.Kill()
}
