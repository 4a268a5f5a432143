package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/chaos"
	"github.com/quorate/quorate/test/javapeer"
)

// haView is what a broker of ours says of itself (29001).
type haView struct {
	Role     string `json:"role"`
	Lacks    string `json:"lacks"`
	Refused  string `json:"refused"`
	Unfenced bool   `json:"unfenced"`
	Follows  *struct {
		Connected bool `json:"connected"`
	} `json:"follows"`
}

func haOf(t *testing.T, c *cluster) (v haView) {
	t.Helper()
	a, err := invoke(t.Context(), c.broker, 29001, nil, nil)
	if err != nil || a.Code != ok {
		return v
	}
	require.NoError(t, json.Unmarshal(a.Body, &v), "%s", a.Body)
	return v
}

// writes waits until a broker takes messages.
func writes(t *testing.T, c *cluster) {
	t.Helper()
	eventually(t, c.broker+" takes messages", func() bool {
		code, err := trySend(t, c.broker, "opening")
		return err == nil && code == ok
	})
}

func fill(t *testing.T, c *cluster, tag string) {
	t.Helper()
	for i := range 30 {
		require.Equal(t, ok, sendRaw(t, c.broker, fmt.Sprintf("%s-%d-%s", tag, i, strings.Repeat("x", 700))))
	}
}

// inSync waits until the Controllers have so many members in the sync-state set.
func inSync(t *testing.T, view func() (groupView, bool), n int) {
	t.Helper()
	eventually(t, fmt.Sprintf("%d members are in sync", n), func() bool {
		g, found := view()
		return found && len(g.InSyncReplicas) == n
	})
}

// allInSync are the keys of a broker whose acknowledgements all members of the sync-state set have.
func allInSync(controllers string) map[string]string {
	keys := inController(controllers)
	keys["allAckInSyncStateSet"] = "true"
	return keys
}

// underLoad has producers send while a mastership ends, until next takes messages and for a while after. Nobody fences a Java
// master, and yet: what was acknowledged is at the next one, once, where it was said to be, and in order.
func underLoad(t *testing.T, next *cluster, what, topic string, ends func()) {
	t.Helper()
	load, err := chaos.StartLoad(next.nameServer, topic)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, load.Stop()) })
	acknowledged := func(n int64) {
		t.Helper()
		before := load.Acknowledged()
		eventually(t, "messages are acknowledged", func() bool { return load.Acknowledged() >= before+n })
	}
	acknowledged(200)
	ends()
	writes(t, next)
	acknowledged(200)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	unavailable, err := load.Settle(ctx)
	require.NoError(t, err)
	t.Logf("%s: unavailable for %v, %d acknowledged, none lost", what, unavailable.Round(time.Millisecond), load.Acknowledged())
}

// mixed runs the brokers of a group of both products through every mastership: a Java replica under our master, ours under a
// Java master.
func mixed(t *testing.T, controller string, ours, theirs *cluster, view func() (groupView, bool)) {
	t.Helper()
	inSync(t, view, 2)
	fill(t, ours, "ours")
	sameLogs(t, ours, theirs)
	underLoad(t, theirs, "the Java broker is elected by hand", "ElectedByHand", func() {
		eventually(t, "the Java broker is elected when it is asked for", func() bool { // electMaster
			if g, _ := view(); g.MasterBrokerID == 2 {
				return true
			}
			_, err := invoke(t.Context(), controller, 1002, map[string]string{
				"clusterName": "DefaultCluster", "brokerName": ours.brokerName, "brokerId": "2", "designateElect": "true",
				"invokeTime": fmt.Sprint(time.Now().UnixMilli()),
			}, nil)
			if err != nil {
				t.Log("electMaster:", err) // the Controller may have elected all the same
			}
			return false
		})
	})
	inSync(t, view, 2)
	fill(t, theirs, "theirs")
	sameLogs(t, theirs, ours)
	require.Equal(t, "role", haOf(t, ours).Lacks)

	underLoad(t, ours, "kill -9 of a Java master", "Killed", theirs.kill)
	fill(t, ours, "again")
	theirs.start(t.Context())
	inSync(t, view, 2)
	sameLogs(t, ours, theirs)
}

