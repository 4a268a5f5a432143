package tiering

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/testkit/membucket"
	"github.com/quorate/quorate/test/cluster"
)

// largeArchive has 12 MB in each queue of topic T, nearly all of it only in the archive. It returns the ids of one queue.
func largeArchive(rig *cluster.Cluster, queues int32, cacheBytes int) (s *site, ids []string) {
	s = lone(rig, cluster.Keys{"mappedFileSizeCommitLog": fmt.Sprint(10 << 20), "tieredStoreCacheBytes": fmt.Sprint(cacheBytes)})
	s.putTopic("T", queues, "")
	for i := range 200 {
		size := 50_000
		if i == 77 {
			size = 2 << 20
		}
		ids = append(ids, fmt.Sprint("m", i))
		for queue := range queues {
			s.send("T", queue, ids[i]+" "+strings.Repeat("x", size))
		}
	}
	end := s.statistic(s.master, "commitLogMaxOffset") / (10 << 20) * (10 << 20)
	cluster.Wait(s, func() bool { s.clean(s.master); return s.logBegin(s.master) == end })
	return s, ids
}

func TestASequentialReaderIsServedByFewRequests(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s, ids := largeArchive(rig, 1, 64<<20)
		var requests, fetched atomic.Int64
		s.inject(func(_ context.Context, c membucket.Call) error {
			if strings.Contains(c.Name, "/data-") {
				requests.Add(1)
				fetched.Add(int64(len(c.Into)))
				time.Sleep(30 * time.Millisecond)
			}
			return c.Do()
		})
		require.Equal(t, ids, s.read("T", 0))
		require.LessOrEqual(t, requests.Load(), int64(10), "the file has over 30 blocks")
		require.LessOrEqual(t, fetched.Load(), int64(10<<20))
	})
}

func TestReadersShareACacheThatIsSmallerThanARecord(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		const queues = 3
		s, ids := largeArchive(rig, queues, 1<<20)
		var reading sync.WaitGroup
		for reader := range int32(2 * queues) {
			reading.Go(func() {
				var got []string
				for len(got) < len(ids) {
					response, records := s.pullAt(s.master, "T", reader%queues, int64(len(got)), "*")
					require.Zero(t, response.Code, "%s", response.Remark)
					got = append(got, idsOf(records)...)
					require.LessOrEqual(t, s.status().CacheUseBytes, int64(5<<20))
				}
				require.Equal(t, ids, got)
			})
		}
		reading.Wait()
	})
}
