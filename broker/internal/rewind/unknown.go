package rewind

import "github.com/quorate/quorate/internal/names"

// A restart or failover can lose a consumer's first commit and its heartbeats, so a new master may not know every reader of a topic.
// If it deletes the topic, an entry without a group stands for all readers that have no entry. They inherit its state when they appear.
// That entry lasts only for ContactPeriod, because it also affects new consumers.

// ExpectUnknown records that this master continues a log whose readers it may not know yet.
func (r *Roster) ExpectUnknown() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.completeAt = r.now().Add(ContactPeriod)
}

// EnterUnknown adds the entry for a topic's unknown readers, if it may have any.
func (r *Roster) EnterUnknown(topic string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.now().Before(r.completeAt) {
		r.enter(Reader{Topic: topic}).Seen = r.now().UnixMilli()
		r.changed()
	}
}

// unknown returns the entry for the unknown readers of a deleted topic or of its deleted parent, or nil. It needs mu.
func (r *Roster) unknown(topic string) *Entry {
	if e := r.entries[Reader{Topic: topic}]; e != nil && e.Deleted && e.expires() >= r.now().UnixMilli() {
		return e
	}
	if parent, _, lite := names.SplitLiteQueue(topic); lite {
		return r.unknown(parent)
	}
	return nil
}

// find returns the entry that applies to a reader, or nil. It needs mu.
func (r *Roster) find(reader Reader) *Entry {
	if e := r.entries[reader]; e != nil {
		return e
	}
	return r.unknown(reader.Topic)
}
