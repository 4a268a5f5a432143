// Package archive continues the store's reads into the archive on object storage (docs/development/adr/0035-tiered-storage.md). The parts of the
// broker that serve consumers read through its Store, by way of package visible. Those that keep the broker's own state read the local store.
//
// One goroutine follows the starts of queues, and up to 8 fetch blocks. A lookup may block for 5 s, so its caller must hold no lock.
package archive

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/singleflight"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/objectstore/backupformat"
	"github.com/quorate/quorate/internal/objectstore/bucket"
	"github.com/quorate/quorate/internal/store"
	"github.com/quorate/quorate/internal/store/consumequeue"
	"github.com/quorate/quorate/internal/store/index"
)

// ErrUnavailable marks a failed, slow or damaged read of the archive. It says nothing about the messages, so the caller retries later.
var ErrUnavailable = errors.New("cannot read the archive")

// Remark describes an ErrUnavailable to a client, without the names of the bucket and its objects.
func Remark(err error) string {
	if errors.Is(err, ErrAwaited) || errors.Is(err, errSlow) || errors.Is(err, errLongSearch) || Missed(err) {
		return err.Error()
	}
	return ErrUnavailable.Error() + "; retry, and see quorate backup status for the cause"
}

// Covers reports whether a topic's messages can be archived. Those of an LMQ are archived with their parent topics.
func Covers(topic string) bool {
	return !names.Is(topic, names.System) && !strings.HasPrefix(topic, names.LMQPrefix)
}

// Source says what the archive has.
type Source interface {
	// Catalog returns nil while this broker cannot tell.
	Catalog() *backupformat.Catalog
	// DeletedAt returns the CommitLog offset of a topic's last deletion, or 0.
	DeletedAt(topic string) int64
}

// Store is the local store, with the reads that continue into the archive. It is safe for concurrent use.
type Store struct {
	*store.Store

	source Source // nil: there is no archive
	bucket bucket.Bucket
	limits atomic.Pointer[store.ReadConfig]
	logger *slog.Logger

	cache   *cache
	fetcher *fetcher
	reading singleflight.Group // the parts of indexes that are being fetched
	starts  starts
}

// Local returns a Store without an archive. Unlike local itself, it makes readers wait for messages that a peer may have.
func Local(local *store.Store) *Store { return &Store{Store: local} }

// New returns a Store that uses about cacheBytes of memory. It fetches nothing until Run is called.
func New(local *store.Store, source Source, objects bucket.Bucket, cacheBytes int64, limits store.ReadConfig, logger *slog.Logger) *Store {
	s := &Store{Store: local, source: source, bucket: objects, logger: logger, fetcher: newFetcher(logger)}
	s.cache = newCache(cacheBytes / 2) // the garbage collector lets the heap grow to twice what is live
	s.starts.due = lifecycle.NewSignal()
	s.Reload(limits)
	return s
}

// Reload replaces the limits of one Get. Those of messages in memory apply to the archive.
func (s *Store) Reload(limits store.ReadConfig) { s.limits.Store(&limits) }

// Run serves fetches and follows the start of each queue, until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	defer s.fetcher.serve(ctx)()
	s.followStarts(ctx)
	return nil
}

// CacheUse returns the memory that the cache accounts for.
func (s *Store) CacheUse() int64 { return 2 * s.cache.size() }

// Failure returns the error of a recent read, or nil.
func (s *Store) Failure() error { return s.fetcher.recentFailure() }

// Changed is called after each change of the catalog.
func (s *Store) Changed() { s.starts.refreshSoon() }

// view is what the archive has of one topic at one moment.
type view struct {
	// files are those that may have its messages, oldest first. Some may be local too.
	files []backupformat.File
	// floor is the CommitLog offset up to which they have expired or were deleted, and deleted that of the last deletion.
	floor, deleted int64
	// complete means that files reach the start of the local log. Otherwise a message that is not found may still exist.
	complete bool
	lmq      bool
}

var errIncomplete = errors.New("this broker does not have the whole catalog yet; see quorate backup status")

