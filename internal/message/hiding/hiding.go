// Package hiding has the rules by which a deletion, a purge or a maximum age hides a topic's stored messages. It is pure.
package hiding

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
)

// MaxAgeAttribute is the topic attribute with the maximum age in milliseconds.
const MaxAgeAttribute = "quorate.max.age.ms"

// Bounds of a maximum age.
const (
	MaxAgeMin = time.Second
	MaxAgeMax = 36500 * 24 * time.Hour
)

// MaxAge returns the maximum age in a topic's attributes, or 0 if they have no valid one.
func MaxAge(attributes map[string]string) time.Duration {
	text, set := attributes[MaxAgeAttribute]
	if !set {
		return 0
	}
	ms, err := strconv.ParseInt(text, 10, 64)
	if err != nil || ms < MaxAgeMin.Milliseconds() || ms > MaxAgeMax.Milliseconds() {
		return 0
	}
	return time.Duration(ms) * time.Millisecond
}

// Purge is what all purges and deletions of one topic have hidden. The zero value hides nothing.
type Purge struct {
	// End is the CommitLog offset after the last of their records. Nothing from there on is hidden, whatever its store time.
	End int64 `json:"end"`
	// Offset is the End of the last full purge or deletion. Every record before it is hidden, also one that waits for delivery.
	Offset int64 `json:"offset,omitempty"`
	// Millis hides the delivered records before End that have an earlier store time.
	Millis int64 `json:"millis,omitempty"`
}

// Merge returns the effect of both, whatever their order. It never applies the Millis of one up to the End of the other, which would hide
// messages that neither hides if a mirror or another master's clock has given them an early store time.
func (p Purge) Merge(other Purge) Purge {
	switch {
	case p.Offset >= other.End:
		return p
	case other.Offset >= p.End:
		return other
	case cmp.Or(cmp.Compare(p.Millis, other.Millis), cmp.Compare(p.End, other.End)) < 0:
		p.End, p.Millis = other.End, other.Millis
	}
	p.Offset = max(p.Offset, other.Offset)
	return p
}

// Start is where a topic begins at one moment. The zero value hides nothing.
type Start struct {
	Purge

	// Cutoff is the store time in milliseconds before which records exceed the maximum age, or 0.
	Cutoff int64
}

// StartAt returns the start of a topic at a time in milliseconds.
func StartAt(p Purge, maxAge time.Duration, now int64) Start {
	if maxAge == 0 {
		return Start{Purge: p}
	}
	return Start{Purge: p, Cutoff: max(now-maxAge.Milliseconds(), 0)}
}

// Cause says why a record is hidden. A higher value takes precedence.
type Cause int

// Causes.
const (
	Visible Cause = iota
	Aged          // a higher maximum age shows the record again
	Purged
)

// Judge applies the start to a delivered record.
func (s Start) Judge(r *message.Record) Cause {
	switch {
	case r.PhysicalOffset < s.Offset, r.PhysicalOffset < s.End && r.StoreTimestamp < s.Millis:
		return Purged
	case r.StoreTimestamp < s.Cutoff:
		return Aged
	}
	return Visible
}

// Judge applies to a record the start of its topic, and to a retry also that of its original topic. A message that waits for its
// delivery is hidden only by a full purge or a deletion. Dead letters and abandoned transactions do not follow their original topic.
func Judge(r *message.Record, startOf func(topic string) Start) Cause {
	topic := string(r.Topic)
	waits := names.Is(topic, names.Holding) && topic != names.CheckMaxTime
	if waits {
		topic = r.Properties.Get(message.RealTopic)
	}
	judge := func(name string) Cause {
		s := startOf(name)
		if waits {
			s = Start{Purge: Purge{Offset: s.Offset}}
		}
		return s.Judge(r)
	}
	if original := Original(topic, r.Properties); original != "" {
		return max(judge(topic), judge(original))
	}
	return judge(topic)
}

// Original returns the topic of the message that a retry repeats. It returns "" unless topic is a retry topic.
func Original(topic string, p message.Properties) string {
	owner, isRetry := strings.CutPrefix(topic, names.RetryPrefix)
	if !isRetry {
		return ""
	}
	// A POP retry is in GROUP_TOPIC or GROUP+TOPIC, and has RETRY_TOPIC only if an application has copied that from another message.
	if group := p.Get(message.OriginGroup); group != "" {
		if rest, ours := strings.CutPrefix(owner, group); ours && strings.IndexAny(rest, "_+") == 0 {
			return rest[1:]
		}
	}
	return p.Get(message.RetryTopic)
}
