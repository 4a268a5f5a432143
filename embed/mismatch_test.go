package embed_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert" //nolint:depguard // require.EventuallyWithT takes an assert.CollectT
	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
)

func TestHealthReportsAReplicaWithDifferentFailoverSettings(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 2, nil, nil)
	replica := 1 - g.settled()
	settings := []string{"minInSyncReplicas=2", "dedupWindowMillis=1000", "enableEarlyElection=false", "replicateQueueLocks=false"}
	g.halt(replica)
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		g.keys[replica][key] = value
	}
	g.start(replica)

	a := admin.New(g.client, g.namesrv.NameServers())
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		problems, err := a.Health(t.Context())
		require.NoError(c, err)
		require.Len(c, problems, len(settings))
		for i, p := range problems {
			require.False(c, p.Stops)
			require.Contains(c, p.Where, g.addrs[replica])
			require.Contains(c, p.What, settings[i])
		}
	}, time.Minute, 50*time.Millisecond)
}
