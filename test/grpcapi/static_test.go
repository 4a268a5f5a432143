package grpcapi

import (
	"testing"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
)

func TestStaticTopicIsRefused(t *testing.T) {
	t.Parallel()
	c := startCluster(t, broker("a", nil))
	_, err := c.admin.PutStaticTopic(t.Context(), topic, 2, []string{"a"})
	require.NoError(t, err)
	c.eventually(func() bool { _, err := c.admin.Route(t.Context(), topic); return err == nil })
	s := c.startProxy().connect()
	refused := expect(s, pb.Code_UNSUPPORTED, s.QueryRoute, &pb.QueryRouteRequest{Topic: named(topic)})
	require.Contains(t, refused.GetStatus().GetMessage(), "static topic")
	expect(s, pb.Code_UNSUPPORTED, s.SendMessage, batch(newMessage("x")))
}
