package lifetime

import (
	"context"
	"errors"
	"math/rand/v2"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/protocol"
)

// presence tracks whether named objects exist. A name is absent from it while the outcome of its last change is unknown.
type presence map[string]bool

// record notes a request that makes name exist or not, and reports whether it succeeded.
func (p presence) record(name string, exists bool, err error) bool {
	if was, known := p[name]; err == nil {
		p[name] = exists
	} else if !known || was != exists {
		delete(p, name)
	}
	return err == nil
}

// observe reports whether what an audit finds agrees with the record. It also settles an unknown outcome for good.
func (p presence) observe(name string, exists bool) bool {
	was, known := p[name]
	p[name] = exists
	return !known || was == exists
}

var _ = register(func(w *world) []action {
	names := []string{"alice", "bob"}
	users := presence{"alice": false, "bob": false}
	w.onAudit = append(w.onAudit, func() {
		for _, name := range names {
			_, err := w.admin.User(w.Context(), w.master(), name)
			if (err == nil || errors.Is(err, admin.ErrNotFound)) && !users.observe(name, err == nil) {
				w.violate("a confirmed change of a user stays in effect", "user %s: %s", name, result(err))
			}
		}
	})
	create := func(r *rand.Rand, name string) bool {
		return users.record(name, true, w.operate("create user "+name, func(ctx context.Context) error {
			return w.admin.CreateUser(ctx, w.someBroker(r), protocol.UserInfo{Username: name, Password: "a-long-password", UserType: "Normal"})
		}))
	}
	return []action{
		{name: "create a user", weight: 2, run: func(r *rand.Rand) bool { return create(r, pick(r, names...)) }},
		{name: "delete a user", weight: 1, run: func(r *rand.Rand) bool {
			name := pick(r, names...)
			existed := users[name] || r.IntN(4) > 0 && create(r, name)
			return users.record(name, false, w.operate("delete user "+name, func(ctx context.Context) error {
				return w.admin.DeleteUser(ctx, w.someBroker(r), name)
			})) && existed
		}},
	}
})
