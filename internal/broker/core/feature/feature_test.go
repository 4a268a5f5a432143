package feature

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/ha"
)

func TestOlderReplicaWithholdsFeaturesUntilUpgradedOrRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Replicas
		present := func(ha.BrokerID) bool { return true }
		absent := func(ha.BrokerID) bool { return false }
		require.NoError(t, r.Check("pop", present))

		require.Equal(t, strings.Split(strings.TrimPrefix(Supported, "timers,"), ","), r.Announce(2, "timers,pop2"))
		require.NoError(t, r.Check("timers", present))
		require.ErrorContains(t, r.Check("pop", absent), "replica 2", "about to connect")

		time.Sleep(connectTime)
		require.Error(t, r.Check("pop", present))
		require.NoError(t, r.Check("pop", absent))

		require.Empty(t, r.Announce(2, Supported+",later"))
		require.NoError(t, r.Check("pop", present))
	})
}

func TestOnlyThePreviousReleaseAndLaterOnesAreAdmitted(t *testing.T) {
	const release04 = "timers,pop,acl,scaling,quotas,tier,static,lmq,mirror,operations"
	require.ErrorIs(t, Admit(""), ErrTooOld)
	require.ErrorIs(t, Admit(release04), ErrTooOld)
	require.NoError(t, Admit(release04+",delete-offsets"))
	require.NoError(t, Admit(Supported+",later"))
	require.Empty(t, lacking(release04+",delete-offsets", Supported), "a master of 0.5 would withhold these")
}
