package namesrv

import (
	"context"

	"github.com/quorate/quorate/internal/inventory"
	"github.com/quorate/quorate/protocol"
)

// unrecordedMax bounds the replica groups that wait for their record. A further one is recorded at its next registration.
const unrecordedMax = 1024

// noteGroup has a master's replica group recorded, so that commands know of it while it is stopped. The registration does not wait
// for that, because a NameServer needs no disk to serve routes.
func (s *Server) noteGroup(name, cluster string) {
	if recorded, _ := s.kv.get(inventory.Namespace, name); recorded == cluster {
		return
	}
	select {
	case s.unrecorded <- protocol.KVEntry{Key: name, Value: cluster}:
	default:
	}
}

// recordGroups stores what noteGroup has queued.
func (s *Server) recordGroups(ctx context.Context) error {
	for ctx.Err() == nil || len(s.unrecorded) > 0 {
		select {
		case <-ctx.Done():
		case e := <-s.unrecorded:
			if recorded, _ := s.kv.get(inventory.Namespace, e.Key); recorded == e.Value {
				continue
			}
			if err := s.kv.put(context.WithoutCancel(ctx), inventory.Namespace, e.Key, e.Value); err != nil {
				s.logger.Warn("cannot record a replica group, so commands may miss it while it is stopped; check kvConfigPath",
					"broker", clip(e.Key), "error", err)
			}
		}
	}
	return nil
}
