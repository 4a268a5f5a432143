package hiding_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/message/names"
)

func TestOriginal(t *testing.T) {
	for _, c := range []struct{ topic, retryTopic, group, want string }{
		{"%RETRY%g", "T", "", "T"},
		{"%RETRY%g_T", "", "g", "T"},
		{"%RETRY%g+T_1", "Copied", "g", "T_1"},
		{"%RETRY%g", "T", "g", "T"},
		{"%RETRY%group", "T", "g", "T"},
		{"%RETRY%g_T", "", "", ""},
		{"%DLQ%g", "T", "", ""},
		{"U", "T", "g", ""},
	} {
		p := message.MakeProperties(map[string]string{message.RetryTopic: c.retryTopic, message.OriginGroup: c.group})
		require.Equal(t, c.want, hiding.Original(c.topic, p), "%+v", c)
	}
}

func TestOnlyAFullPurgeHidesAWaitingMessage(t *testing.T) {
	p := message.MakeProperties(map[string]string{message.RealTopic: "%RETRY%g", message.RetryTopic: "T"})
	judge := func(topic string, start hiding.Start) hiding.Cause {
		return hiding.Judge(&message.Record{Topic: []byte(topic), Properties: p, PhysicalOffset: 5, StoreTimestamp: 5}, func(name string) hiding.Start {
			return map[string]hiding.Start{"T": start}[name]
		})
	}
	all, byTime := hiding.Start{Purge: hiding.Purge{End: 9, Offset: 9}}, hiding.Start{Purge: hiding.Purge{End: 9, Millis: 9}, Cutoff: 9}
	require.Equal(t, hiding.Purged, judge(names.Schedule, all))
	require.Equal(t, hiding.Visible, judge(names.Schedule, byTime))
	require.Equal(t, hiding.Purged, judge("%RETRY%g", byTime))
	require.Equal(t, hiding.Visible, judge(names.CheckMaxTime, all))
}

// A replica merges its own state, at any point of the history, with the master's, and a new master repeats records.
func TestMergedPurgesHideNoMoreThanTheirRecords(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var records, states []hiding.Purge
		var merged hiding.Purge
		for i := range rapid.Int64Range(1, 6).Draw(t, "purges") {
			p := hiding.Purge{End: 10 * (i + 1), Millis: rapid.Int64Range(1, 9).Draw(t, "millis")}
			if rapid.Bool().Draw(t, "full") {
				p.Offset = p.End
			}
			merged = merged.Merge(p)
			records, states = append(records, p), append(states, merged)
		}
		for i := range records {
			require.Equal(t, merged, states[i].Merge(merged))
			require.Equal(t, merged, merged.Merge(states[i]))
			require.Equal(t, merged, merged.Merge(records[i]))
		}
		r := &message.Record{PhysicalOffset: rapid.Int64Range(0, 70).Draw(t, "offset"), StoreTimestamp: rapid.Int64Range(0, 10).Draw(t, "time")}
		var byAny, byFull bool
		for _, p := range records {
			byAny, byFull = byAny || hiding.Start{Purge: p}.Judge(r) == hiding.Purged, byFull || r.PhysicalOffset < p.Offset
		}
		hidden := hiding.Start{Purge: merged}.Judge(r) == hiding.Purged
		require.True(t, byAny || !hidden)
		require.True(t, hidden || !byFull)
	})
}
