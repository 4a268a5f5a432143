package admin

import "context"

// HealthReport is the result of all checks.
type HealthReport struct {
	Problems []Problem // as Health returns them
	Notices  []Problem // they need attention, but the servers work
}

// CheckHealth is Health with the notices: consumer groups that are stuck, and Inventory.Notices.
func (c *Client) CheckHealth(ctx context.Context) (HealthReport, error) {
	inv, err := c.Inventory(ctx)
	if err != nil {
		return HealthReport{}, err
	}
	return HealthReport{Problems: c.problems(ctx, inv), Notices: append(inv.Notices(), c.consumerWarnings(ctx, inv.Groups)...)}, nil
}
