// Package quota limits the rates at which topics, consumer groups and users send and receive, and what topics store. It holds the replicated
// table of quotas, a token bucket for each rate, and the queue of delayed responses. See docs/development/adr/0032-quotas.md.
//
// One goroutine sends the delayed responses. The table's writing lock is held across its file I/O.
package quota

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/broker/core/changelog"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/store/topicbytes"
)

const (
	fileName = "quotas.json"
	// storageFileName has the limits of storage, because a prefix in the other file would stop release 0.5 from starting.
	storageFileName = "storageQuotas.json"
	// quotasMax keeps the table, which replicas fetch whole, below 2 MiB at the longest names.
	quotasMax = 4096
)

// Config has the keys of quotas, which may change while the broker runs.
type Config struct {
	// DelayMax bounds the delay of a response, and the debt above which sends are refused.
	DelayMax time.Duration `conf:"quotaDelayMaxMillis,ms" bounds:"0..30000"`
}

// DefaultConfig stays well within the clients' send timeout of 3 s.
func DefaultConfig() Config { return Config{DelayMax: time.Second} }

// Files persists small files under config/ (store.Store).
type Files interface {
	ReadConfigFile(name string) ([]byte, error)
	WriteConfigFile(name string, content []byte) error
}

// Table holds and enforces the quotas of one broker. Safe for concurrent use. A nil Table limits nothing.
type Table struct {
	files    Files
	bytes    *topicbytes.Counter
	topics   iter.Seq2[string, int64]
	started  time.Time // origin of the buckets' monotonic clock
	delayMax atomic.Int64

	writing sync.Mutex // held across a change and its write to disk
	rules   atomic.Pointer[rules]
	unsure  map[string]bool // the files that a failed change may have replaced; guarded by writing

	mu      sync.Mutex // guards all buckets
	delayed delayQueue
}

// The kinds of resource, and the two directions.
const (
	byTopic = iota
	byGroup
	byUser
	kinds
)

type direction int

const (
	sending direction = iota
	receiving
)

var kindOf = map[string]int{protocol.QuotaTopic: byTopic, protocol.QuotaGroup: byGroup, protocol.QuotaUser: byUser}

// rules is an immutable version of the table.
type rules struct {
	quotas   map[string]*rule // by resource
	named    [kinds]map[string]*rule
	defaults [kinds]*rule
	storage  storageRules
	limits   [2]bool       // by direction: whether any quota has such a limit
	replaced chan struct{} // closed when the next version takes effect
	digest   changelog.Digest
}

// rule is one quota in force.
type rule struct {
	protocol.Quota

	limits [2][2]*limit // by direction: messages and bytes; nil is no limit
	usage  *usage
}

// usage outlives changes of its quota.
type usage struct{ delayedNanos, delayed, refused atomic.Int64 }

// fileParts says which limits of a quota each file has.
var fileParts = map[string]func(protocol.Quota) protocol.Quota{fileName: protocol.Quota.Rates, storageFileName: protocol.Quota.Storage}

// Open reads the quota files, which may be missing. topics yields the number of queues of every topic.
func Open(cfg Config, files Files, bytes *topicbytes.Counter, topics iter.Seq2[string, int64]) (*Table, error) {
	t := &Table{files: files, bytes: bytes, topics: topics, started: time.Now(), unsure: map[string]bool{}}
	t.delayed.wake = lifecycle.NewSignal()
	t.Reload(cfg)
	quotas, err := load(files, fileName)
	if err != nil {
		return nil, err
	}
	storage, err := load(files, storageFileName)
	if err != nil {
		return nil, err
	}
	for resource, limits := range storage {
		q := quotas[resource]
		q.Resource, q.StoredBytes, q.Topics, q.Queues = resource, limits.StoredBytes, limits.Topics, limits.Queues
		quotas[resource] = q
	}
	t.enforce(new(rules).next(quotas))
	return t, nil
}

func load(files Files, name string) (map[string]protocol.Quota, error) {
	quotas := map[string]protocol.Quota{}
	content, err := files.ReadConfigFile(name)
	if err == nil {
		var invalid map[string]error
		quotas, invalid, err = decode(content)
		err = errors.Join(err, errors.Join(slices.Collect(maps.Values(invalid))...))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("load config/%s: %w; correct the file, or delete it and its .bak file and set the quotas again", name, err)
	}
	return quotas, nil
}

// Reload replaces the configuration.
func (t *Table) Reload(cfg Config) { t.delayMax.Store(int64(cfg.DelayMax)) }

// DelayMax is quotaDelayMaxMillis.
func (t *Table) DelayMax() time.Duration { return time.Duration(t.delayMax.Load()) }

func decode(content []byte) (quotas map[string]protocol.Quota, invalid map[string]error, err error) {
	var list protocol.QuotaList
	switch err := fastjson.Unmarshal(content, &list); {
	case err != nil:
		return nil, nil, err
	case list.Quotas == nil:
		return nil, nil, errors.New(`the field "quotas" is missing`)
	case len(list.Quotas) > quotasMax:
		return nil, nil, fmt.Errorf("%d quotas exceed the limit of %d", len(list.Quotas), quotasMax)
	}
	quotas, invalid = map[string]protocol.Quota{}, map[string]error{}
	for _, q := range list.Quotas {
		if err := q.Check(); err != nil {
			invalid[q.Resource] = err
		} else if !q.Unlimited() {
			quotas[q.Resource] = q
		}
	}
	return quotas, invalid, nil
}

// Cursor implements metasync.Table.
func (t *Table) Cursor() string { return t.rules.Load().digest() }

