//go:build chaos

package chaos

import (
	"bytes"
	"encoding/binary"
	"io"
	"maps"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// extDisk is an ext4 file system in a file, whose power can be cut.
type extDisk struct {
	t          *testing.T
	image, dir string
}

func newExtDisk(t *testing.T) *extDisk {
	t.Helper()
	needRoot(t, "mounting a disk")
	d := &extDisk{t: t, image: filepath.Join(t.TempDir(), "image"), dir: t.TempDir()}
	f, err := os.Create(d.image)
	require.NoError(t, err)
	require.NoError(t, f.Truncate(96<<20))
	require.NoError(t, f.Close())
	d.sh("mkfs.ext4", "-q", "-F", d.image)
	d.mount()
	t.Cleanup(d.umount)
	return d
}

func (d *extDisk) sh(args ...string) {
	d.t.Helper()
	out, err := exec.Command(args[0], args[1:]...).CombinedOutput() //nolint:noctx // cleaning up outlives the test
	require.NoError(d.t, err, "%v: %s", args, out)
}

func (d *extDisk) mount() { d.sh("mount", "-o", "loop", d.image, d.dir) }

// umount waits until the loop device is released. Each `ip -n` of a parallel test briefly holds a copy of all mounts, and
// mounting meanwhile would return the same file system, still without power.
func (d *extDisk) umount() {
	d.sh("umount", d.dir)
	eventually(d.t, "the loop device stays attached", func() string { return d.image }, func() bool {
		out, err := exec.Command("losetup", "--associated", d.image).Output() //nolint:noctx // cleanup outlives the test
		require.NoError(d.t, err)
		return len(out) == 0
	})
}

// shutdownNoLogFlush is EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH: nothing that is not on the disk yet gets there.
const (
	shutdown           = 0x8004587D
	shutdownNoLogFlush = 2
)

// cutPower ends all writing to the disk at this moment; later ones fail.
func (d *extDisk) cutPower() {
	d.t.Helper()
	f, err := os.Open(d.dir)
	require.NoError(d.t, err)
	defer func() { require.NoError(d.t, f.Close()) }()
	require.NoError(d.t, unix.IoctlSetPointerInt(int(f.Fd()), shutdown, shutdownNoLogFlush))
}

// Row 52: a replica whose file system takes no more writes leaves the in-sync count by rule and says why; after a repair and a
// start it is a copy again.
func TestAReplicaWhoseDiskTakesNoMoreWrites(t *testing.T) {
	l := newLab(t, 2)
	disk := newExtDisk(t)
	g := newGroupIn(t, l, 2, 2, acting(), map[int]string{1: filepath.Join(disk.dir, "data")})
	g.degrades(func() {
		disk.cutPower()
	}, func() {
		g.says(1, "input/output error")
		g.members[1].Kill()
		disk.umount()
		disk.mount()
		g.start(1)
	})
	g.settle()
	g.members[1].Kill() // its disk is unmounted
}

// Rows 12–14 and 52: the power of a disk is cut under a running broker, at a replica, at the master, and everywhere at once.
// What was said to be on disks is there afterwards, and meanwhile nobody acknowledges by a disk that is gone.
func TestPowerCuts(t *testing.T) {
	l := newLab(t, 2)
	disks := []*extDisk{newExtDisk(t), newExtDisk(t)}
	g := newGroupIn(t, l, 2, 2, nil, map[int]string{0: filepath.Join(disks[0].dir, "data"), 1: filepath.Join(disks[1].dir, "data")})
	for _, which := range [][]int{{1}, {0}, {0, 1}} {
		for _, id := range which {
			disks[id].cutPower()
		}
		g.refusals(10)
		for _, id := range which {
			g.members[id].Kill()
			disks[id].umount()
			disks[id].mount()
			g.start(id)
		}
		g.acked(100)
	}
	g.settle()
	for _, m := range g.members {
		m.Kill()
	}
}

// grown makes the log of a group roll, so that there is a middle to damage.
func (g *group) grown() {
	g.t.Helper()
	stop := g.flood()
	g.eventually("the log never rolls", func() bool { return len(g.files(1)) > 1 })
	stop()
}

// stopped stops member 1 orderly, has its files changed, and starts it again.
func (g *group) stopped(change func(data string)) {
	g.t.Helper()
	require.NoError(g.t, g.members[1].Stop(patience))
	change(g.members[1].data)
	m := g.members[1]
	m.Process = g.run(m.spec)
}

// repaired takes what is damaged at member 1 from its master, which goes on meanwhile.
func (g *group) repaired(data string) {
	g.t.Helper()
	m := g.members[1]
	binary := m.spec.Args[len(g.lab.in(0))-1]
	line := append(g.lab.in(m.host), binary, "store", "repair", data, "--from", g.members[0].addr)
	out, err := exec.CommandContext(g.t.Context(), line[0], line[1:]...).CombinedOutput()
	require.NoError(g.t, err, "%s", out)
	require.Contains(g.t, string(out), "bytes) from ")
}

// copiedAnew removes the store of member 1 and lets it copy the log from its master, as its operator is told to.
func (g *group) copiedAnew() {
	g.t.Helper()
	m := g.members[1]
	m.Kill()
	require.NoError(g.t, os.RemoveAll(m.data))
	g.start(1)
	g.copiesBecome(2, time.Now())
}

func firstFile(t *testing.T, data string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(data, "commitlog", "0*"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	return files[0]
}

func patch(t *testing.T, name string, at int64, b []byte) {
	t.Helper()
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	require.NoError(t, err)
	_, err = f.WriteAt(b, at)
	require.NoError(t, err)
	require.NoError(t, f.Close())
}

// Row 59: without its epoch file a replica guesses no point to cut at. Where the master's history says that the log may be
// another, it follows nobody, says what to do, and keeps every byte.
func TestLostEpochFile(t *testing.T) {
	g := newGroup(t, 2, 2, acting())
	g.members[0].Kill()
	g.start(0) // a second epoch of the master
	g.copiesBecome(2, time.Now())
	require.NoError(t, g.members[1].Stop(patience))
	held := g.files(1)
	g.stopped(func(data string) {
		for _, name := range []string{"epochFileCheckpoint", "epochFileCheckpoint.bak"} {
			_ = os.Remove(filepath.Join(data, name)) // the second need not be there
		}
	})
	g.says(1, "remove the replica's store")
	g.copiesBecome(1, time.Now())
	for name, b := range held {
		require.True(t, bytes.Equal(b, g.files(1)[name]), "%s of a replica that may not follow has changed", name)
	}
	g.copiedAnew()
	g.settle()
}

// Row 60: queues, index and checkpoint of a replica are built anew from its log.
func TestDamagedQueuesOfAReplica(t *testing.T) {
	g := newGroup(t, 2, 2, acting())
	g.copiesBecome(2, time.Now())
	damaged := 0
	g.stopped(func(data string) {
		require.NoError(t, filepath.WalkDir(filepath.Join(data, "consumequeue"), func(path string, d os.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				damaged++
				patch(t, path, 20, bytes.Repeat([]byte{0xa5}, 60))
			}
			return err
		}))
		require.NoError(t, os.Remove(filepath.Join(data, "checkpoint")))
	})
	require.Positive(t, damaged, "the fault did not bite")
	g.answers(g.members[1].Process, g.members[1].addr)
	g.copiesBecome(2, time.Now())
	g.settle()
}

// Row 77: of two brokers of one id the second is refused, by name, while the first is alive: it gets nothing, and the first
// goes on as one copy. The second is let in once the first is gone, and then keeps that one out.
func TestTwoReplicasOfOneIDAreOneCopy(t *testing.T) {
	l := newLab(t, 3)
	slow := unhurried() // a moment without a processor is no end of the first one
	g := newGroupIn(t, l, 2, 2, slow, nil)
	binary := g.members[1].spec.Args[len(l.in(0))-1]
	keys := fast()
	maps.Copy(keys, slow)
	keys["brokerId"], keys["brokerRole"] = "1", "SLAVE"
	g.members = append(g.members, g.member(binary, 2, filepath.Join(t.TempDir(), "data"), keys))
	refused := func(id int) {
		t.Helper()
		g.says(id, "another replica has this broker id")
	}
	g.start(2)
	refused(0)
	refused(2)
	require.Contains(t, g.members[0].Output(), `msg="replica refused" component=replication replica=1`)
	from := time.Now()
	g.acked(100)
	g.ledger.mu.Lock()
	for _, e := range g.ledger.entries {
		require.False(t, e.called.After(from) && e.acknowledged && e.copies != "2", "%+v", e)
	}
	g.ledger.mu.Unlock()
	require.NotContains(t, g.members[0].Output(), "replica connection closed", "the first one was pushed out")
	require.Empty(t, g.files(2), "who is refused gets nothing")
	g.members[1].Kill()
	g.acked(100)
	g.start(1)
	refused(1)
	g.members[2].Kill()
	g.members = g.members[:2]
	g.acked(100)
	g.settle()
}

// Row 41: a replica that vanished without a word is given up after two of its heartbeats, however long one of RocketMQ's would be
// waited for, and is let in when it comes back from elsewhere.
func TestAReplicaThatMovedIsLetIn(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	slow := map[string]string{"haSendHeartbeatInterval": "1000", "haHousekeepingInterval": "600000", "haReplicaStallTimeoutMillis": "0"}
	g := newGroupIn(t, l, 2, 2, slow, nil)
	binary := g.members[1].spec.Args[len(l.in(0))-1]
	l.cut(g.members[1].host)
	g.members[1].Kill()                 // no word of it reaches the master
	g.says(0, "peer heartbeat timeout") // well before housekeeping
	g.refusals(10)
	keys := fast()
	maps.Copy(keys, slow)
	keys["brokerId"], keys["brokerRole"] = "1", "SLAVE"
	moved := g.member(binary, 2, g.members[1].data, keys)
	g.members[1] = moved
	g.start(1)
	g.acked(200)
	g.settle()
}

// Row 78: peers that forge what they hold, or send noise, are cut off, and no send is acknowledged on their word. They speak
// RocketMQ's protocol, so that what a replica has received counts.
func TestForgedPeersAreNoCopy(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2, 2, map[string]string{"replicaAck": "received"})
	g.members[1].Kill()
	report := func(offsets ...int64) (b []byte) {
		for _, o := range offsets {
			b = binary.BigEndian.AppendUint64(b, uint64(o))
		}
		return b
	}
	g.forge(0, map[string][]byte{
		"far beyond the end":          report(1 << 60),
		"the end of time":             report(math.MaxInt64),
		"below nothing":               report(-2),
		"from the start, then beyond": report(0, 1<<50),
		"backwards":                   report(1, 0),
		"noise":                       bytes.Repeat([]byte{0xa5, 0x5a, 0xff}, 100),
		"a request of another port":   []byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n"),
	})
	g.start(1)
	g.acked(300)
	g.settle()
}

