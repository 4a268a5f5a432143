//go:build history

package release

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

func TestMixedGroupKeepsLocksAndWithholdsNewRecords(t *testing.T) {
	t.Parallel()
	released := buildRelease(t, firstRelease)
	c := startCluster(t, released)
	rc := remoting.NewClient(remoting.ClientConfig{ConnectTimeout: time.Minute}, slog.New(slog.DiscardHandler))
	defer func() { require.NoError(t, rc.Close()) }()
	lock := func(s *server, group, clientID string) (granted bool) {
		eventually(t, func() error {
			request := protocol.NewRequest(&protocol.LockBatchMqRequest{},
				fmt.Appendf(nil, `{"consumerGroup":%q,"clientId":%q,"mqSet":[{"topic":"T","brokerName":"broker-a","queueId":0}]}`, group, clientID))
			request.Ext = request.Ext.Add(protocol.FieldPassedOn, "true") // must not be forwarded
			response, err := rc.Invoke(t.Context(), s.addr, request)
			if err != nil {
				return err
			}
			var body protocol.LockBatchResponseBody
			err = json.Unmarshal(response.Body, &body)
			granted = len(body.LockOKMQSet) > 0
			return err
		})
		return granted
	}
	brokers := c.servers[4:]
	master := func() (s *server) {
		c.awaitSyncStateSet(3)
		c.onMaster(func(addr string) error {
			s = brokers[slices.IndexFunc(brokers, func(b *server) bool { return b.addr == addr })]
			return nil
		})
		return s
	}
	restart := func(s *server, b build) {
		require.NoError(t, s.Stop(time.Minute))
		s.start(t, b)
		c.awaitSyncStateSet(3)
	}
	var upgraded []*server
	for m := master(); !slices.Contains(upgraded, m); m = master() {
		upgraded = append(upgraded, m)
		restart(m, current)
	}
	first := master()
	for _, s := range upgraded {
		if s != first {
			restart(s, released)
		}
	}

	c.createTopic("Features")
	eventually(t, func() error {
		for i, err := range c.useNewRecords(t, first.addr) {
			require.Error(t, err, "request %d succeeded although a released replica can be elected", i)
			if !strings.Contains(err.Error(), "older Quorate release") { // a stale route
				return err
			}
		}
		return nil
	})

	// The copy for released replicas is best effort. Probing a replica takes its lock, so each attempt uses a new group.
	group := "g"
	require.Eventually(t, func() bool {
		group = fmt.Sprint("g", time.Now().UnixNano())
		return lock(first, group, "one") && !slices.ContainsFunc(brokers, func(s *server) bool { return lock(s, group, "two") })
	}, time.Minute, 100*time.Millisecond)
	restart(first, current)
	second := master()
	require.NotSame(t, first, second)
	require.False(t, lock(second, group, "two"), "on a released master")

	for _, s := range brokers {
		if s != first && s != second {
			restart(s, current)
		}
	}
	restart(second, current)
	require.False(t, lock(master(), group, "two"), "on an upgraded master that restarted since the grant")
	require.True(t, lock(master(), group, "one"))
	c.onMaster(func(addr string) error { return errors.Join(c.useNewRecords(t, addr)...) })
}
