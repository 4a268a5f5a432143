package repair

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/condition"
	"github.com/quorate/quorate/test/cluster"
)

func (g *group) shorten(id int, offset int64) {
	g.Helper()
	f, err := g.disk(id).Open(g.logFile(id, offset))
	require.NoError(g, err)
	require.NoError(g, errors.Join(f.Truncate(offset%fileBytes), f.Close()))
}

func TestARepairGivesAShortenedFileItsLengthAgain(t *testing.T) {
	runStatic(t, 2, cluster.Keys{"inSyncReplicas": "2"}, func(g *group) {
		g.fill()
		last := g.offsets[g.sent[len(g.sent)-1]]
		g.shorten(0, last)
		g.requireDelivery(0)
		file, err := g.disk(0).Stat(g.logFile(0, last))
		require.NoError(t, err)
		require.EqualValues(t, fileBytes, file.Size)
	})
}

func TestAShortenedFileIsReportedAlthoughNobodyReadsIt(t *testing.T) {
	runStatic(t, 2, cluster.Keys{"inSyncReplicas": "2", "scrubBytesPerSecond": "0"}, func(g *group) {
		g.fill()
		g.shorten(1, g.offsets[g.sent[10]])
		g.awaitConditions(1, condition.FileDeleted)
		g.awaitConditions(0)
	})
}

// The manual's procedure for damage that all members share.
func TestRecordsThatAnOperatorRestoresAtOneMemberReachAll(t *testing.T) {
	runControlled(t, cluster.Keys{"scrubBytesPerSecond": "8589934592"}, func(g *group) {
		g.fill()
		for id := range g.Nodes {
			g.flipBody(id, g.sent[10])
		}
		for id := range g.Nodes {
			g.awaitConditions(id, condition.NoGoodCopy)
		}
		g.flip(g.replica(1), g.sent[10], "lessage 010") // the same bit again
		g.settle()
		g.requireDelivery(g.master)
		for id := range g.Nodes {
			g.awaitConditions(id)
		}
		g.awaitEqual()
	})
}
