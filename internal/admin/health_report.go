package admin

import (
	"context"
	"slices"
	"time"
)

// HealthReport is the result of all checks.
type HealthReport struct {
	Problems []Problem // as Health returns them
	Notices  []Problem // they need attention, but the servers work
	Scrubs   []Scrub
	Servers  []Server       // as in Inventory, and then its LostProxies
	Groups   []GroupSummary // sorted by name

	ControllersDenied bool // their state was not checked
}

// CheckHealth is Health with the notices: consumer groups that are stuck or misconfigured, retentions without a tier, drift of settings, and Inventory.Notices.
func (c *Client) CheckHealth(ctx context.Context) (HealthReport, error) {
	inv, err := c.Inventory(ctx)
	if err != nil {
		return HealthReport{}, err
	}
	tier, operations, settings := c.tierHealth(ctx, inv.Groups), c.operationHealth(ctx, inv.Groups), settingsHealth(inv.Groups)
	scrubs, notices := inv.scrubs(time.Now())
	var groups []GroupSummary
	for _, g := range inv.Groups {
		groups = append(groups, g.summary())
		notices = append(notices, slices.Concat(g.conditions(severityNotice), g.spareNotices(), g.QuotaNotices())...)
	}
	return HealthReport{
		Problems: slices.Concat(operations.Problems, c.problems(ctx, inv), tier.Problems, settings.Problems), // an interrupted command may cause the others
		Notices: slices.Concat(notices, inv.Notices(), tier.Notices, operations.Notices, settings.Notices, c.memberNotices(ctx, inv.Groups),
			c.consumerWarnings(ctx, inv.Groups)),
		Scrubs: scrubs, Servers: slices.Concat(inv.Servers, inv.LostProxies), Groups: groups, ControllersDenied: inv.deniedByControllers(),
	}, nil
}
