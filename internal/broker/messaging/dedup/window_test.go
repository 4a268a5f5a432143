package dedup

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/base/watermark"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/store"
)

const fileSize = 64 << 10

// fakeLog is an undispatched CommitLog whose bytes and clock a test sets.
type fakeLog struct {
	Log
	data []byte
	now  int64
	err  error
}

func (*fakeLog) Begin() int64                                   { return 0 }
func (*fakeLog) FileSize() int64                                { return fileSize }
func (*fakeLog) DroppedBefore(string, message.Properties) int64 { return 0 }
func (*fakeLog) Dispatched() *watermark.Watermark               { return new(watermark.Watermark) }

func (l *fakeLog) Appended() *watermark.Watermark {
	w := new(watermark.Watermark)
	w.Advance(int64(len(l.data)))
	return w
}

func (l *fakeLog) Read(p []byte, offset int64) (int, error) {
	return copy(p[:min(int64(len(p)), fileSize-offset%fileSize)], l.data[offset:]), l.err
}

func (*fakeLog) CheckRecord([]byte, int64) (repaired bool, err error) { return false, nil }

func numbered(i int) *message.Message {
	return &message.Message{
		Topic: "T", Body: bytes.Repeat([]byte{'x'}, 1+i*37%2000),
		Properties: message.MakeProperties(map[string]string{message.UniqueKey: strconv.Itoa(i), message.Cluster: "c"}),
	}
}

// add appends message i a second after the previous one, and returns its offset.
func (l *fakeLog) add(i int) int64 {
	if room := fileSize - len(l.data)%fileSize; room < 2200 {
		l.data = append(message.AppendBlank(l.data, int32(room)), make([]byte, room-message.BlankSize)...)
	}
	l.now += 1000
	offset := int64(len(l.data))
	l.data = message.AppendRecord(l.data, numbered(i), offset, 0, l.now)
	return offset
}

func (l *fakeLog) open(t *testing.T, length time.Duration, entries int64) *Window {
	t.Helper()
	w, err := Open(length, entries*entryBytes, Deps{Log: l, Topics: l, Now: func() time.Time { return time.UnixMilli(l.now) }})
	require.NoError(t, err)
	return w
}

func holds(t *testing.T, w *Window, i int) bool {
	t.Helper()
	s := Send{Window: w, Message: numbered(i)}
	_, found, err := s.Find()
	require.NoError(t, err)
	if !found {
		s.Appended(store.Appended{})
	}
	return found
}

func TestRebuildCoversExactlyTheWindowAndPassesDamage(t *testing.T) {
	l := &fakeLog{}
	for i := range 3000 {
		switch offset := l.add(i); i {
		case 2500:
			l.data[offset+5]++ // magic
		case 2600:
			l.data[offset+9]++ // checksum
		}
	}
	w := l.open(t, 999*time.Second, 4000)
	for i := range 3000 {
		require.Equal(t, i >= 2000 && i != 2500 && i != 2600, holds(t, w, i), i)
	}
}

func TestWindowFollowsPartialRecordsAndTruncation(t *testing.T) {
	l, random := &fakeLog{}, rand.New(rand.NewPCG(1, 2))
	w := l.open(t, 24*time.Hour, 400)
	var stored []int
	var offsets []int64
	for range 3000 {
		i := random.IntN(400)
		require.Equal(t, slices.Contains(stored, i), holds(t, w, i))
		if at := slices.Index(stored, i); at < 0 {
			before := len(l.data)
			stored, offsets = append(stored, i), append(offsets, l.add(i))
			whole := l.data
			l.data = whole[:before+random.IntN(len(whole)-before)]
			require.False(t, holds(t, w, i), "a partial record")
			l.data = whole
		} else if random.IntN(20) == 0 {
			require.NoError(t, w.Truncate(offsets[at], func(end int64) error { l.data = l.data[:end]; return nil }))
			stored, offsets = stored[:at], offsets[:at]
		}
	}
}

func TestMemoryCapShortensTheWindow(t *testing.T) {
	l := &fakeLog{now: 1e12}
	w := l.open(t, time.Hour, 100)
	require.Equal(t, Stats{Effective: time.Hour}, w.Stats())
	for i := range 250 {
		l.add(i)
	}
	require.False(t, holds(t, w, 149))
	require.True(t, holds(t, w, 150))
	require.Equal(t, Stats{Duplicates: 1, Entries: 100, Evicted: 150, Effective: 100 * time.Second}, w.Stats())
}

func TestHashCollisionSuppressesNothing(t *testing.T) {
	l := &fakeLog{}
	w := l.open(t, time.Hour, 100)
	w.add(hashMessage(numbered(2001)), l.add(1), l.now)
	require.False(t, holds(t, w, 2001))
}

func TestReadErrorFailsTheSend(t *testing.T) {
	l := &fakeLog{}
	l.add(1)
	s := Send{Window: l.open(t, time.Hour, 100), Message: numbered(1)}
	l.err = syscall.EIO
	_, _, err := s.Find()
	require.ErrorIs(t, err, syscall.EIO)
	l.err = nil
	require.True(t, holds(t, s.Window, 1))
}

func FuzzScanner(f *testing.F) {
	l := &fakeLog{}
	l.add(1)
	l.add(2)
	f.Add(l.data)
	f.Fuzz(func(t *testing.T, data []byte) {
		w := (&fakeLog{data: data}).open(t, time.Hour, 4)
		require.LessOrEqual(t, w.indexed, int64(len(data)))
	})
}
