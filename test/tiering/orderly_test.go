package tiering

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/testkit/poptest"
	"github.com/quorate/quorate/test/cluster"
)

func TestAnExpiredOrderlyBatchOutlastsLocalRetention(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := controlled(rig, nil)
		for _, body := range []string{"a", "b", "c", "d"} {
			s.send("T", 0, body)
		}
		synctest.Wait() // an acknowledgement can precede the dispatch
		p := s.popper("T")
		p.Orderly = true
		batch, err := p.Pop(3, time.Second, time.Second)
		require.NoError(t, err)
		require.Len(t, batch, 3)
		require.NoError(t, p.Ack(batch[1]))
		time.Sleep(15 * time.Second)
		end := s.roll()
		for _, n := range s.Nodes {
			require.Eventually(t, func() bool { s.clean(n); return s.logBegin(n) >= end }, 3*time.Minute, time.Second)
		}
		s.failOverToNewReplica()
		batch, err = p.Pop(3, time.Minute, time.Second)
		require.NoError(t, err)
		require.Equal(t, []string{"a", "c"}, poptest.Bodies(batch))
	})
}
