package embed_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/embed"
)

// copied is what cp makes of the store of a member.
func (g *controlled) copied(id int) string {
	g.Helper()
	dir := filepath.Join(g.TempDir(), "copy")
	require.NoError(g, os.CopyFS(dir, os.DirFS(g.dirs[id])))
	return dir
}

// refused starts a broker on the store in dir, and returns why it ends.
func (g *controlled) refused(dir string) error {
	g.Helper()
	ctx, cancel := context.WithTimeout(g.Context(), 20*time.Second)
	defer cancel()
	n, err := embed.Start(ctx, embed.Config{Brokers: []embed.Broker{{Name: g.name, Dir: dir, NameServers: g.namesrv.NameServers(), Settings: g.keys[0]}}})
	if err != nil {
		return err
	}
	select {
	case <-n.Done():
	case <-ctx.Done():
		require.NoError(g, n.Stop())
		g.Fatal("the broker goes on")
	}
	return n.Stop()
}

func (g *controlled) identity(dir string) string {
	g.Helper()
	b, err := os.ReadFile(filepath.Join(dir, "brokerIdentity"))
	require.NoError(g, err)
	return strings.TrimPrefix(string(b), "DefaultCluster#g#")
}

// Row 63, I29: a store that was copied while its broker ran never speaks for it, whether that one lives, has stopped or comes back.
// As the refusal says it joins without the id, and has then what the others have.
func TestACopyOfAStoreThatRunsIsRefused(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 3, nil, nil)
	g.sendSomewhere("before")
	master := g.settled()
	for _, original := range []int{master, (master + 1) % 3} {
		id, dir := g.identity(g.dirs[original]), g.copied(original)
		const why = "copied or backed up while broker "
		require.ErrorContains(t, g.refused(dir), why+id+" was running")
		g.sendSomewhere("the copy lacks this")
		g.halt(original)
		require.ErrorContains(t, g.refused(dir), why+id+" was running")
		g.sendSomewhere("and this")
		g.start(original)
		require.ErrorContains(t, g.refused(dir), why+id+" was running")
		require.Equal(t, id, g.identity(g.dirs[original]))
		g.settled()
		if original != master {
			continue
		}
		require.NoError(t, os.Remove(filepath.Join(dir, "brokerIdentity")))
		g.dirs, g.keys, g.nodes, g.addrs = append(g.dirs, dir), append(g.keys, g.keys[0]), append(g.nodes, nil), append(g.addrs, "")
		g.start(3)
		require.Eventually(t, func() bool { return bytes.Equal(g.log(3), g.log(g.settled())) }, time.Minute, 50*time.Millisecond)
		require.Equal(t, "4", g.identity(dir))
		g.keepsAll(3)
		g.halt(3)
	}
}

// A store that had stopped may be moved. Of it and the one that was left behind, or a backup, the first to start is the broker, and
// the other is refused, for good.
func TestAStoreThatStoppedMayBeMovedOnce(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 3, nil, nil)
	g.sendSomewhere("before")
	moves := g.settled()
	id := g.identity(g.dirs[moves])
	g.halt(moves)
	left, backup := g.dirs[moves], g.copied(moves)
	g.dirs[moves] = g.copied(moves)
	g.start(moves)
	g.settled()
	require.Equal(t, id, g.identity(g.dirs[moves]))
	const why = "belongs to another store, last at "
	require.ErrorContains(t, g.refused(left), why+g.addrs[moves])
	g.sendSomewhere("neither of them has this")
	g.halt(moves)
	for _, dir := range []string{left, backup} {
		err := g.refused(dir)
		require.ErrorContains(t, err, why+g.addrs[moves])
		require.ErrorContains(t, err, "Remove "+filepath.Join(dir, "brokerIdentity"))
	}
	g.start(moves)
	replica := (g.settled() + 1) % 3
	id = g.identity(g.dirs[replica])
	g.halt(replica)
	g.dirs[replica] = g.copied(replica)
	g.start(replica)
	g.settled()
	require.Equal(t, id, g.identity(g.dirs[replica]))
	g.keepsAll(moves)
	g.keepsAll(replica)
}

// Row 59: an election would take a log without its epochs for older than any other, and what was acknowledged on the word of that
// disk would count for nothing. Such a broker does not start before its file is back.
func TestABrokerWhoseEpochFileIsGoneDoesNotStart(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 3, nil, nil)
	g.sendSomewhere("before")
	master := g.settled()
	replica := (master + 1) % 3
	require.Eventually(t, func() bool { return bytes.Equal(g.log(replica), g.log(master)) }, time.Minute, 20*time.Millisecond)
	g.halt(replica)
	file := filepath.Join(g.dirs[replica], "epochFileCheckpoint")
	kept, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, os.Remove(file))
	require.ErrorContains(t, g.refused(g.dirs[replica]), "epochFileCheckpoint")
	for _, damaged := range [][]byte{nil, kept[:len(kept)-2]} {
		require.NoError(t, os.WriteFile(file, damaged, 0o600))
		require.Error(t, g.refused(g.dirs[replica]))
	}
	require.NoError(t, os.WriteFile(file, kept, 0o600))
	g.start(replica)
	g.keepsAll(replica)

	g.halt(replica)
	require.NoError(t, os.WriteFile(file, []byte("0\n0\n"), 0o600))
	g.start(replica)
	g.settled()
}
