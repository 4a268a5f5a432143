package api

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/console/views"
)

const auditEntriesMax = 1000

// AuditEntry is a login or a change that was attempted through this console.
type AuditEntry struct {
	At      int64  `json:"at"`
	User    string `json:"user"`
	Address string `json:"address"`
	Action  string `json:"action"`
	Target  string `json:"target"`
	Old     string `json:"old" doc:"The settings that the action changed, with their former values"`
	New     string `json:"new"`
	Error   string `json:"error" doc:"Empty on success"`

	context string
}

// auditLog holds the newest entries. The process's log has all of them.
type auditLog struct {
	mu      sync.Mutex
	entries []AuditEntry
}

func (s *server) record(v visitor, e AuditEntry, err error) {
	e.At, e.Address, e.context, e.Target = time.Now().UnixMilli(), v.address(), v.realm.Name, fmt.Sprintf("%.1000s", e.Target)
	if err != nil {
		e.Error = fmt.Sprintf("%.1000s", err)
	}
	s.logger.Info("console action", "context", e.context, "user", e.User, "address", e.Address, "action", e.Action, "target", e.Target, "old", e.Old, "new", e.New,
		"error", e.Error)
	s.audit.mu.Lock()
	defer s.audit.mu.Unlock()
	s.audit.entries = append(s.audit.entries[max(len(s.audit.entries)+1-auditEntriesMax, 0):], e)
}

func (l *auditLog) list(ctx context.Context, in *views.Paging) (*response[views.Page[AuditEntry]], error) {
	v := visitorOf(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	var visible []AuditEntry
	for _, e := range slices.Backward(l.entries) {
		if e.context == v.realm.Name && (v.session.Privileged || e.User == v.session.User) {
			visible = append(visible, e)
		}
	}
	page := views.Paginate(visible, *in, views.Partial{}, func(e AuditEntry) string { return e.User + " " + e.Action + " " + e.Target })
	return &response[views.Page[AuditEntry]]{page}, nil
}
