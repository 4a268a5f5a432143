package overload

import "time"

// Backlog measures for how long a socket has had unread input, which bounds how long its reader can have kept a request waiting.
//
// A socket can be empty for a moment while the peer still has a queue, because TCP refills it only after a round trip. So a pause does not
// reset the measure, but takes several times its length off it. The zero value is ready. It belongs to the socket's reader.
type Backlog struct {
	since, emptied time.Time // emptied is zero while there is input
}

const (
	// pauseWeight makes the measure grow only while the reader is busy for more than three quarters of the time.
	pauseWeight = 4
	// backlogMax is the most that survives a pause.
	backlogMax = 2 * AssumedTimeout
)

// Read notes that there is input, and reports whether the socket was empty before.
func (b *Backlog) Read(now time.Time) (woke bool) {
	if !b.since.IsZero() && b.emptied.IsZero() {
		return false
	}
	left := min(b.emptied.Sub(b.since), backlogMax) - (pauseWeight-1)*min(now.Sub(b.emptied), backlogMax)
	b.since, b.emptied = now.Add(-max(left, 0)), time.Time{}
	return true
}

// Empty notes that the reader is about to wait for input.
func (b *Backlog) Empty() {
	if !b.since.IsZero() && b.emptied.IsZero() {
		b.emptied = time.Now()
	}
}

// Since returns the time from which the socket counts as not empty.
func (b *Backlog) Since() time.Time { return b.since }
