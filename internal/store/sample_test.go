package store_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/store"
)

const sampledTopics = 4000

// stoppedWithManyQueues has one message in each topic, after a CommitLog file of other messages.
func stoppedWithManyQueues(t *testing.T) (store.Config, *workFS) {
	t.Helper()
	cfg, work := scaleConfig(t)
	s := run(t, cfg)
	fillFiles(t, s, 1)
	fillTopics(t, s, sampledTopics)
	s.close(t)
	work.queueReads.Store(0)
	return cfg, work
}

func TestACleanStartReadsOnlyASampleOfManyQueues(t *testing.T) {
	cfg, work := stoppedWithManyQueues(t)
	for range 2 {
		work.queueReads.Store(0)
		s := run(t, cfg)
		require.Less(t, work.queueReads.Load(), int64(sampledTopics/3))
		s.close(t)
	}

	s := run(t, cfg)
	work.queueReads.Store(0)
	expireFile(t, s)
	require.Less(t, work.queueReads.Load(), int64(100), "retention knows where each queue begins")
	fillTopics(t, s, sampledTopics)
	for i := range sampledTopics {
		require.Len(t, readAll(t, s.Store, scaleTopic(i), 0), 2)
	}
}

func TestACleanStartRebuildsManyQueuesThatWereDeleted(t *testing.T) {
	cfg, work := stoppedWithManyQueues(t)
	for i := range sampledTopics / 100 {
		removeAll(t, work, "consumequeue/"+scaleTopic(i))
	}
	s := run(t, cfg)
	for i := range sampledTopics {
		require.Len(t, readAll(t, s.Store, scaleTopic(i), 0), 1)
	}
}

func TestADeletedQueueOutsideTheSampleKeepsItsOffsetsAndIsRebuilt(t *testing.T) {
	cfg, work := stoppedWithManyQueues(t)
	idle, appended := scaleTopic(0), scaleTopic(1) // "Busy" comes first, and the sample has every fourth
	removeAll(t, work, "consumequeue/"+idle, "consumequeue/"+appended)
	s := run(t, cfg)
	appendOne(t, s.Store, testMessage(appended, 0, 0))
	s.settled(t)
	for _, topic := range []string{idle, appended} {
		var g store.GetResult
		require.ErrorIs(t, s.Get(topic, 0, 0, 32, 1<<20, nil, &g), store.ErrCorrupt)
	}
	rebuildAll(t, s.Store)
	require.Len(t, readAll(t, s.Store, idle, 0), 1)
	require.Len(t, readAll(t, s.Store, appended, 0), 2)

	s.close(t)
	removeAll(t, work, "consumequeue/"+idle)
	require.Len(t, readAll(t, run(t, cfg).Store, idle, 0), 1, "the start after damage reads every queue")
}
