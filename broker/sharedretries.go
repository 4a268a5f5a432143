package broker

import (
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/broker/topic"
	"github.com/quorate/quorate/protocol"
)

// sharedRetriesKept is how long a deletion of a retry topic counts as a part of the deletion of its consumer group.
const sharedRetriesKept = time.Minute

// sharedRetries protects the POP retries of group a on topic b, which are in the retry topic of group a_b. `mqadmin deleteSubGroup -c`
// deletes that topic with a second request, which only its time tells from an operator's own deletion of the topic.
type sharedRetries struct {
	refusals sync.Map // by topic
}

type sharedRetry struct {
	reader string
	until  time.Time
}

// groupDeleted is given the consumer groups that have offsets in the group's retry topic.
func (s *sharedRetries) groupDeleted(group string, readers []string) {
	for _, reader := range readers {
		if strings.HasPrefix(group, reader+"_") || strings.HasPrefix(group, reader+"+") {
			s.refusals.Store(topic.RetryPrefix+group, sharedRetry{reader, time.Now().Add(sharedRetriesKept)})
		}
	}
}

func (s *sharedRetries) checkDeletion(name string) error {
	found, _ := s.refusals.Load(name)
	if r, ok := found.(sharedRetry); ok && time.Now().Before(r.until) {
		return protocol.Errorf(protocol.IllegalOperation, "topic %s is kept: it has the POP retries of consumer group %s, not only those of the "+
			"group that was just deleted; to drop them, delete the topic after a minute", name, r.reader)
	}
	s.refusals.Delete(name)
	return nil
}
