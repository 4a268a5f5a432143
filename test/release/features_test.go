//go:build history

package release

import (
	"testing"
	"time"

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
