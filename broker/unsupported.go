package broker

import (
	"github.com/quorate/quorate/broker/internal/survey"
	"github.com/quorate/quorate/internal/vfs"
	"github.com/quorate/quorate/store"
)

// openStore opens the store, unless it holds RocketMQ state that this broker would ignore.
func (b *Broker) openStore(cfg store.Config) (*store.Store, error) {
	files := survey.Store{
		Config: cfg, Settings: b.cfg.Unbound, Ignore: b.cfg.IgnoreUnsupportedState,
		Logger: b.deps.Logger.With("component", "store"), // not rate-limited: every finding is logged
	}
	if files.FS == nil {
		files.FS = vfs.OS()
	}
	first, err := files.Check()
	if err != nil {
		return nil, err
	}
	s, err := store.Open(cfg, b.deps.Logger)
	if err == nil && first {
		files.Mark()
	}
	return s, err
}
