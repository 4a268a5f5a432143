//go:build history

package release

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/client"
	"github.com/quorate/quorate/internal/protocol"
)

func TestHidingWaitsForEveryReplicaAndNoStoredValueHides(t *testing.T) {
	t.Parallel()
	c, ctx := startCluster(t, buildPrevious(t)), t.Context()
	brokers, topic := c.servers[4:], admin.NewTopic("Orders")
	topic.ReadQueueNums, topic.WriteQueueNums = 1, 1
	c.createTopic("Orders")
	c.onMaster(func(addr string) error { return c.admin.PutTopic(ctx, addr, topic, admin.RetentionChange(1)) })
	eventually(t, func() error { return c.send(&client.Message{Topic: "Orders", Body: []byte("old")}) })
	upgrade := func(s *server) {
		require.NoError(t, s.Stop(time.Minute))
		s.start(t, current)
		c.awaitSyncStateSet(3)
	}
	upgrade(brokers[0])
	c.makeMaster(t, brokers[0], brokers)
	c.awaitSyncStateSet(3)
	purge := protocol.PurgeTopicRequest{Topic: "Orders"}
	require.ErrorContains(t, c.admin.PurgeTopic(ctx, brokers[0].addr, purge), "older Quorate release")
	require.ErrorContains(t, c.admin.PutTopic(ctx, brokers[0].addr, topic, admin.MaxAgeChange(time.Hour)), "older Quorate release")
	require.ErrorContains(t, c.admin.PurgeTopic(ctx, brokers[1].addr, purge), "Quorate 0.5")
	quota := admin.Quota{Resource: "Topic:Orders", StoredBytes: 1 << 30}
	require.ErrorContains(t, c.admin.SetQuota(ctx, brokers[0].addr, quota), "older Quorate release")

	upgrade(brokers[1])
	upgrade(brokers[2])
	file := filepath.Join(t.TempDir(), "topics.yaml")
	require.NoError(t, os.WriteFile(file, []byte("topics: [{name: Orders, queues: 1, retention: 1h}]"), 0o600))
	run(t, "", current.binary, "cluster", "apply", "--yes", file, "-n", c.servers[0].addr)
	c.onMaster(func(addr string) error {
		config, err := c.admin.TopicConfig(ctx, addr, "Orders")
		if err == nil && admin.MaxAgeText(config.Attributes) != "none" {
			err = errors.New("the retention has become a maximum age")
		}
		return err
	})
	require.Equal(t, "old", c.bodiesThrough("Orders", "old")[0])
	c.onMaster(func(addr string) error {
		err := c.admin.SetQuota(ctx, addr, quota)
		if list, failed := c.admin.Quotas(ctx, addr); err == nil && (failed != nil || list.Usage[quota.Resource].UsedBytes == 0) {
			err = errors.Join(failed, errors.New("the records of the previous release are not counted"))
		}
		return err
	})

	c.onMaster(func(addr string) error { return c.admin.PurgeTopic(ctx, addr, purge) })
	eventually(t, func() error { return c.send(&client.Message{Topic: "Orders", Body: []byte("new")}) })
	c.makeMaster(t, brokers[1], brokers)
	require.NotContains(t, c.bodiesThrough("Orders", "new"), "old")
}
