package admin

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/condition"
)

func memberWith(routeID int64, addr string, kinds ...condition.Kind) *Member {
	m, set := &Member{RouteID: routeID, Addr: addr, Runtime: map[string]string{}}, condition.NewSet(func(condition.Condition, bool) {})
	for _, kind := range kinds {
		set.Raise(kind, "")
	}
	set.Runtime(m.Runtime)
	return m
}

func TestEveryConditionIsReportedOnceUnderItsHost(t *testing.T) {
	for _, traits := range condition.All() {
		for _, routeID := range []int64{MasterID, 2} {
			g := &ReplicaGroup{Name: "g", Members: []*Member{memberWith(routeID, "sick:1", traits.Kind), memberWith(3, "well:1")}}
			notices := g.conditions(severityNotice)
			require.Equal(t, traits.Notice, len(notices) == 1, traits.Kind)
			all := append(append(notices, g.conditions(severityWarning)...), g.conditions(severityOutage)...)
			require.Equal(t, []Problem{{"g sick:1", traits.Summary, traits.Remedy, traits.Stops && routeID == MasterID}}, all)
		}
	}
}

func TestAReplicaIsNotToldToWaitWhenWaitingCannotHelp(t *testing.T) {
	remedy := func(master, replica *Member) string {
		return (&ReplicaGroup{Members: []*Member{master, replica}}).catchUpRemedy(replica, "wait")
	}
	well := memberWith(MasterID, "a:1")
	require.Equal(t, "wait", remedy(well, memberWith(2, "b:1")))
	require.Equal(t, condition.WriteFailed.Traits().Remedy, remedy(well, memberWith(2, "b:1", condition.WriteFailed)))
	require.Contains(t, remedy(memberWith(MasterID, "a:1", condition.Damaged), memberWith(2, "b:1")), "its master a:1")
}

func TestOnlyAScrubThatIsOnCanBeOverdue(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	member := func(addr, rate, key string, age time.Duration) *Member {
		return &Member{
			Addr: addr, Config: map[string]string{"scrubBytesPerSecond": rate},
			Runtime: map[string]string{key: strconv.FormatInt(now.Add(-age).UnixMilli(), 10)},
		}
	}
	const finished, booted, long = "scrubFinishedTimestamp", "bootTimestamp", scrubOverdue + time.Hour
	all, notices := (&Topology{Groups: []*ReplicaGroup{{Name: "g", Members: []*Member{
		member("recent", "1", finished, time.Hour), member("old", "1", finished, long), member("new", "1", booted, time.Hour),
		member("never", "1", booted, long), member("off", "0", finished, long),
		{Addr: "rocketmq"},
	}}}}).scrubs(now)
	require.Len(t, all, 5)
	require.Equal(t, Scrub{BrokerName: "g", Addr: "recent", Finished: now.Add(-time.Hour)}, all[0])
	require.Len(t, notices, 2)
	require.Equal(t, []string{"g old", "g never"}, []string{notices[0].Where, notices[1].Where})
}
