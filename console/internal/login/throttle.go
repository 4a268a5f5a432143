package login

import (
	"errors"
	"sync"
	"time"
)

// Limits of failed logins. The one per user is higher, so that a single address cannot lock a user out.
const (
	throttleWindow        = time.Minute
	failuresPerAddressMax = 10
	failuresPerUserMax    = 30
	throttledKeysMax      = 20_000
)

// ErrThrottled means that too many logins have failed recently.
var ErrThrottled = errors.New("too many failed logins; retry in a minute")

// Throttle limits password guessing. The zero value is ready for use.
type Throttle struct {
	mu        sync.Mutex
	since     time.Time
	addresses map[string]int
	users     map[string]int
}

// Attempt counts a login as failed until succeeded is called, so that concurrent attempts cannot exceed the limits.
func (t *Throttle) Attempt(address, user string) (succeeded func(), _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.since) >= throttleWindow {
		t.since, t.addresses, t.users = time.Now(), map[string]int{}, map[string]int{}
	}
	addresses, users := t.addresses, t.users
	if addresses[address] >= failuresPerAddressMax || users[user] >= failuresPerUserMax || len(addresses)+len(users) >= throttledKeysMax {
		return nil, ErrThrottled
	}
	addresses[address]++
	users[user]++
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		addresses[address]--
		users[user]--
	}, nil
}
