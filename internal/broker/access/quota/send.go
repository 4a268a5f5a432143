package quota

import "time"

// LimitsSends reports whether any quota can refuse or delay a send.
func (t *Table) LimitsSends() bool {
	r := t.rules.Load()
	return r.limits[sending] || r.storage.any
}

// Send is the charge for one send. The zero value has been charged nothing.
type Send struct {
	charges charges
	cause   *limit    // with the largest debt; nil if there is none
	due     time.Time // of the response, if cause is set
}

// InDebt reports whether the response has to wait.
func (s *Send) InDebt() bool { return s.cause != nil }

// Reset forgets the charge.
func (s *Send) Reset() { s.charges.count, s.cause = 0, nil }

// Admit charges a send to every matching bucket. If one already has more than DelayMax of debt, it charges none and returns a
// refusal for the client.
func (t *Table) Admit(s *Send, c Caller, messages, bytes int64) error {
	s.Reset()
	r := t.rules.Load()
	if !r.limits[sending] {
		return nil
	}
	names := [kinds][]byte{byTopic: c.Topic, byUser: c.User}
	if s.charges.match(r, sending, &names); s.charges.count == 0 {
		return nil
	}
	delayMax := t.DelayMax()
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	s.charges.open(&names, now)
	for _, e := range s.charges.all() {
		if -e.bucket.balance(now) > delayMax {
			s.Reset()
			e.limit.usage.refused.Add(1)
			return e.limit.refusal
		}
	}
	paidAt := now
	for i := range s.charges.all() {
		e := &s.charges.entries[i]
		e.cost = e.limit.cost(messages, bytes)
		if e.bucket.charge(now, e.cost); e.bucket.zeroAt > paidAt {
			s.cause, paidAt = e.limit, e.bucket.zeroAt
		}
	}
	if s.cause != nil {
		s.due = t.started.Add(min(paidAt, now+delayMax))
	}
	return nil
}

// Refund returns the tokens of a send that was not stored.
func (t *Table) Refund(s *Send) {
	if s.charges.count > 0 {
		t.mu.Lock()
		defer t.mu.Unlock()
		s.charges.refund()
	}
}
