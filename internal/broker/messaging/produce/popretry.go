package produce

import (
	"strings"

	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message"
)

// resentPopRetry reports whether m is a dead letter on its way back to an existing POP group. That retry topic is named
// GROUP_TOPIC, which must not be taken for a consumer group.
func (o *op) resentPopRetry(m *message.Message) bool {
	origin := m.Properties.Get(message.OriginGroup)
	rest, own := strings.CutPrefix(m.Topic, topic.Retry(origin))
	return own && strings.IndexAny(rest, "_+") == 0 && m.ReconsumeTimes == 0 && o.h.deps.Groups.Lookup([]byte(origin)) != nil
}
