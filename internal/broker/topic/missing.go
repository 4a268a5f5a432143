package topic

import (
	"context"
	"slices"
)

// CreateMissing is an operator's request for several topics that leaves the existing ones as they are.
func (h *Handlers) CreateMissing(ctx context.Context, topics []Config) error {
	missing := slices.DeleteFunc(slices.Clone(topics), func(c Config) bool { return h.Table.Get(c.Name) != nil })
	if len(missing) == 0 {
		return nil
	}
	if err := h.wish(ctx, missing, false, admitAll); err != nil {
		return err
	}
	return h.replicate(ctx, missing)
}