func (s *Store) view(topic string) view {
	if s.source == nil {
		return view{complete: true}
	}
	begin := s.Begin() // first: a file is in the catalog before retention deletes it
	c := s.source.Catalog()
	lmq := names.IsLMQ(topic)
	switch {
	case c != nil && c.ID == "" || !lmq && !Covers(topic):
		return view{complete: true}
	case lmq:
		return s.lmqView(c, topic, begin)
	case c == nil:
		return view{}
	}
	deleted := s.source.DeletedAt(topic)
	floor := max(c.Topics[topic].Floor, deleted)
	return view{files: c.After(floor), floor: floor, deleted: deleted, complete: max(c.Archived, floor) >= begin}
}

func (v view) empty() bool { return v.complete && len(v.files) == 0 }

// Has reports whether the archive keeps a topic's messages of the CommitLog file that ends at an offset.
func (s *Store) Has(topic string, end int64) bool {
	if !Covers(topic) { // the parents of an LMQ are not known without its messages
		return false
	}
	files := s.view(topic).files
	return len(files) > 0 && files[0].End <= end && end <= files[len(files)-1].End
}

// HasFile reports whether the archive has the CommitLog file that ends at an offset.
func (s *Store) HasFile(end int64) bool {
	if s.source == nil {
		return false
	}
	c := s.source.Catalog()
	return c != nil && c.At(end-1) != nil
}

// Oldest returns a CommitLog offset that no local or archived record precedes.
func (s *Store) Oldest() int64 {
	begin := s.Begin() // first: a file is in the catalog before retention deletes it
	if s.source == nil {
		return begin
	}
	switch c := s.source.Catalog(); {
	case c == nil:
		return 0
	case len(c.Files) > 0:
		return min(begin, c.Files[0].Begin)
	}
	return begin
}

// Keeps reports whether the archive may have messages of a topic.
func (s *Store) Keeps(topic string) bool { return !s.view(topic).empty() }

// MayKeep is Keeps for now or later.
func (s *Store) MayKeep(topic string) bool {
	if s.source == nil || !Covers(topic) && !names.IsLMQ(topic) {
		return false
	}
	c := s.source.Catalog()
	return c == nil || c.ID != ""
}

// QueueBounds includes the archive, and does no I/O. Until the first archived or awaited offset is known, it returns a lower one.
func (s *Store) QueueBounds(topic string, queueID int32) (minOffset, maxOffset int64) {
	minOffset, maxOffset, _ = s.ReadQueueBounds(topic, queueID) // ReadFailed reports the error
	return minOffset, maxOffset
}

// ReadQueueBounds is QueueBounds for callers that must not take an unreadable LMQ for an empty one.
func (s *Store) ReadQueueBounds(topic string, queueID int32) (minOffset, maxOffset int64, err error) {
	awaited := s.awaits(topic) // also before the read, during which a refill may end
	local, maxOffset, err := s.Store.ReadQueueBounds(topic, queueID)
	if local == 0 || awaited || s.awaits(topic) {
		return 0, maxOffset, err
	}
	return s.first(s.view(topic), consumequeue.Key{Topic: topic, ID: queueID}, local), maxOffset, nil
}

// Get is store.Store.Get, and never waits for the bucket. If the records are archived and not cached, it fails with a *Miss.
func (s *Store) Get(topic string, queueID int32, offset int64, maxCount, maxBytes int, f store.Filter, into *store.GetResult) error {
	return s.get(topic, queueID, offset, maxCount, maxBytes, false, f, into)
}

// GetWide is to Get what store.Store.GetWide is to store.Store.Get.
func (s *Store) GetWide(topic string, queueID int32, offset int64, maxCount, maxBytes int, f store.Filter, into *store.GetResult) error {
	return s.get(topic, queueID, offset, maxCount, maxBytes, true, f, into)
}

