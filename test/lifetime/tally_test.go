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

// checked counts the messages that an audit required of every consumer group, or the restore points that it required to be whole.
const checked = "checked"

// The reasons for which a group may miss an acknowledged message.
const (
	logExpired         = "expired in a member's log"
	archiveExpired     = "expired in a member's log and in the archive"
	retryExpired       = "its retry expired"
	forcedWhilePending = "pending during forced deletion"
	topicDeleted       = "its topic was deleted"
	topicPurged        = "its topic was purged, or had a maximum age"
	recallUnknown      = "the outcome of its recall is unknown"
	recalledUnderSkew  = "sent again after a recall while clocks differed"
	// ownRules marks the messages of lite and static topics, which have their own checks and are not counted.
	ownRules = "checked by other rules"
)

// doubtful is the reason for which a restore point may lack objects; see storage.doubtful.
const doubtful = "a fault of the bucket may have reached it"

const pointsNoun = "restore points"

// tally counts acknowledged messages by how the first audit at which each was due judged it: checked, or the excuse. A message
// counts as excused even if every group received it, because its loss would have passed. Restore points have a tally of their own.
type tally map[string]int

// tallyAudit counts the messages that are due for the first time.
func (w *world) tallyAudit() {
	counts := w.ledger.tallyDue()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.outcome.tally.add(counts)
}

// tallyPoints counts the restore points that an audit is the first to list. Like a message, each counts once.
func (w *world) tallyPoints(counts tally) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.outcome.points.add(counts)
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

func (t tally) String() string { return t.describe("acknowledged messages") }

func (t tally) describe(noun string) string {
	parts := []string{fmt.Sprintf("%d of %d %s checked (%d%%)", t[checked], t.total(), noun, t.checkedPercent())}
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

// usualMix is false under the flags that change the mix of steps. They change the shares too, which are not judged then.
func usualMix() bool { return *favorFlag == "" && *withoutFlag == "" }

// check reports a batch.
func (t tally) check(tb testing.TB) {
	tb.Helper()
	tb.Log(t)
	if !tb.Failed() && usualMix() && t.tooLenient() {
		tb.Errorf("the ledger excuses too much to prove anything: %s", t)
	}
}

// pointBatch has the tally of each run that listed a restore point.
type pointBatch []tally

func (b pointBatch) sum() tally {
	sum := tally{}
	for _, run := range b {
		sum.add(run)
	}
	return sum
}

// tooLenient reports whether a batch has checked far less than the usual 85%. Forty seeds have about 200 restore points in ten
// runs. One lost object excuses all restore points that its run has by then, so a much smaller sample is not judged.
func (b pointBatch) tooLenient(seeds uint64) bool {
	sum := b.sum()
	return seeds >= 40 && len(b) >= 6 && sum.total() >= 80 && sum.checkedPercent() < 60
}

func (b pointBatch) check(tb testing.TB, seeds uint64) {
	tb.Helper()
	report := fmt.Sprintf("%s, in %d runs", b.sum().describe(pointsNoun), len(b))
	tb.Log(report)
	if !tb.Failed() && usualMix() && b.tooLenient(seeds) {
		tb.Errorf("too many restore points are excused to prove anything: %s", report)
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

func TestOnlyALargeBatchFailsForItsRestorePoints(t *testing.T) {
	runs := func(count, whole, excused int) pointBatch {
		return slices.Repeat(pointBatch{{checked: whole, doubtful: excused}}, count)
	}
	require.True(t, runs(10, 59, 41).tooLenient(40))
	require.False(t, runs(10, 60, 40).tooLenient(40))
	require.False(t, runs(10, 0, 100).tooLenient(39), "too few seeds")
	require.False(t, runs(5, 0, 100).tooLenient(40), "too few runs")
	require.False(t, runs(10, 0, 7).tooLenient(40), "too few restore points")
}