// Adopt replaces the table with the master's response to QUORATE_LIST_QUOTAS.
func (t *Table) Adopt(content []byte) (leftOut map[string]error, err error) {
	theirs, leftOut, err := decode(content)
	if err != nil {
		return nil, fmt.Errorf("the master's quotas: %w", err)
	}
	t.writing.Lock()
	defer t.writing.Unlock()
	return leftOut, t.replace(theirs)
}

// change edits the quota of one resource, and returns it as it was and as it becomes.
func (t *Table) change(resource string, dryRun bool, edit func(protocol.Quota) protocol.Quota) (old, changed protocol.Quota, err error) {
	t.writing.Lock()
	defer t.writing.Unlock()
	quotas := t.rules.Load().all()
	old = quotas[resource]
	old.Resource = resource
	changed = edit(old)
	if err := changed.Check(); err != nil {
		return old, changed, protocol.Errorf(protocol.InvalidParameter, "%v", err)
	}
	if quotas[resource] = changed; changed.Unlimited() {
		delete(quotas, resource)
	}
	if len(quotas) > quotasMax {
		return old, changed, protocol.Errorf(protocol.SystemError, "the limit of %d quotas is reached; delete some, or use a default such as Topic:*", quotasMax)
	}
	if dryRun {
		return old, changed, nil
	}
	return old, changed, t.replace(quotas)
}

// replace persists a table before it takes effect. The caller holds writing.
func (t *Table) replace(quotas map[string]protocol.Quota) error {
	old := t.rules.Load()
	if maps.Equal(old.all(), quotas) {
		return nil
	}
	next := old.next(quotas)
	for name, part := range fileParts {
		if err := t.persist(name, old.part(part), next.part(part)); err != nil {
			return fmt.Errorf("persist quotas: %w", err)
		}
	}
	t.enforce(next)
	close(old.replaced)
	t.delayed.release(func(d *delay) bool { return !next.has(d.limit) })
	return nil
}

// persist writes one file if its quotas have changed.
func (t *Table) persist(name string, old, next []protocol.Quota) error {
	if slices.Equal(old, next) && !t.unsure[name] {
		return nil
	}
	content, err := fastjson.MarshalIndent(protocol.QuotaList{Quotas: next})
	if err != nil {
		return err
	}
	t.unsure[name] = true
	return t.files.WriteConfigFile(name, content)
}

func (t *Table) enforce(next *rules) {
	t.bytes.TrackPrefixes(slices.Sorted(maps.Keys(next.storage.prefixes)))
	t.rules.Store(next)
	clear(t.unsure)
}

// part returns the sorted quotas of one file.
func (r *rules) part(of func(protocol.Quota) protocol.Quota) []protocol.Quota {
	quotas := r.sorted()
	for i := range quotas {
		quotas[i] = of(quotas[i])
	}
	return slices.DeleteFunc(quotas, protocol.Quota.Unlimited)
}

// List returns the quotas, their counters and what their topics use.
func (t *Table) List() protocol.QuotaList {
	r := t.rules.Load()
	list := protocol.QuotaList{Quotas: r.sorted(), Usage: map[string]protocol.QuotaUsage{}}
	for resource, q := range r.quotas {
		u := protocol.QuotaUsage{
			DelayedMillis: time.Duration(q.usage.delayedNanos.Load()).Milliseconds(), Delayed: q.usage.delayed.Load(), Refused: q.usage.refused.Load(),
		}
		if u != (protocol.QuotaUsage{}) {
			list.Usage[resource] = u
		}
	}
	t.measure(list.Quotas, list.Usage)
	return list
}

func (r *rules) all() map[string]protocol.Quota {
	quotas := make(map[string]protocol.Quota, len(r.quotas))
	for resource, q := range r.quotas {
		quotas[resource] = q.Quota
	}
	return quotas
}

func (r *rules) sorted() []protocol.Quota {
	quotas := make([]protocol.Quota, 0, len(r.quotas))
	for _, resource := range slices.Sorted(maps.Keys(r.quotas)) {
		quotas = append(quotas, r.quotas[resource].Quota)
	}
	return quotas
}

func (r *rules) has(l *limit) bool {
	q := r.quotas[l.resource]
	return q != nil && (slices.Contains(q.limits[sending][:], l) || slices.Contains(q.limits[receiving][:], l))
}

// next builds the following version. An unchanged limit keeps its buckets. A changed one starts with full buckets, because a
// debt from a high rate could block a low rate for hours.
func (r *rules) next(quotas map[string]protocol.Quota) *rules {
	next := &rules{quotas: map[string]*rule{}, replaced: make(chan struct{})}
	next.digest = changelog.NewDigest(func() any { return next.sorted() })
	for resource, q := range quotas {
		kindName, name, _ := strings.Cut(resource, ":")
		kind, changed := kindOf[kindName], &rule{Quota: q, usage: &usage{}}
		if old := r.quotas[resource]; old != nil {
			changed.limits, changed.usage = old.limits, old.usage
		}
		for d, rates := range [2][2]int64{{q.SendRate, q.SendBytes}, {q.ReceiveRate, q.ReceiveBytes}} {
			for unit, rate := range rates {
				if l := &changed.limits[d][unit]; rate == 0 {
					*l = nil
				} else if *l == nil || (*l).rate != rate {
					*l = newLimit(changed, direction(d), unit == 1, rate, name == protocol.QuotaDefault)
				}
				next.limits[d] = next.limits[d] || rate > 0
			}
		}
		next.quotas[resource] = changed
		next.storage.add(changed)
		if name == protocol.QuotaDefault {
			next.defaults[kind] = changed
			continue
		}
		if next.named[kind] == nil {
			next.named[kind] = map[string]*rule{}
		}
		next.named[kind][name] = changed
	}
	return next
}
