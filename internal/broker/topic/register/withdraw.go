package register

import (
	"context"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/protocol"
)

// withdrawnMax keeps the names of one request below 256 KiB.
const withdrawnMax = 1000

// withdrawDeleted makes a NameServer remove this replica group from the routes of the topics that were deleted after a change. A user who may
// delete a topic then needs no right at the NameServers.
func (r *Registrar) withdrawDeleted(ctx context.Context, t *target, since int64) error {
	if !t.keepsAbsent || r.rank.Load().id != 0 {
		return nil
	}
	s := r.topics.ChangedSince(since)
	var deleted []string
	for name := range s.Deleted {
		if s.Topics[name] == nil {
			deleted = append(deleted, name)
		}
	}
	for names := range slices.Chunk(deleted, withdrawnMax) {
		p := noTopics
		p.ext = p.ext.Add(protocol.ExtRegisterDeleted, strings.Join(names, ","))
		if err := r.register(ctx, t, t.version, p, changesOnly); err != nil {
			return err
		}
	}
	return nil
}
