package quota

import (
	"iter"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/conf/units"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/store/topicbytes"
)

// extent is a number of topics and of their queues.
type extent struct{ topics, queues int64 }

// storageRules are the quotas that limit what is stored.
type storageRules struct {
	named    map[string]*rule // by topic
	prefixes map[string]*rule
	lengths  []int // of the prefixes, ascending and distinct
	each     *rule // Topic:*
	any      bool
}

func (s *storageRules) add(q *rule) {
	if !q.LimitsStorage() {
		return
	}
	if !s.any {
		s.named, s.prefixes, s.any = map[string]*rule{}, map[string]*rule{}, true
	}
	switch prefix, isPrefix := q.Prefix(); {
	case isPrefix:
		s.prefixes[prefix] = q
		if i, found := slices.BinarySearch(s.lengths, len(prefix)); !found {
			s.lengths = slices.Insert(s.lengths, i, len(prefix))
		}
	case q.Name() == protocol.QuotaDefault:
		s.each = q
	default:
		s.named[q.Name()] = q
	}
}

// matching yields the quotas of a topic that have the limit. Every prefix applies, and a named limit replaces that of Topic:*.
// Nothing limits a retry or dead-letter topic, whose writes come from consumers.
func (s *storageRules) matching(topic string, limit func(*rule) int64) iter.Seq[*rule] {
	return func(yield func(*rule) bool) {
		if !s.any || names.Owner(topic) != topic {
			return
		}
		for _, n := range s.lengths {
			if q := s.prefixes[topic[:min(n, len(topic))]]; n <= len(topic) && q != nil && limit(q) > 0 && !yield(q) {
				return
			}
		}
		if q := s.named[topic]; q != nil && limit(q) > 0 {
			yield(q)
		} else if s.each != nil && limit(s.each) > 0 && !names.Is(topic, names.System) {
			yield(s.each)
		}
	}
}

func bytesLimit(q *rule) int64  { return q.StoredBytes }
func queuesLimit(q *rule) int64 { return q.Queues }
func extentLimit(q *rule) int64 { return q.Topics + q.Queues }

// AdmitBytes refuses a send to a topic that has reached a limit of stored bytes. Hidden messages count, because they take disk space.
func (t *Table) AdmitBytes(topic string) error {
	for q := range t.rules.Load().storage.matching(topic, bytesLimit) {
		if name, used := t.bytesOf(q, topic); used.Unexpired() >= q.StoredBytes {
			q.usage.refused.Add(1)
			return protocol.Errorf(protocol.SystemBusy, "quota %s exceeded: Topic:%s stores %s of %s, and %s of that expires within an hour; "+
				"wait until older messages expire (a purge frees nothing), or raise --stored-bytes with quorate quota set",
				q.Resource, name, units.FormatSize(used.Unexpired()), units.FormatSize(q.StoredBytes), units.FormatSize(used.Expiring()))
		}
	}
	return nil
}

// bytesOf returns what counts against a quota of a topic: the bytes of its prefix, or else of the topic.
func (t *Table) bytesOf(q *rule, topic string) (name string, _ topicbytes.Usage) {
	if prefix, ok := q.Prefix(); ok {
		return q.Name(), t.bytes.OfPrefix(prefix)
	}
	return topic, t.bytes.Of(topic)
}

// NearlyFull returns the sorted quotas that have used nine tenths of their stored bytes. It leaves out Topic:*, which needs every topic.
func (t *Table) NearlyFull() (resources []string) {
	for _, q := range t.rules.Load().quotas {
		if q.StoredBytes == 0 {
			continue
		}
		if _, used := t.bytesOf(q, q.Name()); 10*used.Unexpired() >= 9*q.StoredBytes {
			resources = append(resources, q.Resource)
		}
	}
	slices.Sort(resources)
	return resources
}

// Covers implements topic.Limits.
func (t *Table) Covers(topic string) bool {
	for range t.rules.Load().storage.matching(topic, extentLimit) {
		return true
	}
	return false
}

// AdmitTopics implements topic.Limits. A quota that is already exceeded refuses only what adds to the excess.
func (t *Table) AdmitTopics(added, grown []string, all iter.Seq2[string, int64]) error {
	s := &t.rules.Load().storage
	shared, queues := map[*rule]extent{}, map[string]int64{}
	for _, name := range grown {
		queues[name] = 0
	}
	for name, n := range all {
		if _, wanted := queues[name]; wanted {
			queues[name] = n
		}
		for q := range s.matching(name, extentLimit) {
			shared[q] = extent{shared[q].topics + 1, shared[q].queues + n}
		}
	}
	refuse := func(q *rule, topic string, used, limit int64, what, remedy string) error {
		q.usage.refused.Add(1)
		return protocol.Errorf(protocol.NoPermission, "quota %s exceeded: the change of topic %s would make %d %s in this replica group, and the limit is %d; "+
			"%s, or raise --%s with quorate quota set", q.Resource, topic, used, what, limit, remedy, what)
	}
	for _, name := range added {
		for q := range s.matching(name, extentLimit) {
			if q.Topics > 0 && shared[q].topics > q.Topics {
				return refuse(q, name, shared[q].topics, q.Topics, "topics", "delete a topic")
			}
		}
	}
	for _, name := range grown {
		for q := range s.matching(name, queuesLimit) {
			used := queues[name]
			if _, isPrefix := q.Prefix(); isPrefix {
				used = shared[q].queues
			}
			if used > q.Queues {
				return refuse(q, name, used, q.Queues, "queues", "use fewer queues")
			}
		}
	}
	return nil
}

// measure adds to usage what the topics of the quotas use. Topic:* gets the greatest values of a single topic.
func (t *Table) measure(quotas []protocol.Quota, usage map[string]protocol.QuotaUsage) {
	var s storageRules
	for _, q := range quotas {
		s.add(&rule{Quota: q})
	}
	if !s.any {
		return
	}
	add := func(q *rule, bytes, topics, queues int64) {
		u := usage[q.Resource]
		if q == s.each {
			u.UsedBytes, u.UsedQueues = max(u.UsedBytes, bytes), max(u.UsedQueues, queues)
		} else {
			u.UsedBytes, u.UsedTopics, u.UsedQueues = u.UsedBytes+bytes, u.UsedTopics+topics, u.UsedQueues+queues
		}
		usage[q.Resource] = u
	}
	for topic, queues := range t.topics {
		for q := range s.matching(topic, extentLimit) {
			add(q, 0, 1, queues)
		}
	}
	for topic, used := range t.bytes.All() {
		owner := names.Owner(topic)
		for q := range s.matching(owner, bytesLimit) {
			if _, isPrefix := q.Prefix(); isPrefix || owner == topic {
				add(q, used.Unexpired(), 0, 0)
			}
		}
	}
}

// Promised returns the sum of the limits of stored bytes, without those within a limited prefix. It is at least that of Topic:*.
func (t *Table) Promised() (bytes int64) {
	r := t.rules.Load()
	for _, q := range r.quotas {
		if q.StoredBytes == 0 || q == r.storage.each {
			continue
		}
		for outermost := range r.storage.matching(strings.TrimSuffix(q.Name(), protocol.QuotaDefault), bytesLimit) {
			if outermost == q {
				bytes += q.StoredBytes
			}
			break
		}
	}
	if r.storage.each != nil {
		return max(bytes, r.storage.each.StoredBytes)
	}
	return bytes
}
