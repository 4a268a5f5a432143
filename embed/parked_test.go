package embed_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
)

func TestParkedMessageSurvivesFailover(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 3, map[string]string{"messageDelayLevel": "0s"},
		map[string]string{"controllerLeaseDurationMillis": "300000", "controllerLeaseMarginMillis": "60000"})
	g.sendSomewhere("first")
	master := g.settled()
	// The record fits into a CommitLog file under the schedule topic's name, but not under its own longer one.
	name := strings.Repeat("t", 127)
	g.ok(g.sendTo(master, name, strings.Repeat("x", 1<<20-430), "DELAY\x011\x02"))
	a := admin.New(g.client, g.namesrv.NameServers())
	awaitParked := func(id int) {
		require.Eventually(t, func() bool {
			list, err := a.ParkedMessages(t.Context(), g.addrs[id])
			return err == nil && len(list) == 1 && list[0].Topic == name
		}, time.Minute, 10*time.Millisecond)
	}
	awaitParked(master)
	g.halt(master)
	awaitParked(g.sendSomewhere("after the failover"))
}
