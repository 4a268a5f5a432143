package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/embed"
	"github.com/quorate/quorate/embed/quoratetest"
	"github.com/quorate/quorate/store"
)

func TestAdminReadsMetadataOfSeveralPages(t *testing.T) {
	n := quoratetest.Start(t, quoratetest.With(map[string]string{"enableSplitMetadata": "true", "splitMetadataSize": "3"}))
	c := newSession(t, n)
	for i := range 7 {
		c.ok(fmt.Sprint("topic create t", i))
		c.ok(fmt.Sprint("group create g", i))
	}
	dir := t.TempDir()
	c.ok("admin exportMetadata -c DefaultCluster -f", dir)
	text, err := os.ReadFile(filepath.Join(dir, "metadata.json"))
	require.NoError(t, err)
	var exported fields
	require.NoError(t, json.Unmarshal(text, &exported))
	require.Len(t, exported["topicConfigTable"], 7)
	require.Len(t, exported["subscriptionGroupTable"], 7)
}

func TestVerifyAndRecoveryReportProgress(t *testing.T) {
	dir := javaFixture(t)
	var logBytes, entries int64
	require.NoError(t, new(storeReader).with(dir, false, func(files *store.Files) error {
		_, err := files.VerifyWithProgress(t.Context(), func(done, _ int64) { logBytes = done }, func(done, _ int64) { entries = done })
		return err
	}))
	require.Positive(t, logBytes)
	require.Positive(t, entries)

	dir = t.TempDir()
	n := quoratetest.Start(t, quoratetest.OnDisk(dir))
	newSession(t, n).ok("msg send T x -c 3")
	require.NoError(t, n.Stop())
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "consumequeue")))
	var replayed atomic.Int64
	n, err := embed.Start(t.Context(), embed.Config{
		NameServers: []embed.NameServer{{}}, Brokers: []embed.Broker{{Dir: dir}}, Recovering: func(done, _ int64) { replayed.Store(done) },
	})
	require.NoError(t, err)
	require.NoError(t, n.Stop())
	require.Positive(t, replayed.Load())
}