// forge has peers say something each to a master that lacks its replicas. They are cut off, and nothing is acknowledged on their word.
func (g *group) forge(master int, said map[string][]byte) {
	g.t.Helper()
	g.refusals(8)
	from := time.Now()
	forgers := map[string]net.Conn{}
	for name, words := range said {
		conn, err := g.lab.dial(g.t.Context(), g.lab.addr(g.members[master].host)+":10912")
		require.NoError(g.t, err, name)
		_, err = conn.Write(words)
		require.NoError(g.t, err, name)
		forgers[name] = conn
	}
	for name, conn := range forgers {
		require.NoError(g.t, conn.SetReadDeadline(time.Now().Add(patience)))
		_, err := io.Copy(io.Discard, conn)
		require.NotErrorIs(g.t, err, os.ErrDeadlineExceeded, "%s: still connected", name)
		require.NoError(g.t, conn.Close())
	}
	g.refusals(8)
	acked, _ := g.ledger.since(from)
	require.Zero(g.t, acked, "acknowledged on a forger's word")
}

// Rows 57 and 58: a replica whose log is damaged, in an old file or in the newest below the checkpoint. Who reads there gets
// an error and never other bytes; nothing is cut, and the master does not take the damage over. The damaged range is repaired
// from the master, and a store that is removed is copied anew.
func TestDamagedLogOfAReplica(t *testing.T) {
	for _, old := range []bool{true, false} {
		t.Run(map[bool]string{true: "in an old file", false: "in the newest file"}[old], func(t *testing.T) {
			keys := acting()
			keys["enableAutoRepair"] = "false" // these are the operator's remedies
			g := newGroup(t, 2, 2, keys)
			g.copiesBecome(2, time.Now())
			if old {
				g.grown()
			}
			g.stopped(func(data string) { patch(t, firstFile(t, data), 5000, bytes.Repeat([]byte{0xa5}, 600)) })
			g.answers(g.members[1].Process, g.members[1].addr)
			g.copiesBecome(2, time.Now())
			g.eventually("the fault did not bite", func() bool { return g.unreadable(1, 20) > 0 })
			require.Zero(t, g.unreadable(0, 20))
			if old {
				g.stopped(g.repaired)
				g.answers(g.members[1].Process, g.members[1].addr)
				g.copiesBecome(2, time.Now())
				require.Zero(t, g.unreadable(1, 20))
			} else {
				g.copiedAnew()
			}
			g.settle()
		})
	}
}

// unreadable asks a member for each of the first messages and counts those that it says it cannot read. What it gives was
// sent, and stands where it says.
func (g *group) unreadable(id int, first int64) (n int) {
	g.t.Helper()
	g.ledger.mu.Lock()
	sent := map[string]entry{}
	for _, e := range g.ledger.entries {
		sent[e.id] = e
	}
	g.ledger.mu.Unlock()
	for queue := range int32(4) {
		for offset := range first {
			messages, err := g.pull(id, queue, offset, 1)
			if err != nil {
				n++
				continue
			}
			for _, m := range messages {
				e, known := sent[string(m.Body)]
				require.True(g.t, known, "member %d gives %q, which nobody sent", id, m.Body)
				require.False(g.t, e.acknowledged && (e.offset != m.Offset || e.queue.QueueID != queue), "member %d gives %s at %d", id, m.Body, m.Offset)
			}
		}
	}
	return n
}
