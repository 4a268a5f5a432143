package store

import (
	"github.com/quorate/quorate/ha"
	"github.com/quorate/quorate/store/checkpoint"
	"github.com/quorate/quorate/store/commitlog"
)

// LogEnd is where recovery finds no further record, or none with a checksum.
type LogEnd struct {
	Offset  int64
	History ha.History
	// Lost says that records are known to be missing, as in a torn tail. Otherwise a power cut or a faulty disk may have taken some without a trace.
	Lost bool
}

// peerLog implements commitlog.Continuer with Config.ContinueLog, and commitlog.Witness with Config.ProvenLog.
type peerLog struct{ store *Store }

// continuer returns nil unless the log may be continued.
func (r *recovery) continuer() commitlog.Continuer {
	if r.s.cfg.ContinueLog == nil || !r.aborted || r.refusal != nil && r.refusal.Accepted {
		return nil
	}
	return peerLog{r.s}
}

// witness returns nil unless a crash may have taken checksums.
func (r *recovery) witness() commitlog.Witness {
	if r.s.cfg.ProvenLog == nil || !r.aborted {
		return nil
	}
	return peerLog{r.s}
}

func (p peerLog) Continue(offset int64, lost bool) ([]byte, error) {
	return p.read(p.store.cfg.ContinueLog, LogEnd{Offset: offset, Lost: lost})
}

func (p peerLog) Proven(offset int64) ([]byte, error) {
	return p.read(p.store.cfg.ProvenLog, LogEnd{Offset: offset})
}

func (p peerLog) read(from func(LogEnd) ([]byte, error), at LogEnd) ([]byte, error) {
	epochs, err := checkpoint.OpenEpochs(p.store.fsys, p.store.cfg.path(epochsName))
	if err != nil {
		return nil, err
	}
	at.History = epochs.History()
	return from(at)
}

// Unproven returns the end of the records that got their checksums at this start instead of at their append, or 0.
func (s *Store) Unproven() int64 { return s.log.Unproven() }
