package authority

// crash tracks a start after an unclean stop. The disk may then be a snapshot that lacks records which this broker has acknowledged,
// until it has caught up with a master (ADR 0039). It is guarded by Keeper.mu.
type crash struct {
	pending bool
	target  int64 // where a master's log ended once this broker was connected to it; 0 before
}

// crashed reports whether the log is still unproven since a crash. mu is held.
func (k *Keeper) crashed(flushed int64) bool {
	c := &k.crash
	switch {
	case !c.pending:
	case k.masterships > 0: // an election has accepted this log
		c.pending = false
	case k.follower != nil && k.follower.Status().Connected:
		// The target stays while the master writes on, or a replica under load would never reach it.
		if end := k.follower.MasterEnd(); c.target == 0 || end < c.target {
			c.target = end
		}
		c.pending = flushed < c.target
	}
	return c.pending
}
