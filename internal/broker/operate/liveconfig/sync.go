package liveconfig

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"time"

	"github.com/quorate/quorate/internal/broker/role/logid"
	"github.com/quorate/quorate/internal/cluster/clustersettings"
	"github.com/quorate/quorate/internal/cluster/inventory"
	"github.com/quorate/quorate/internal/observe/ratelog"
	"github.com/quorate/quorate/internal/protocol"
)

const (
	// syncRetry is the pause before an unfinished synchronization is repeated.
	syncRetry = 5 * time.Second
	// firstFetchRetry is shorter, because retention and a new master wait for the NameServers.
	firstFetchRetry = 250 * time.Millisecond
)

// Run synchronizes the cluster settings at the start, and whenever a NameServer's key-value config has changed. An idle broker makes no
// request for it.
func (k *Keeper) Run(ctx context.Context) error {
	failures := ratelog.Consequence(k.deps.Logger, "cannot synchronize the cluster settings with a NameServer; retrying",
		"cluster settings are synchronized again")
	for {
		finished, err := k.synchronize(ctx)
		failures.Report(ctx, err)
		var retry <-chan time.Time
		otherBucket := k.followBucket(ctx)
		switch l := k.layer(); {
		case !l.informed:
			retry = time.After(firstFetchRetry)
		case err != nil, otherBucket, len(l.declined) > 0, !finished && l.saved.Document.Revision > 0:
			retry = time.After(syncRetry)
		}
		select {
		case <-k.deps.Registrar.KVChanged():
		case <-k.soon:
		case <-retry:
		case <-ctx.Done():
			return nil
		}
	}
}

// synchronize adopts the NameServers' changes, and writes those back that one of them lacks, unless it may be another
// cluster's. It is not finished while one may lack any.
func (k *Keeper) synchronize(ctx context.Context) (finished bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*fetchTimeout)
	defer cancel()
	site := inventory.Cluster{RPC: k.deps.Client, NameServers: k.deps.NameServers.Await(ctx)}
	copies, err := clustersettings.Fetch(ctx, site, k.started.Identity.Cluster)
	l, adoptErr := k.adoptAndSave(copies, len(site.NameServers))
	own, err := l.saved.Document, errors.Join(err, adoptErr)
	finished = len(copies) == len(site.NameServers)
	for _, c := range copies {
		switch {
		case !c.Lacks(own), l.declined[c.NameServer] != "":
		case !k.mayWriteBack():
			finished = false
		default:
			k.deps.Logger.Info("writing the cluster settings to a NameServer that lacks them", "namesrv", c.NameServer, "revision", own.Revision)
			put := &protocol.PutKVConfigRequest{Namespace: clustersettings.Namespace, Key: k.started.Identity.Cluster, Value: own.Encode()}
			err = errors.Join(err, site.Call(ctx, c.NameServer, put, nil, nil))
		}
	}
	return finished, err
}

// mayWriteBack is false for a drill, and for the source of a cut-over, whose NameServers the target's brokers may join. A replica
// knows of a cut-over only through its master.
func (k *Keeper) mayWriteBack() bool {
	return !k.started.Tier.ReadOnly && !k.deps.Registrar.Closed() && (!k.deps.Role.Replica() || k.deps.Role.TrustedMaster() != "")
}

// forget deletes the document at the NameServers of a cut-over's source, which the command has no right to change.
// It fails while one is down, because the source's brokers may be stopped before that one returns.
func (k *Keeper) forget(ctx context.Context) error {
	if !k.deps.Registrar.Closed() {
		return nil
	}
	site := inventory.Cluster{RPC: k.deps.Client, NameServers: k.deps.NameServers.Addrs()}
	copies, err := clustersettings.Fetch(ctx, site, k.started.Identity.Cluster)
	if len(copies) < len(site.NameServers) && k.layer().saved.Document.Revision > 0 {
		err = errors.Join(err, fmt.Errorf("only %d of %d NameServers respond, and the others would keep the settings; "+
			"start them, or remove them from the brokers' namesrvAddr", len(copies), len(site.NameServers)))
	}
	for _, c := range copies {
		if c.Revision > 0 {
			err = errors.Join(err, site.Call(ctx, c.NameServer, &protocol.DeleteKVConfigRequest{Namespace: clustersettings.Namespace, Key: k.started.Identity.Cluster}, nil, nil))
		}
	}
	return err
}

// adoptAndSave merges copies into the own document, and applies and saves the result. It applies first, because a full
// disk must not block the setting that frees it. It returns the layer that has judged these copies, or a zero one if it cannot be applied.
func (k *Keeper) adoptAndSave(copies []clustersettings.Copy, nameServers int) (Layer, error) {
	k.saving.Lock()
	defer k.saving.Unlock()
	before := k.layer()
	if err := k.adopt(copies, nameServers, k.deps.LogGuard.State().ID, k.logIsEmpty()); err != nil {
		return Layer{}, err
	}
	now := k.layer()
	for nameServer, reason := range now.declined {
		if reason != before.declined[nameServer] {
			k.deps.Logger.Warn("cluster settings declined", "reason", reason, "remedy", clustersettings.DeclinedRemedy)
		}
	}
	if before.saved.Document.Lacks(now.saved.Document) {
		k.deps.Logger.Info("cluster settings received", "revision", now.saved.Document.Revision,
			"changed", clustersettings.Changed(before.saved.Accepted, now.saved.Accepted))
		for key, err := range now.rejected {
			k.deps.Logger.Warn("cluster setting rejected; the key keeps its value", "key", key, "error", err)
		}
	}
	content := now.saved.Encode()
	if now.saved.Document.Revision == 0 || bytes.Equal(content, now.onDisk) {
		return now, nil
	}
	if err := now.saved.Write(k.deps.Store.ReservedFS(), k.started.Store.RootDir, k.deps.Logger); err != nil {
		return now, fmt.Errorf("save config/%s: %w", clustersettings.FileName, err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.cluster.onDisk = content
	return now, nil
}

func (k *Keeper) adopt(copies []clustersettings.Copy, nameServers int, log logid.ID, logIsEmpty bool) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	l := *k.cluster
	if l.declined = l.heard(copies, nameServers, log, logIsEmpty); l.saved.Document.Revision == 0 {
		*k.cluster = l
		return nil
	}
	l.accept()
	next := k.running
	next.Live = l.wanted().Live
	if !maps.Equal(Texts(next), Texts(k.running)) || next.Live.Read != k.running.Live.Read { // writing a default limit fixes it
		if err := k.apply(next); err != nil {
			return err
		}
	}
	*k.cluster = l
	return nil
}

// Report says what has become of each cluster setting at this broker.
func (k *Keeper) Report() clustersettings.Report {
	l := k.layer()
	return l.report(k.Current())
}

// Encoded returns the content of clustersettings.FileName for a backup, or fs.ErrNotExist if there are no cluster settings.
func (k *Keeper) Encoded() ([]byte, error) {
	saved := k.layer().saved
	if saved.Document.Revision == 0 {
		return nil, fs.ErrNotExist
	}
	return saved.Encode(), nil
}
