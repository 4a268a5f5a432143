package lifetime

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// checked counts the messages that an audit required of every consumer group.
const checked = "checked"

// The reasons for which a group may miss an acknowledged message.
const (
	logExpired         = "expired in a member's log"
	archiveExpired     = "expired in a member's log and in the archive"
	retryExpired       = "its retry expired"
	forcedWhilePending = "pending during forced deletion"
	topicDeleted       = "its topic was deleted"
	recallUnknown      = "the outcome of its recall is unknown"
	recalledUnderSkew  = "sent again after a recall while clocks differed"
	// ownRules marks the messages of lite and static topics, which have their own checks and are not counted.
	ownRules = "checked by other rules"
)

// tally counts acknowledged messages by how the first audit at which each was due judged it: checked, or the excuse. A message
// counts as excused even if every group received it, because its loss would have passed.
type tally map[string]int

// tallyAudit counts the messages that are due for the first time.
func (w *world) tallyAudit() {
	counts := w.ledger.tallyDue()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.outcome.tally.add(counts)
}

func (l *ledger) tallyDue() tally {
	l.mu.Lock()
	defer l.mu.Unlock()
	counts := tally{}
	for _, e := range l.entries {
		groups := l.groupsOwed(e)
		if e.tallied || len(groups) == 0 || !l.isDue(e) {
			continue
		}
		verdict := checked
		for _, group := range groups {
			if excuse := l.excuseFor(group, e); excuse != "" {
				verdict = excuse
			}
		}
		e.tallied = true
		counts[verdict]++
	}
	return counts
}

func (t tally) add(other tally) {
	for verdict, count := range other {
		t[verdict] += count
	}
}

func (t tally) total() (sum int) {
	for _, count := range t {
		sum += count
	}
	return sum
}

func (t tally) checkedPercent() int { return 100 * t[checked] / max(t.total(), 1) }

func (t tally) String() string {
	parts := []string{fmt.Sprintf("%d of %d acknowledged messages checked (%d%%)", t[checked], t.total(), t.checkedPercent())}
	for _, excuse := range slices.Sorted(maps.Keys(t)) {
		if excuse != checked {
			parts = append(parts, fmt.Sprintf("%d excused: %s", t[excuse], excuse))
		}
	}
	return strings.Join(parts, "; ")
}

// tooLenient reports whether a batch has checked far less than the usual nine messages in ten. One run may well excuse most of
// its messages, so the floor rises with the size of the batch.
func (t tally) tooLenient() bool {
	switch total := t.total(); {
	case total >= 3000:
		return t.checkedPercent() < 75
	case total >= 300:
		return t.checkedPercent() < 50
	}
	return false
}

// check reports a batch. Flags that change the mix of steps change the share too, so it is not judged then.
func (t tally) check(tb testing.TB) {
	tb.Helper()
	tb.Log(t)
	if !tb.Failed() && *favorFlag == "" && *withoutFlag == "" && t.tooLenient() {
		tb.Errorf("the ledger excuses too much to prove anything: %s", t)
	}
}

func TestLedgerExcusesOnlyWhatFaultsReached(t *testing.T) {
	l := newLedger("m", func(rule, _ string, _ ...any) { t.Error(rule) })
	l.subscribe(runningGroup)
	transaction := func(logOffset int64) *entry {
		e := l.add(busyTopic)
		e.held = true
		l.acknowledge(e, logOffset)
		return e
	}
	l.acknowledge(l.add(busyTopic), 900)
	early, late := transaction(100), transaction(600)
	l.entries[0].acked = early.acked.Add(-time.Second) // both were decided after the log had reached offset 900
	l.forcedEnd, l.retained = 500, 800
	l.beginAudit()
	require.Equal(t, tally{checked: 2, forcedWhilePending: 1}, l.tallyDue())
	require.Empty(t, l.tallyDue(), "a message counts once")

	early.stored[1000] = true
	end := l.beginSkew(time.Nanosecond)
	during := l.add(busyTopic)
	end()
	l.skewEnds = time.Time{}
	require.Equal(t, []time.Duration{0, 1, 1, 0}, []time.Duration{early.skew, late.skew, during.skew, l.add(busyTopic).skew})

	require.True(t, tally{checked: 100, logExpired: 400}.tooLenient())
	require.False(t, tally{checked: 400, logExpired: 100}.tooLenient())
}
