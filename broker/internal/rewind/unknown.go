package rewind

// A restart or failover can lose a consumer's first commit and its heartbeats, so a new master may not know every reader of a topic.
// If it deletes the topic, an entry without a group stands for all readers that have no entry. They inherit its state when they appear.
// That entry lasts only for ContactPeriod, because it also affects new consumers.

// ExpectUnknown records that this master continues a log whose readers it may not know yet.
func (r *Roster) ExpectUnknown() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.completeAt = r.now().Add(ContactPeriod)
}

// enterUnknown reports whether the topic may have unknown readers. It needs mu.
func (r *Roster) enterUnknown(topic string) bool {
	if !r.now().Before(r.completeAt) {
		return false
	}
	r.enter(Reader{Topic: topic}).Seen = r.now().UnixMilli()
	r.changed()
	return true
}

// unknown returns the entry for the unknown readers of a deleted topic, or nil. It needs mu.
func (r *Roster) unknown(topic string) *Entry {
	if e := r.entries[Reader{Topic: topic}]; e != nil && e.Deleted && e.expires() >= r.now().UnixMilli() {
		return e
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
