package broker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/quorate/quorate/broker/internal/heal/logid"
	"github.com/quorate/quorate/internal/cluster/clustersettings"
	"github.com/quorate/quorate/internal/cluster/inventory"
	"github.com/quorate/quorate/internal/cluster/nameservers"
	"github.com/quorate/quorate/remoting"
)

// settingsFetchTimeout bounds a fetch of the cluster settings, and thus what silent NameServers add to a start.
const settingsFetchTimeout = 3 * time.Second

var errStartUnfinished = errors.New("the process ended before the store was open; if that had another cause, restart the broker")

// fetchAtStart adds the cluster settings of the NameServers that respond.
func (l *clusterLayer) fetchAtStart(ctx context.Context, deps Deps, log logid.ID) {
	cfg, quiet := l.own, slog.New(slog.DiscardHandler) // the registrar reports the same failures
	list := nameservers.NewList(cfg.Register.NameServers, cfg.Register.Discovery, deps.Dial, quiet)
	ctx, cancel := context.WithTimeout(ctx, settingsFetchTimeout)
	var discovery sync.WaitGroup
	defer discovery.Wait()
	defer cancel()
	discovery.Go(func() { list.Run(ctx) })
	client := remoting.NewClient(cfg.outgoing(deps), deps.Logger)
	copies, err := clustersettings.Fetch(ctx, inventory.Cluster{RPC: client, NameServers: list.Await(ctx)}, cfg.Identity.Cluster)
	if err = errors.Join(err, client.Close()); err != nil {
		deps.Logger.Info("starting with the stored cluster settings, if any, because no NameServer responds", "error", err)
	}
	l.heard(copies, len(list.Addrs()), log, false) // the first synchronization reports what is declined
}

func (c Config) outgoing(deps Deps) remoting.ClientConfig {
	return remoting.ClientConfig{Dial: deps.Dial, TLS: deps.ClientTLS, Credentials: c.Auth.Credentials()}
}

// withClusterSettings calls open with the cluster settings on top of own. If new restart-only values make that fail, or ended the
// previous process, it uses those of the last start.
func withClusterSettings[T any](ctx context.Context, own Config, deps Deps, fetch bool, open func(Config, Deps) (T, error)) (T, error) {
	l, err := loadClusterLayer(own, deps.Origins)
	if err != nil {
		deps.Logger.Warn("cannot use the stored cluster settings; the NameServers' copy replaces them", "error", err)
	}
	// A broker whose copy is damaged cannot tell which changes it had accepted, and must not fall back to a shorter retention in its file.
	damaged := err != nil && !errors.Is(err, clustersettings.ErrOtherCluster)
	log, err := logid.ReadID(own.files(), own.Store.RootDir) // opening the store reports a failure
	l.isNew = damaged || err == nil && log == "" && l.saved.Document.Revision == 0
	deps.clusterLayer, l.authenticated, l.unused = l, deps.TLS.Cluster().Required(), deps.Unused
	l.informed = deps.NameServersStartLater || len(own.Register.NameServers) == 0 && own.Register.Discovery.AddressServer() == ""
	l.onDisk = l.saved.Encode()
	if fetch && !l.informed {
		l.fetchAtStart(ctx, deps, log)
	}
	if l.saved.Document.Revision == 0 || own.validateRest() != nil {
		return open(own, deps)
	}
	save := func(starting bool) {
		if l.saved.Starting = starting; bytes.Equal(l.onDisk, l.saved.Encode()) {
			return
		}
		if err := l.saved.Write(own.files(), own.Store.RootDir, deps.Logger); err != nil {
			deps.Logger.Warn("cannot save the cluster settings; retrying once the broker runs", "error", err)
			return
		}
		l.onDisk = l.saved.Encode()
	}
	l.accept()
	opened, err := tryStarts(ctx, l, func() { save(true) }, func(c Config) (T, error) { return open(c, deps) })
	save(false) // not deferred: a panic must leave the note
	if err == nil && l.failure != nil {
		deps.Logger.Error("cannot start with the new cluster settings; using those of the last start", "error", l.failure)
	}
	return opened, err
}

// tryStarts records in l which restart-only values have started. It calls note before it tries new ones.
func tryStarts[T any](ctx context.Context, l *clusterLayer, note func(), open func(Config) (T, error)) (opened T, err error) {
	wanted, last := restartOnly(l.saved.Accepted), l.usable(l.saved.Started)
	attempts, failure := []clustersettings.Values{wanted}, error(nil)
	switch {
	case maps.Equal(wanted, last):
	case l.saved.Starting:
		attempts, failure = []clustersettings.Values{last, wanted}, errStartUnfinished
	default:
		attempts = append(attempts, last)
		note()
	}
	for _, values := range attempts {
		switch opened, err = open(l.with(values.With(l.saved.Accepted, reloadableKeys()...))); {
		case err == nil:
			if l.saved.Started = values; !maps.Equal(values, wanted) {
				l.failed, l.failure = wanted, failure
			}
			return opened, nil
		case ctx.Err() != nil:
			return opened, err
		}
		failure = cmp.Or(failure, err)
	}
	return opened, err
}
