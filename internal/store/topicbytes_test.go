package store_test

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
)

const summaries = root + "/quorate-topic-bytes"

// counted is a record as the test expects it to be counted.
type counted struct {
	topic       string
	begin, size int64
}

func appendCounted(t *testing.T, s running, topic string, n int, waits bool) counted {
	t.Helper()
	m := testMessage(topic, 0, n)
	if waits {
		m.Topic, m.Properties = names.WheelTimer, m.Properties.Set(message.RealTopic, topic)
	}
	size, err := message.RecordSize(m)
	require.NoError(t, err)
	return counted{topic, appendOne(t, s.Store, m).Begin, int64(size)}
}

func TestTopicBytesStayExactThroughRandomHistories(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			r, c := rand.New(rand.NewPCG(seed, 1)), newClocked(t)
			s := run(t, c.cfg)
			var log []counted
			for step := range 40 {
				switch r.IntN(10) {
				case 0:
					s.close(t)
					s = run(t, c.cfg)
				case 1:
					c.fsys = c.fsys.Crash(c.fsys.Ops(), func() bool { return r.IntN(2) == 0 })
					s.close(t)
					c.cfg.FS = c.fsys
					c.advance(0)
					s = run(t, c.cfg)
				case 2:
					if keep := len(log) - r.IntN(60); keep > 0 && keep < len(log) && log[keep].begin > s.Begin() {
						require.NoError(t, s.TruncateTo(log[keep].begin))
						log = log[:keep]
					}
				case 3:
					c.advance(time.Duration(r.IntN(50*60)) * time.Minute)
				case 4:
					require.NoError(t, s.DeleteExpired())
				case 5:
					if files, _ := c.fsys.ReadDir(summaries); len(files) > 0 {
						name := summaries + "/" + files[r.IntN(len(files))].Name
						require.NoError(t, errors.Join(c.fsys.Remove(name), vfs.WriteFile(c.fsys, name, []byte("damaged"))))
					}
				default:
					for n := range r.IntN(80) {
						log = append(log, appendCounted(t, s, []string{"shop-a", "shop-b", "%RETRY%shop-g", "bank"}[r.IntN(4)], n, r.IntN(5) == 0))
					}
				}
				s.Confirmed().Advance(s.Durable().Load())
				s.settled(t)
				time.Sleep(2 * time.Minute)
				want, got, shop := map[string]int64{}, map[string]int64{}, int64(0)
				for _, record := range log {
					if record.begin >= s.Begin() {
						want[record.topic] += record.size
					}
				}
				for topic, usage := range s.TopicBytes().All() {
					if got[topic] = usage.Stored(); strings.Contains(topic, "shop-") {
						shop += want[topic]
					}
				}
				require.Equal(t, want, got, "seed %d, step %d", seed, step)
				require.True(t, s.TopicBytes().Complete())
				s.TopicBytes().TrackPrefixes([]string{"shop-"})
				require.Equal(t, shop, s.TopicBytes().OfPrefix("shop-").Stored())
			}
		})
	}
}

func TestTopicBytesExpireInAFileThatStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClocked(t)
		s := run(t, c.cfg)
		size := appendCounted(t, s, "T", 0, false).size
		after := func(d time.Duration) [3]int64 {
			c.advance(d)
			time.Sleep(3 * time.Second)
			u := s.TopicBytes().Of("T")
			return [3]int64{u.Stored(), u.Unexpired(), u.Expiring()}
		}
		require.Equal(t, [3]int64{size, size, 0}, after(70*time.Hour))
		require.Equal(t, [3]int64{size, size, size}, after(90*time.Minute))
		require.Equal(t, [3]int64{size, 0, 0}, after(time.Hour))
		longer := s.Retention()
		longer.ReservedHours = 100
		require.NoError(t, s.Retain(longer))
		require.Equal(t, [3]int64{size, size, 0}, after(0))
	})
}

func TestTopicBytesComeFromSummariesAfterACleanStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClocked(t)
		s := run(t, c.cfg)
		fill(t, s, 0, 200)
		want := s.TopicBytes().Of("T")
		s.close(t)
		s = running{Store: open(t, c.cfg)}
		require.False(t, s.TopicBytes().Complete())
		require.NoError(t, c.fsys.FailReads(root+"/commitlog/00000000000000000000", 0, 4096))
		defer start(t, s.Store, true)()
		synctest.Wait()
		require.True(t, s.TopicBytes().Complete())
		require.Equal(t, want, s.TopicBytes().Of("T"))
	})
}