// Under RocketMQ's Controller a broker of ours takes no message, and says why; with controllerLease=compat it follows
// RocketMQ's rules, unfenced, also in one group with a Java broker.
func TestOurBrokersUnderAJavaController(t *testing.T) {
	needsProduct(t)
	t.Parallel()
	peer := openJava(t, javapeer.V5)
	ns := startNameServer(t)
	ctx, cancel := context.WithTimeout(t.Context(), bootTimeout)
	defer cancel()
	jc, err := peer.StartController(ctx, filepath.Join(t.TempDir(), "controller"))
	require.NoError(t, err)
	t.Cleanup(func() { endServer(t, jc) })
	view := func() (g groupView, found bool) { return groupAt(t, jc.Addr, "broker-fixture") }

	dir := filepath.Join(t.TempDir(), "ours")
	keys := allInSync(jc.Addr)
	ours := startOurBroker(t, ns.nameServer, dir, keys)
	eventually(t, "the broker says what it lacks", func() bool {
		v := haOf(t, ours)
		return v.Lacks == "lease" && strings.Contains(v.Refused, "is a RocketMQ Controller")
	})
	const serviceNotAvailable = 14
	require.Equal(t, serviceNotAvailable, sendRaw(t, ours.broker, "refused"))
	ours.stop()

	keys["controllerLease"] = "compat"
	ours = startOurBroker(t, ns.nameServer, dir, keys)
	writes(t, ours)
	require.True(t, haOf(t, ours).Unfenced)
	theirs := startJavaBroker(t, peer, ns.nameServer, filepath.Join(t.TempDir(), "theirs"), allInSync(jc.Addr))
	mixed(t, jc.Addr, ours, theirs, view)
}

// Under our Controllers brokers of both products form one group, which is unfenced; row 84: where that is not wanted the
// Java broker is refused.
func TestAGroupOfBothProductsUnderOurControllers(t *testing.T) {
	needsProduct(t)
	t.Parallel()
	peer := openJava(t, javapeer.V5)
	cs := startControllers(t, nil)
	ns := startNameServer(t)
	view := func() (groupView, bool) { return cs.group(t, "broker-fixture") }
	ours := startOurBroker(t, ns.nameServer, filepath.Join(t.TempDir(), "ours"), allInSync(cs.list()))
	writes(t, ours)
	require.False(t, haOf(t, ours).Unfenced)

	refuse := func(word string) {
		for _, addr := range cs.addrs {
			a, err := invoke(t.Context(), addr, 1009, nil, []byte("controllerAllowUnfencedBrokers="+word))
			require.NoError(t, err)
			require.Equal(t, ok, a.Code, a.Remark)
		}
	}
	refuse("false")
	ctx, cancel := context.WithTimeout(t.Context(), bootTimeout)
	defer cancel()
	dir := filepath.Join(t.TempDir(), "theirs")
	refused, err := peer.StartBroker(ctx, javapeer.BrokerConfig{Dir: dir, NameServer: ns.nameServer, Set: allInSync(cs.list())})
	require.NoError(t, err)
	time.Sleep(3 * time.Second) // it asks for an id again and again
	g, found := view()
	require.True(t, found)
	require.Equal(t, 1, len(g.InSyncReplicas)+len(g.NotInSyncReplicas), "a broker without leases was let in")
	require.False(t, haOf(t, ours).Unfenced)
	refused.Kill()
	refuse("true")
	theirs := startJavaBroker(t, peer, ns.nameServer, dir, allInSync(cs.list()))
	inSync(t, view, 2)
	eventually(t, "the group is shown as unfenced", func() bool { return haOf(t, ours).Unfenced })
	mixed(t, cs.leader(t), ours, theirs, view)
}
