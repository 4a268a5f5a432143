package poptest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// Ledger checks the POP guarantee for messages with distinct bodies, on brokers that share the test's clock. Safe for
// concurrent use.
type Ledger struct {
	mu       sync.Mutex
	messages map[string][]lease
	acks     int
}

// lease is one delivery. No other delivery may begin between from and until.
type lease struct {
	from, until int64
	ackSent     bool
}

const forever = 1 << 62

// Consume pops one batch. It acknowledges most messages, changes the invisible time of some, and abandons others.
func (l *Ledger) Consume(c Consumer, random *rand.Rand, invisible time.Duration) error {
	messages, failed := c.Pop(8, invisible, invisible/4)
	for _, m := range messages {
		d := lease{from: m.PopTime, until: m.PopTime + m.Invisible}
		choice := random.IntN(10)
		if failed == nil && choice < 3 {
			if m, failed = c.Change(m, invisible, false); failed == nil {
				d.until = m.PopTime + m.Invisible
			}
		}
		if failed == nil && choice != 0 && choice != 9 {
			d.ackSent = true
			if failed = c.Ack(m); failed == nil && time.Now().UnixMilli() <= d.until {
				d.until = forever
			}
		}
		l.add(string(m.Body), d)
	}
	return failed
}

func (l *Ledger) add(body string, d lease) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.messages == nil {
		l.messages = map[string][]lease{}
	}
	l.messages[body] = append(l.messages[body], d)
	if d.until == forever {
		l.acks++
	}
}

// Acks counts the acks that succeeded within the invisible time.
func (l *Ledger) Acks() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.acks
}

// Owed returns the bodies for which no ack was ever sent. The broker must still deliver them.
func (l *Ledger) Owed(bodies []string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(bodies), func(body string) bool {
		return slices.ContainsFunc(l.messages[body], func(d lease) bool { return d.ackSent })
	})
}

// Violations describes deliveries of messages that were acknowledged or invisible.
func (l *Ledger) Violations() (found []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for body, leases := range l.messages {
		for i, first := range leases {
			for j, second := range leases {
				if i != j && second.from >= first.from && second.from < first.until {
					found = append(found, fmt.Sprintf("%s was delivered at %d, although hidden from %d to %d", body, second.from, first.from, first.until))
				}
			}
		}
	}
	return found
}
