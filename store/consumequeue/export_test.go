package consumequeue

// SyncFiles is the second half of Sync, which a later WriteBack may overlap.
func (t *Table) SyncFiles() error { return t.files.sync() }
