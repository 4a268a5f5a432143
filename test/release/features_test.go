//go:build history

package release

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/protocol"
)

// useNewRecords sends a timer message, pops and creates a user, and returns the three errors.
func (c *cluster) useNewRecords(t *testing.T, master string) []error {
	_, popped := c.client.Pop(t.Context(), client.PopRequest{Group: "popper", Topic: "Features", BrokerName: "broker-a", Hold: time.Millisecond})
	return []error{
		popped, c.send(&client.Message{Topic: "Features", Body: []byte("timer"), Delay: time.Second}),
		c.admin.CreateUser(t.Context(), master, protocol.UserInfo{Username: "shop", Password: "shop-secret"}),
	}
}

// useFormat2 creates a user and sends a timer message, both named after the topic. It pops the message, and leaves it unacknowledged.
func (c *cluster) useFormat2(t *testing.T, topic string) {
	c.onMaster(func(addr string) error {
		if _, err := c.admin.User(t.Context(), addr, topic); err == nil { // an earlier attempt lost only its response
			return nil
		}
		return c.admin.CreateUser(t.Context(), addr, protocol.UserInfo{Username: topic, Password: "step-secret"})
	})
	eventually(t, func() error {
		return c.send(&client.Message{Topic: topic, Body: []byte(topic), Delay: time.Millisecond})
	})
	require.Equal(t, topic, string(c.pop(topic, time.Second).Body))
}

// checkFormat2 checks that the user of useFormat2 exists, and that its message is redelivered.
func (c *cluster) checkFormat2(t *testing.T, topic string) {
	c.onMaster(func(addr string) error { _, err := c.admin.User(t.Context(), addr, topic); return err })
	require.Equal(t, topic, string(c.pop(topic, time.Hour).Body))
}
