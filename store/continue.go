package store

import (
	"github.com/quorate/quorate/ha"
	"github.com/quorate/quorate/store/checkpoint"
)

// LogEnd is where recovery finds no further record.
type LogEnd struct {
	Offset  int64
	History ha.History
	// Lost says that records are known to be missing, as in a torn tail. Otherwise a power cut may have taken some without a trace.
	Lost bool
}

// continuation returns commitlog.Recovery.Continue. A killed process loses nothing that it has written, and a replica is sent only that.
func (r *recovery) continuation(sameBoot bool) func(int64, bool) ([]byte, error) {
	s := r.s
	if s.cfg.ContinueLog == nil || !r.aborted || r.refusal != nil && r.refusal.Accepted {
		return nil
	}
	return func(offset int64, lost bool) ([]byte, error) {
		if sameBoot && !lost {
			return nil, nil
		}
		epochs, err := checkpoint.OpenEpochs(s.fsys, s.cfg.path(epochsName))
		if err != nil {
			return nil, err
		}
		return s.cfg.ContinueLog(LogEnd{Offset: offset, History: epochs.History(), Lost: lost})
	}
}
