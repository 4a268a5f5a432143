package grpcapi

import (
	"strconv"
	"testing"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
)

func prioritized(priority int32) *pb.Message {
	m := newMessage(strconv.Itoa(int(priority)))
	m.SystemProperties.Priority, m.SystemProperties.MessageType = &priority, pb.MessageType_PRIORITY
	return m
}

func TestPrioritiesArriveHighestFirstAndAsSent(t *testing.T) {
	c := startCluster(t, broker("a", nil))
	c.putTopic(topic, 4, "+message.type=PRIORITY")
	s := c.startProxy().connect()
	require.Equal(t, []pb.MessageType{pb.MessageType_PRIORITY}, s.route(topic)[0].GetAcceptMessageTypes())
	s.nothing()
	expect(s, pb.Code_OK, s.SendMessage, batch(prioritized(1), prioritized(0), prioritized(9), prioritized(2)))
	s.awaitLag(4)
	for _, priority := range []int32{9, 2, 1, 0} {
		sys := s.next(strconv.Itoa(int(priority)), 1).GetSystemProperties()
		require.Equal(t, &priority, sys.Priority)
		require.Equal(t, pb.MessageType_PRIORITY, sys.GetMessageType())
	}
}

func TestPriorityMustMatchTheTopicType(t *testing.T) {
	c := startCluster(t, broker("a", nil))
	c.putTopic(topic, 4, "+message.type=PRIORITY")
	c.putTopic("normal", 4, "+message.type=NORMAL")
	s := c.startProxy().connect()
	expect(s, pb.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, s.SendMessage, batch(newMessage("x")))
	expect(s, pb.Code_BAD_REQUEST, s.SendMessage, batch(prioritized(-1)))
	m := prioritized(0)
	m.Topic = named("normal")
	expect(s, pb.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, s.SendMessage, batch(m))
}
