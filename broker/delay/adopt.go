package delay

import (
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/fastjson"
)

// Adopt takes the progress of another broker's answer to GET_ALL_DELAY_OFFSET, and writes it. A replica takes its master's as
// it is; a master that comes back takes what is ahead of its own. A level that the answer does not mention stays (I23).
func (s *Schedule) Adopt(content []byte, onlyAhead bool) (bool, error) {
	var d document
	if err := fastjson.Unmarshal(content, &d); err != nil {
		return false, fmt.Errorf("decode delay offsets from another broker: %w", err)
	}
	changed := false
	for level, offset := range d.Offsets {
		if s.progress.adopt(level, offset, d.Marks.of(level), onlyAhead) {
			changed = true
		}
	}
	if !changed {
		return false, nil
	}
	return true, s.write()
}

// Cut takes the level whose messages are in a queue back to end, if it is beyond, and writes that: the queue is going to end there, and
// other messages may follow.
func (s *Schedule) Cut(queueID int32, end int64) error {
	level := int(queueID) + 1
	if s.progress.next(level) <= end {
		return nil
	}
	s.progress.set(level, end)
	return s.write()
}

func (s *Schedule) write() error {
	next, _ := s.progress.copyOf(time.Now(), true)
	text, err := fastjson.MarshalIndent(next)
	if err == nil {
		err = s.deps.Files.WriteConfigFile(fileName, text)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", fileName, err)
	}
	return nil
}
