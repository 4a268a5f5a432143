package pop

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"github.com/quorate/quorate/broker/group"
	"github.com/quorate/quorate/broker/topic"
)

// prioritize sorts the queues of a priority topic, for the share of requests that the group's priority.factor gives.
func (s *shared) prioritize(r *request, c *topic.Config, g *group.Config) {
	if r.byPriority = c.Prioritized() && !r.orderly && rand.IntN(100) < g.PriorityPercent(); !r.byPriority {
		return
	}
	slices.SortFunc(r.queues, func(a, b queueKey) int { return cmp.Compare(a.ID, b.ID) })
	if s.config.Load().PriorityAscending {
		slices.Reverse(r.queues)
	}
}

// retriesFirst decides whether a pop reads the retry topics before the topic.
func (s *shared) retriesFirst(r *request) bool {
	cfg := s.config.Load()
	if r.byPriority {
		return rand.IntN(100) < cfg.PriorityRetryFirstPercent
	}
	return rand.IntN(100) < cfg.RetryFirstPercent
}

// keepPriority closes a response once a level has messages left, as after a read that reached the transfer limits. Lower levels
// would otherwise overtake them.
func (p *popping) keepPriority() {
	if p.byPriority && p.count > 0 && p.header.RestNum > 0 {
		p.wanted = p.count
	}
}
