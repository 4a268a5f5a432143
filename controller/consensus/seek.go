package consensus

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// seekEvery is how many election timeouts a node waits for a leader before it looks why there is none.
const seekEvery = 10

// seek says what an operator can do while so many members do not answer that there can be no leader: that they are gone for good, or
// have moved, no software can know. Raft itself says only that its elections fail.
func (n *Node) seek(ctx context.Context, r *raft.Raft) error {
	for said := false; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(seekEvery * n.cfg.Election):
		}
		if _, leader := r.LeaderWithID(); leader != "" {
			said = false
			continue
		}
		missing, voters := n.missing(ctx, r)
		if said || voters == 0 || 2*len(missing) < voters {
			continue
		}
		said = true
		n.logger.Warn("no Raft quorum: a majority of Controllers is unreachable. If their addresses changed or they are permanently lost, "+
			"see quorate cluster controllers recover --help", "missing", missing)
	}
}

// missing are the voters that do not answer where this node looks for them.
func (n *Node) missing(ctx context.Context, r *raft.Raft) (missing []string, voters int) {
	address := map[string]string{}
	for _, s := range r.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			address[string(s.ID)] = string(s.Address)
		}
	}
	answers := n.probe(ctx, address)
	for id, addr := range address {
		if _, ok := answers[id]; !ok {
			missing = append(missing, id+"="+addr)
		}
	}
	slices.Sort(missing)
	return missing, len(address)
}