func (s *Store) get(topic string, queueID int32, offset int64, maxCount, maxBytes int, wide bool, f store.Filter, into *store.GetResult) error {
	err := s.getLocal(topic, queueID, offset, maxCount, maxBytes, wide, f, into)
	if err != nil || into.MinOffset == 0 && !into.Expired {
		return err
	}
	v, key, local := s.view(topic), consumequeue.Key{Topic: topic, ID: queueID}, into.MinOffset
	if v.empty() {
		return nil
	}
	into.MinOffset = s.first(v, key, local)
	switch {
	case offset < into.MinOffset:
		into.NextBegin = into.MinOffset
		return nil
	case offset >= local && !into.Expired:
		return nil
	}
	at := position{Key: key, offset: offset, floor: v.floor}
	r, next, err := s.cached(at)
	if err == nil && r == nil && next <= offset { // it has expired everywhere, and the local queue is about to say so
		return nil
	}
	into.Release()
	*into = store.GetResult{Status: store.OffsetTooSmall, NextBegin: next, MinOffset: into.MinOffset, MaxOffset: into.MaxOffset, Views: into.Views}
	if r == nil {
		return err
	}
	countMax, bytesMax := s.limits.Load().Transfer(true, wide)
	if err := s.collect(r, offset, min(maxCount, countMax), min(maxBytes, bytesMax), f, into); err != nil {
		return err
	}
	if r.end < local && (r.ahead || into.NextBegin > r.middle()) {
		at.offset = r.end
		s.readAhead(at, 2*int64(len(r.data)))
	}
	return nil
}

// filterBytesMax is how much one Get passes to a filter.
const filterBytesMax = 1 << 20

// collect copies the records of a run that a Get takes.
func (s *Store) collect(r *run, offset int64, maxCount, maxBytes int, f store.Filter, into *store.GetResult) error {
	var taken [][]byte
	size, scanned := 0, 0
	for i := r.search(offset); i < len(r.records) && scanned < filterBytesMax; i++ {
		record := r.bytes(i)
		if len(taken) > 0 && (len(taken) >= maxCount || size+len(record) > maxBytes) {
			break
		}
		into.NextBegin = r.records[i].queueOffset + 1
		if f == nil || f.MatchTagsCode(tagsCode(record)) && f.MatchRecord(record) {
			taken, size = append(taken, record), size+len(record)
		} else {
			scanned += len(record)
		}
	}
	if into.Status = store.NoMatchedMessage; len(taken) == 0 {
		return nil
	}
	v, err := s.NewView(0, size)
	if err != nil {
		return err
	}
	v.Bytes = v.Bytes[:0]
	for _, record := range taken {
		v.Bytes = append(v.Bytes, record...)
	}
	into.Status, into.Views, into.Count, into.Bytes = store.Found, append(into.Views, v), len(taken), size
	return nil
}

// tagsCode is what the ConsumeQueue entry of a valid record has.
func tagsCode(record []byte) int64 {
	r, _ := message.DecodeRecord(record, false) // newRun has decoded it before
	return int64(message.JavaHash(index.NamesOf(r.Properties).Tags))
}

// filler is the entry of an offset without a record.
var filler = store.QueueEntry{Size: math.MaxInt32}

// QueueEntries includes the archive, for which it may block. It then stops at the end of a block.
func (s *Store) QueueEntries(topic string, queueID int32, offset int64, into []store.QueueEntry) (int, error) {
	awaited := s.awaits(topic) // also before the read, during which a refill may end
	n, err := s.Store.QueueEntries(topic, queueID, offset, into)
	local, _ := s.Store.QueueBounds(topic, queueID)
	switch {
	case offset < 0 || len(into) == 0:
		return n, err
	case offset < local && (awaited || s.awaits(topic)):
		return 0, ErrAwaited
	case offset >= local && n == 0 && awaited: // the entry may have been restored since
		return s.Store.QueueEntries(topic, queueID, offset, into)
	case offset >= local:
		return n, err
	}
	r, err := s.await(context.Background(), consumequeue.Key{Topic: topic, ID: queueID}, offset)
	if r == nil {
		if err == nil && !s.view(topic).empty() { // it has expired, even if QueueBounds is lower
			into[0] = filler
			return 1, nil
		}
		return 0, err
	}
	n = 0
	for i := r.search(offset); n < len(into) && i < len(r.records); n++ {
		if into[n] = filler; r.records[i].queueOffset == offset+int64(n) {
			into[n] = store.QueueEntry{PhysicalOffset: r.records[i].physical, Size: int32(len(r.bytes(i))), TagsCode: tagsCode(r.bytes(i))}
			i++
		}
	}
	return n, nil
}
