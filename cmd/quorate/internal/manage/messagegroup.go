package manage

import (
	"context"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/client"
)

// sendInOrder sends to the queue of a message group or, without one, to any queue.
func sendInOrder(ctx context.Context, c *client.Client, p *client.Producer, m *client.Message, messageGroup string) (client.SendResult, error) {
	if messageGroup == "" {
		return p.Send(ctx, m)
	}
	route, err := c.Route(ctx, m.Topic)
	if err != nil {
		return client.SendResult{}, err
	}
	queue, err := admin.MessageGroupQueue(route.TopicRouteData, m.Topic, messageGroup)
	if err != nil {
		return client.SendResult{}, err
	}
	m.Properties[admin.MessageGroupProperty] = messageGroup
	return p.SendTo(ctx, queue, m)
}
