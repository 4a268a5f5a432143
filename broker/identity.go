package broker

import (
	"github.com/quorate/quorate/broker/internal/logid"
)

// openLogGuard reads the identity of the CommitLog.
func (b *Broker) openLogGuard() (err error) {
	b.logGuard, err = logid.Open(b.store.ReservedFS(), b.cfg.Store.RootDir, b.store, b.cfg.Replication.Controller.Enabled, b.component("replication"))
	return err
}
