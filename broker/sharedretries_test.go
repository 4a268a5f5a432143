package broker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/testkit/synctest"
)

func TestOnlyPopRetriesOutliveAGroupsDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s sharedRetries
		for group, reader := range map[string]string{"a_b": "a", "a+b": "a", "own": "own", "read": "audit"} {
			s.groupDeleted(group, []string{reader})
			require.Equal(t, reader == "a", s.checkDeletion("%RETRY%"+group) != nil, group)
		}
		time.Sleep(sharedRetriesKept)
		require.NoError(t, s.checkDeletion("%RETRY%a_b"))
	})
}
