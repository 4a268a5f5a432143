package store

import (
	"time"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/store/topicbytes"
)

// topicBytesDir holds the summaries of package topicbytes, below the store's root.
const topicBytesDir = "quorate-topic-bytes"

// TopicBytes counts the bytes that each topic has in the dispatched part of the CommitLog.
func (s *Store) TopicBytes() *topicbytes.Counter { return s.topicBytes }

// openTopicBytes follows recovery, whose records the Counter finds by itself.
func (s *Store) openTopicBytes() {
	s.topicBytes = topicbytes.New(topicbytes.Deps{
		Log: countedLog{s}, FS: s.fsys, Dir: s.cfg.path(topicBytesDir), Now: s.cfg.Now, WithSpace: s.withSpace, Logger: s.logger,
		Retention: func() time.Duration { return time.Duration(s.retention.Load().ReservedHours) * time.Hour },
	}, s.dispatched.Load())
}

// withSpace skips a write that can wait, if it might take the space that retention needs on a full disk.
func (s *Store) withSpace(write func()) {
	s.ballast.turn <- struct{}{}
	defer s.ballast.endTurn()
	if s.log.DiskFull() == nil && s.WriteFailed() == nil {
		write()
	}
}

// countedLog implements topicbytes.Log. It does not verify records, which is the scrub's task.
type countedLog struct{ *Store }

func (l countedLog) EachRecord(begin, end int64, fn func(*message.Record) error) (int64, error) {
	return l.eachRecord(begin, end, fn)
}

func (l countedLog) HasRecord(offset, storeMillis int64) bool {
	var head [headBytesTime]byte
	n, err := l.log.Read(head[:], offset)
	stored, ok := storeTimeOf(head[:n])
	return err == nil && ok && stored == storeMillis && message.RecordOffset(head[:]) == offset
}
