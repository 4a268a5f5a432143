package admin

import (
	"fmt"
	"strconv"
	"time"
)

// scrubOverdue is twice the longest interval between two scrubs. deploy/monitoring/alerts.yaml has the same value.
const scrubOverdue = 14 * 24 * time.Hour

// Scrub says when a broker last finished checking its whole store for damage.
type Scrub struct {
	BrokerName, Addr string
	Finished         time.Time // zero if it never has
	Off              bool      // scrubBytesPerSecond is 0
}

// scrubs lists the brokers that can scrub, and has a notice for each that is overdue. RocketMQ and earlier releases lack the key.
func (t *Topology) scrubs(now time.Time) (all []Scrub, notices []Problem) {
	for _, g := range t.Groups {
		for _, m := range g.Members {
			rate, scrubs := m.Config["scrubBytesPerSecond"]
			if !scrubs {
				continue
			}
			s := Scrub{BrokerName: g.Name, Addr: m.Addr, Finished: m.runtimeTime("scrubFinishedTimestamp"), Off: rate == "0"}
			all = append(all, s)
			since := s.Finished
			if since.IsZero() {
				since = m.runtimeTime("bootTimestamp")
			}
			if !s.Off && !since.IsZero() && now.Sub(since) > scrubOverdue {
				notices = append(notices, Problem{
					g.Name + " " + m.Addr, fmt.Sprintf("no scrub has finished for %d days, so damage may go unnoticed", now.Sub(since)/(24*time.Hour)),
					"raise scrubBytesPerSecond, and check the broker's log", false,
				})
			}
		}
	}
	return all, notices
}

// runtimeTime returns the zero time if the broker does not report the key.
func (m *Member) runtimeTime(key string) time.Time {
	if ms, err := strconv.ParseInt(m.Runtime[key], 10, 64); err == nil {
		return time.UnixMilli(ms)
	}
	return time.Time{}
}
