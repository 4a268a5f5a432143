package store

import (
	"github.com/quorate/quorate/ha"
	"github.com/quorate/quorate/store/checkpoint"
	"github.com/quorate/quorate/store/commitlog"
)

// LogEnd is where recovery finds no further record.
type LogEnd struct {
	Offset  int64
	History ha.History
	// Lost says that records are known to be missing, as in a torn tail. Otherwise a power cut or a faulty disk may have taken some without a trace.
	Lost bool
}

// continuer implements commitlog.Continuer with Config.ContinueLog.
type continuer struct{ store *Store }

// continuer returns nil unless the log may be continued.
func (r *recovery) continuer() commitlog.Continuer {
	if r.s.cfg.ContinueLog == nil || !r.aborted || r.refusal != nil && r.refusal.Accepted {
		return nil
	}
	return continuer{r.s}
}

func (c continuer) Continue(offset int64, lost bool) ([]byte, error) {
	s := c.store
	epochs, err := checkpoint.OpenEpochs(s.fsys, s.cfg.path(epochsName))
	if err != nil {
		return nil, err
	}
	return s.cfg.ContinueLog(LogEnd{Offset: offset, History: epochs.History(), Lost: lost})
}
