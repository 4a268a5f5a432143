package tier

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// namesMax bounds a list of topics in the status and the log.
const namesMax = 10

// Routes lists the requests between brokers.
func (t *Tier) Routes() []remoting.Route {
	return []remoting.Route{remoting.Handle(remoting.Admin, t.snapshot)}
}

// Status does no I/O.
func (t *Tier) Status() protocol.TierStatus {
	live, log, c := t.live.Load(), t.deps.Store, t.catalog.Load()
	s := protocol.TierStatus{
		URL: t.cfg.Bucket.URL, ReadOnly: t.cfg.ReadOnly, Master: !t.deps.Broker.Replica(), ReservedHours: live.ReservedHours,
		BackupIntervalMillis: live.BackupInterval.Milliseconds(), CacheUseBytes: t.Archive.CacheUse(), FailedCalls: t.bucket.failed.Load(),
		Writes: t.bucket.writes.Load(), WrittenBytes: t.bucket.written.Load(), Reads: t.bucket.reads.Load(), ReadBytes: t.bucket.read.Load(),
	}
	if !t.cfg.On() {
		if s.IgnoredRetentions = t.ignoredRetentions(); len(c.Files) > 0 && !t.ignored {
			s.Error = errNoURL.Error()
		}
		return s
	}
	s.UnarchivedBytes = max(log.Dispatched().Load()/log.FileSize()*log.FileSize()-max(c.Archived, log.Begin()), 0)
	for i := range c.Files {
		objects, bytes := c.Files[i].Size()
		s.Objects, s.Bytes = s.Objects+objects, s.Bytes+bytes
	}
	var failures []string
	t.mu.Lock()
	m := t.term
	t.mu.Unlock()
	if m != nil && m.leading.Load() {
		failures = m.describe(&s)
	}
	if err := t.Archive.Failure(); err != nil {
		failures = append(failures, err.Error())
	}
	s.Error = strings.Join(failures, "; ")
	return s
}

// describe adds what only the master knows, and returns the distinct errors of its jobs.
func (m *term) describe(s *protocol.TierStatus) (failures []string) {
	s.Objects, s.Bytes = s.Objects+m.pieces.Load(), s.Bytes+m.spanBytes.Load()
	if s.BackupIntervalMillis > 0 {
		s.BackupTime = m.backupTime.Load()
		s.BackupAgeMillis = max(m.deps.Now().UnixMilli()-cmp.Or(s.BackupTime, m.began.UnixMilli()), 0)
	}
	if invalid := m.invalid.Load(); invalid != nil && len(*invalid) > 0 {
		failures = append(failures, fmt.Sprintf("backup: it has a corrupt record at CommitLog offset %d; %s", (*invalid)[0].Offset, repairAdvice))
	}
	var seen []string
	for job := range m.failures {
		err := m.failures[job].Load()
		if err != nil && !slices.ContainsFunc(seen, func(cause string) bool { return strings.HasSuffix((*err).Error(), cause) }) {
			seen, failures = append(seen, (*err).Error()), append(failures, jobNames[job]+": "+(*err).Error())
		}
	}
	return failures
}

// ignoredRetentions returns some of the topics that have a retention although there is no bucket.
func (t *Tier) ignoredRetentions() (names []string) {
	if t.cfg.On() {
		return nil
	}
	for _, c := range t.deps.Topics.All() {
		if configured(c) > 0 {
			names = append(names, c.Name)
		}
	}
	slices.Sort(names)
	return names[:min(len(names), namesMax)]
}

func (t *Tier) warnOfIgnoredRetentions(names []string) {
	if len(names) > 0 {
		t.deps.Logger.Warn("reserve.time has no effect without tieredStoreUrl; messages expire after fileReservedTime", "topics", names[:min(len(names), namesMax)])
	}
}
