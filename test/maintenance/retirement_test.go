package maintenance_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/test/cluster"
)

func TestRetirementLeavesTheRestOfAResentDeadLetterQueue(t *testing.T) {
	scaleTest(t, false, func(r *scaleRig) {
		r.put("g", "%DLQ%c", false)
		for range 3 {
			r.OK(r.send("g", "%DLQ%c"))
		}
		r.commit("g", "TOOLS_CONSUMER", "%DLQ%c", 1) // as a resend does
		cluster.Wait(r, func() bool {
			plan, err := r.admin.PlanRetire(r.Context(), "g", admin.ScaleOptions{})
			return err == nil && strings.Contains(fmt.Sprint(plan.Warnings), "2 dead letters of consumer group c")
		})
		r.retire()
		r.awaitWaits()
	})
}
