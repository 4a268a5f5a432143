package topic

import "iter"

// Limits are the quotas on topics and queues (quota.Table).
type Limits interface {
	// Covers reports whether a limit applies to a topic.
	Covers(name string) bool
	// AdmitTopics refuses a change that creates the topics in added, and gives those in grown more queues. all yields the queues of
	// every topic after the change.
	AdmitTopics(added, grown []string, all iter.Seq2[string, int64]) error
}

// LimitBy makes the limits apply to the topics that operators and sends create. It precedes the first request.
func (t *Table) LimitBy(limits Limits) { t.limits = limits }

func (t *Table) limited(name string) bool { return t.limits != nil && t.limits.Covers(name) }

func (c *Config) queues() int32 { return max(c.ReadQueues, c.WriteQueues) }

// Queues yields the number of queues of every topic.
func (t *Table) Queues(yield func(name string, queues int64) bool) {
	for name, c := range t.Snapshot().Topics {
		if !yield(name, int64(c.queues())) {
			return
		}
	}
}

// admit checks an edit against the limits. The caller has the turn.
func (t *Table) admit(e *edit) error {
	var added, grown []string
	for _, name := range e.topics.Keys() {
		switch before, after := t.state.Topics[name], e.topics.Get(name); {
		case !t.limited(name):
		case before == nil:
			added, grown = append(added, name), append(grown, name)
		case after.queues() > before.queues():
			grown = append(grown, name)
		}
	}
	if len(grown) == 0 {
		return nil
	}
	return t.limits.AdmitTopics(added, grown, func(yield func(string, int64) bool) {
		for name := range t.state.Topics {
			if !yield(name, int64(e.topics.Get(name).queues())) {
				return
			}
		}
		for _, name := range added {
			if !yield(name, int64(e.topics.Get(name).queues())) {
				return
			}
		}
	})
}

// ensureAdmitted is Ensure for a topic that a limit may refuse.
func (t *Table) ensureAdmitted(c Config) (*Config, error) {
	if !t.limited(c.Name) {
		return t.Ensure(c)
	}
	err := t.change(func(e *edit) error {
		e.ensure([]Config{c})
		return t.admit(e)
	})
	return t.Get(c.Name), err
}

// admitAll replaces admit for the topics that a broker copies, which no quota refuses.
func admitAll(*edit) error { return nil }
