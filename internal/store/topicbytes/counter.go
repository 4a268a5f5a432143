// Package topicbytes counts the bytes that each topic has in the CommitLog. A record that waits for delivery belongs to its real topic.
//
// The log is divided into spans, each within one file and one hour. Dispatch counts the open span. A closed one is saved as a summary
// file, so memory holds only totals, and the summary is subtracted when the span expires or is deleted. Any part of the log that is
// in no span is read from its summary, or else scanned. That rule covers a start, an upgrade, a restore, a refill and a truncation.
//
// Run is the only goroutine, and does all the I/O. See docs/development/formats/quotas.md.
package topicbytes

import (
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
)

// spanTime bounds the store times in one span, and thus how much longer than fileReservedTime a record is Unexpired.
const spanTime = time.Hour

// age is the state of a span.
type age int

const (
	recent   age = iota
	expiring     // within spanTime
	expired      // but not deleted yet
	ages
)

// Usage is the bytes of some topics.
type Usage struct{ bytes [ages]int64 }

// Stored is all that the CommitLog holds, including hidden messages.
func (u Usage) Stored() int64 { return u.Unexpired() + u.bytes[expired] }

// Unexpired leaves out what is older than fileReservedTime. A quiet broker keeps that, because it never deletes its open file.
func (u Usage) Unexpired() int64 { return u.bytes[recent] + u.bytes[expiring] }

// Expiring is the part of Unexpired that expires within an hour.
func (u Usage) Expiring() int64 { return u.bytes[expiring] }

// account is the usage of one topic.
type account struct {
	Usage

	topic  string
	shares []*Usage // of the prefixes that cover the topic
	open   int64    // bytes in the open span
}

// span is a counted part of the log.
type span struct {
	summary

	age age
}

// book is all that has been counted since the start, or since a truncation.
type book struct {
	accounts map[string]*account // only topics with bytes
	prefixes map[string]*Usage
	closed   []*span // in the order of the log, perhaps with gaps
	open     summary // without Bytes, which are in the accounts of inOpen
	inOpen   []*account
	openedAt int64 // the store time of the open span's first record
	complete bool  // closed had no gap at the last check
}

// Counter is safe for concurrent use.
type Counter struct {
	deps Deps

	mu       sync.Mutex // guards book and its content
	book     *book
	prefixes []string
}

// New returns a Counter whose first Add is for the record at dispatched.
func New(deps Deps, dispatched int64) *Counter {
	c := &Counter{deps: deps}
	c.restart(dispatched)
	return c
}

// restart forgets all counts. The caller holds mu.
func (c *Counter) restart(at int64) {
	c.book = &book{accounts: map[string]*account{}, open: summary{Begin: at, End: at}, complete: at <= c.deps.Log.Begin()}
	c.book.track(c.prefixes)
}

// Truncate precedes a truncation of the log.
func (c *Counter) Truncate(at int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at < c.book.open.End {
		c.restart(at)
	}
}

// Add counts a dispatched record, unless it has been counted.
func (c *Counter) Add(r *message.Record) {
	topic := ownerOf(r)
	c.mu.Lock()
	defer c.mu.Unlock()
	b := c.book
	if r.PhysicalOffset < b.open.End {
		return
	}
	if fileSize := c.deps.Log.FileSize(); r.PhysicalOffset > b.open.End || r.PhysicalOffset%fileSize == 0 {
		if len(b.inOpen) > 0 && r.PhysicalOffset == fileEnd(b.open.Begin, fileSize) { // only a filler lies in between
			b.open.End = r.PhysicalOffset
		}
		b.closeSpan(r.PhysicalOffset)
	}
	if b.openTooLong(r.StoreTimestamp) {
		b.closeSpan(r.PhysicalOffset)
	}
	if len(b.inOpen) == 0 {
		b.openedAt = r.StoreTimestamp
	}
	a := b.accounts[string(topic)]
	if a == nil {
		a = b.account(string(topic))
	}
	if a.open == 0 {
		b.inOpen = append(b.inOpen, a)
	}
	a.open += int64(r.Size)
	a.add(recent, int64(r.Size))
	b.open.include(r)
}

func ownerOf(r *message.Record) []byte {
	if names.Is(r.Topic, names.Holding) {
		if topic, _ := r.Properties.Lookup(message.RealTopic); len(topic) > 0 {
			return topic
		}
	}
	return r.Topic
}

func fileEnd(offset, fileSize int64) int64 { return offset - offset%fileSize + fileSize }

func (b *book) openTooLong(nowMillis int64) bool {
	return len(b.inOpen) > 0 && nowMillis-b.openedAt >= spanTime.Milliseconds()
}

// closeSpan ends the open span, and opens one at next.
func (b *book) closeSpan(next int64) {
	s := &span{summary: b.open}
	s.Bytes = make(map[string]int64, len(b.inOpen))
	for _, a := range b.inOpen {
		s.Bytes[a.topic], a.open = a.open, 0
	}
	if s.End > s.Begin {
		b.closed = append(b.closed, s)
	}
	b.open, b.inOpen = summary{Begin: next, End: next}, nil
}

func (b *book) account(topic string) *account {
	a := b.accounts[topic]
	if a == nil {
		a = &account{topic: topic, shares: b.sharesOf(topic)}
		b.accounts[topic] = a
	}
	return a
}

func (a *account) add(to age, bytes int64) {
	a.bytes[to] += bytes
	for _, share := range a.shares {
		share.bytes[to] += bytes
	}
}

// add adds a span's bytes to the totals of an age if sign is 1, and subtracts them if it is -1.
func (b *book) add(bytes map[string]int64, to age, sign int64) {
	for topic, n := range bytes {
		a := b.account(topic)
		if a.add(to, sign*n); a.Usage == (Usage{}) {
			delete(b.accounts, topic)
		}
	}
}

// TrackPrefixes replaces the prefixes that OfPrefix knows.
func (c *Counter) TrackPrefixes(prefixes []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Equal(prefixes, c.prefixes) {
		c.prefixes = prefixes
		c.book.track(prefixes)
	}
}

func (b *book) track(prefixes []string) {
	b.prefixes = map[string]*Usage{}
	for _, prefix := range prefixes {
		b.prefixes[prefix] = &Usage{}
	}
	for topic, a := range b.accounts {
		a.shares = b.sharesOf(topic)
		for _, share := range a.shares {
			for i, n := range a.bytes {
				share.bytes[i] += n
			}
		}
	}
}

func (b *book) sharesOf(topic string) (shares []*Usage) {
	name := names.Owner(topic)
	for i := 1; i <= len(name) && len(b.prefixes) > 0; i++ {
		if share := b.prefixes[name[:i]]; share != nil {
			shares = append(shares, share)
		}
	}
	return shares
}

// Of returns the usage of one topic.
func (c *Counter) Of(topic string) Usage {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a := c.book.accounts[topic]; a != nil {
		return a.Usage
	}
	return Usage{}
}

// OfPrefix returns the usage of the topics with a tracked prefix, and of the retry and dead-letter topics of consumer groups with it.
func (c *Counter) OfPrefix(prefix string) Usage {
	c.mu.Lock()
	defer c.mu.Unlock()
	if share := c.book.prefixes[prefix]; share != nil {
		return *share
	}
	return Usage{}
}

// All returns the usage of each topic that has records, even if it was deleted.
func (c *Counter) All() map[string]Usage {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make(map[string]Usage, len(c.book.accounts))
	for topic, a := range c.book.accounts {
		all[topic] = a.Usage
	}
	return all
}

// Complete is false while a part of the log has yet to be counted.
func (c *Counter) Complete() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.book.complete
}
