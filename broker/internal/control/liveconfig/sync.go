package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"time"

	"github.com/quorate/quorate/broker/internal/heal/logid"
	"github.com/quorate/quorate/internal/cluster/clustersettings"
	"github.com/quorate/quorate/internal/cluster/inventory"
	"github.com/quorate/quorate/internal/observe/ratelog"
	"github.com/quorate/quorate/protocol"
)

const (
	// settingsRetry is the pause before an unfinished synchronization is repeated.
	settingsRetry = 5 * time.Second
	// firstFetchRetry is shorter, because retention and a new master wait for the NameServers.
	firstFetchRetry = 250 * time.Millisecond
)

// followClusterSettings synchronizes at the start, and whenever a NameServer's key-value config has changed. An idle broker makes no
// request for it.
func (b *Broker) followClusterSettings(ctx context.Context) error {
	failures := ratelog.Consequence(b.logger, "cannot synchronize the cluster settings with a NameServer; retrying",
		"cluster settings are synchronized again")
	for {
		finished, err := b.syncClusterSettings(ctx)
		failures.Report(ctx, err)
		var retry <-chan time.Time
		otherBucket := b.followBucket(ctx)
		switch l := b.settings.layer(); {
		case !l.informed:
			retry = time.After(firstFetchRetry)
		case err != nil, otherBucket, len(l.declined) > 0, !finished && l.saved.Document.Revision > 0:
			retry = time.After(settingsRetry)
		}
		select {
		case <-b.registrar.KVChanged():
		case <-b.settings.soon:
		case <-retry:
		case <-ctx.Done():
			return nil
		}
	}
}

func (s *settings) syncSoon() {
	select {
	case s.soon <- struct{}{}:
	default:
	}
}

// syncClusterSettings adopts the NameServers' changes, and writes those back that one of them lacks, unless it may be another
// cluster's. It is not finished while one may lack any.
func (b *Broker) syncClusterSettings(ctx context.Context) (finished bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*settingsFetchTimeout)
	defer cancel()
	site := inventory.Cluster{RPC: b.outgoing, NameServers: b.nameServers.Await(ctx)}
	copies, err := clustersettings.Fetch(ctx, site, b.cfg.Identity.Cluster)
	l, adoptErr := b.adoptClusterSettings(copies, len(site.NameServers))
	own, err := l.saved.Document, errors.Join(err, adoptErr)
	finished = len(copies) == len(site.NameServers)
	for _, c := range copies {
		switch {
		case !c.Lacks(own), l.declined[c.NameServer] != "":
		case !b.mayWriteBack():
			finished = false
		default:
			b.logger.Info("writing the cluster settings to a NameServer that lacks them", "namesrv", c.NameServer, "revision", own.Revision)
			put := &protocol.PutKVConfigRequest{Namespace: clustersettings.Namespace, Key: b.cfg.Identity.Cluster, Value: own.Encode()}
			err = errors.Join(err, site.Call(ctx, c.NameServer, put, nil, nil))
		}
	}
	return finished, err
}

// mayWriteBack is false for a drill, and for the source of a cut-over, whose NameServers the target's brokers may join. A replica
// knows of a cut-over only through its master.
func (b *Broker) mayWriteBack() bool {
	return !b.cfg.Tier.ReadOnly && !b.registrar.Closed() && (!b.role.Replica() || b.role.TrustedMaster() != "")
}

// forgetClusterSettings deletes the document at the NameServers of a cut-over's source, which the command has no right to change.
// It fails while one is down, because the source's brokers may be stopped before that one returns.
func (b *Broker) forgetClusterSettings(ctx context.Context) error {
	if !b.registrar.Closed() {
		return nil
	}
	site := inventory.Cluster{RPC: b.outgoing, NameServers: b.nameServers.Addrs()}
	copies, err := clustersettings.Fetch(ctx, site, b.cfg.Identity.Cluster)
	if len(copies) < len(site.NameServers) && b.settings.layer().saved.Document.Revision > 0 {
		err = errors.Join(err, fmt.Errorf("only %d of %d NameServers respond, and the others would keep the settings; "+
			"start them, or remove them from the brokers' namesrvAddr", len(copies), len(site.NameServers)))
	}
	for _, c := range copies {
		if c.Revision > 0 {
			err = errors.Join(err, site.Call(ctx, c.NameServer, &protocol.DeleteKVConfigRequest{Namespace: clustersettings.Namespace, Key: b.cfg.Identity.Cluster}, nil, nil))
		}
	}
	return err
}

// adoptClusterSettings merges copies into the own document, and applies and saves the result. It applies first, because a full
// disk must not block the setting that frees it. It returns the layer that has judged these copies, or a zero one if it cannot be applied.
func (b *Broker) adoptClusterSettings(copies []clustersettings.Copy, nameServers int) (clusterLayer, error) {
	s := b.settings
	s.saving.Lock()
	defer s.saving.Unlock()
	before := s.layer()
	if err := s.adopt(copies, nameServers, b.logGuard.State().ID, b.logIsEmpty()); err != nil {
		return clusterLayer{}, err
	}
	now := s.layer()
	for nameServer, reason := range now.declined {
		if reason != before.declined[nameServer] {
			b.logger.Warn("cluster settings declined", "reason", reason, "remedy", clustersettings.DeclinedRemedy)
		}
	}
	if before.saved.Document.Lacks(now.saved.Document) {
		b.logger.Info("cluster settings received", "revision", now.saved.Document.Revision,
			"changed", clustersettings.Changed(before.saved.Accepted, now.saved.Accepted))
		for key, err := range now.rejected {
			b.logger.Warn("cluster setting rejected; the key keeps its value", "key", key, "error", err)
		}
	}
	content := now.saved.Encode()
	if now.saved.Document.Revision == 0 || bytes.Equal(content, now.onDisk) {
		return now, nil
	}
	if err := now.saved.Write(b.store.ReservedFS(), b.cfg.Store.RootDir, b.logger); err != nil {
		return now, fmt.Errorf("save config/%s: %w", clustersettings.FileName, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cluster.onDisk = content
	return now, nil
}

// layer returns a snapshot.
func (s *settings) layer() clusterLayer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return *s.cluster
}

func (s *settings) adopt(copies []clustersettings.Copy, nameServers int, log logid.ID, logIsEmpty bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := *s.cluster
	if l.declined = l.heard(copies, nameServers, log, logIsEmpty); l.saved.Document.Revision == 0 {
		*s.cluster = l
		return nil
	}
	l.accept()
	next := s.cfg
	next.Live = l.wanted().Live
	if !maps.Equal(next.texts(), s.cfg.texts()) {
		if err := s.apply(next); err != nil {
			return err
		}
	}
	*s.cluster = l
	return nil
}

// clusterSettingsRuntime adds to GET_BROKER_RUNTIME_INFO.
func (b *Broker) clusterSettingsRuntime(table map[string]string) {
	l := b.settings.layer()
	l.report(b.settings.current()).AddTo(table)
}

// clusterSettingsFile is for the backup.
func (b *Broker) clusterSettingsFile() backedUpFile {
	return backedUpFile{name: clustersettings.FileName, encode: func() ([]byte, error) {
		saved := b.settings.layer().saved
		if saved.Document.Revision == 0 {
			return nil, fs.ErrNotExist
		}
		return saved.Encode(), nil
	}}
}
