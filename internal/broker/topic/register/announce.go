package register

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/protocol"
)

// changesOnly is the protocol.ExtRegisterPart of a registration that has only changed topics, or none.
const changesOnly = "0/0"

// refresh brings one NameServer up to date and returns the change of the topic table that it has now.
func (r *Registrar) refresh(ctx context.Context, t *target) (change int64, err error) {
	known := t.known.Load()
	if change, err = r.announce(ctx, t); err == nil && change != known {
		err = r.withdrawDeleted(ctx, t, known)
	}
	return change, err
}

// announce is refresh for the topics that exist.
func (r *Registrar) announce(ctx context.Context, t *target) (change int64, err error) {
	if t.stale.Swap(false) {
		t.outdated = true
	}
	if t.outdated || !t.registered.Load() {
		return r.full(ctx, t, true)
	}
	// A NameServer that restarted must not mistake a partial registration for the whole table.
	state, err := r.query(ctx, t, t.version)
	if err != nil {
		return 0, err
	}
	t.keepsAbsent = state.keepsAbsent
	due := r.cfg.Force && time.Since(t.fullAt) >= min(max(r.cfg.Period, periodMin), periodMax)
	if state.lost || due && !state.complete {
		return r.full(ctx, t, state.lost)
	}
	if due { // the response still names the master and the ordered topics
		if err := r.register(ctx, t, t.version, noTopics, changesOnly); err != nil {
			return 0, err
		}
		t.fullAt = time.Now()
	}
	s, partial := r.changedSince(t.known.Load(), state.keepsAbsent)
	master := r.rank.Load().id == 0
	switch {
	case s.Change == t.known.Load() || partial && len(s.Topics) == 0:
		return s.Change, nil
	case !partial, r.cfg.SingleTopic && !master && r.self.Acting: // request 217 would make an acting master writable
		return r.full(ctx, t, false)
	case r.cfg.SingleTopic && master && len(summaries(s.Topics)) == 0: // request 217 carries no mapping
		return s.Change, r.registerTopics(ctx, t, s.Topics)
	}
	parts, err := r.split(permitted(s.Topics, r.permission()))
	if err != nil {
		return 0, err
	}
	for _, p := range parts {
		if err := r.register(ctx, t, t.unlike(s.Version), p, changesOnly); err != nil {
			return 0, err
		}
	}
	return s.Change, nil
}

// changedSince returns the topics to register after a change. partial is false if only a full registration will do, as
// after a deletion, unless the NameServer keeps the topics that are absent from a registration.
func (r *Registrar) changedSince(change int64, keepsAbsent bool) (s *topic.Snapshot, partial bool) {
	s = r.topics.ChangedSince(change)
	for name := range s.Deleted {
		if s.Topics[name] == nil && !keepsAbsent {
			return s, false
		}
	}
	return s, true
}

// full registers every topic. lost says that the NameServer may have dropped this broker.
func (r *Registrar) full(ctx context.Context, t *target, lost bool) (change int64, err error) {
	moves := r.location.Load().moves
	s, parts, err := r.wholeTable()
	if err != nil {
		return 0, err
	}
	// Repeating the last version preserves an operator's wipeWritePerm.
	overwrite := !t.ever.Load() || t.outdated || s.Change != t.known.Load() || lost && len(parts) > 1
	for i, p := range parts {
		version, label := t.version, ""
		if overwrite {
			version = t.unlike(s.Version)
		}
		if len(parts) > 1 {
			label = fmt.Sprintf("%d/%d", i+1, len(parts))
		}
		if err := r.register(ctx, t, version, p, label); err != nil {
			return 0, err
		}
	}
	t.fullAt, t.outdated = time.Now(), false
	t.moves.Advance(moves)
	r.whole.Raise()
	return s.Change, nil
}

// unlike returns v, adjusted to differ from the last version sent: only then does a NameServer update topics that it knows.
func (t *target) unlike(v protocol.DataVersion) protocol.DataVersion {
	if t.sent && v.Counter == t.version.Counter {
		v.Timestamp = max(v.Timestamp, t.version.Timestamp+1)
	}
	return v
}

// registerTopics sends REGISTER_TOPIC_IN_NAMESRV for each topic. The NameServer's data version does not change.
func (r *Registrar) registerTopics(ctx context.Context, t *target, topics map[string]*topic.Config) error {
	for name, c := range permitted(topics, r.permission()) {
		if topic.CheckExisting(name) != nil {
			continue // the NameServer would refuse it, and reports it at the next full registration
		}
		body, err := fastjson.Marshal(protocol.TopicRouteData{BrokerDatas: []protocol.BrokerData{}, QueueDatas: []protocol.QueueData{{
			BrokerName: r.self.Broker, ReadQueueNums: c.ReadQueues, WriteQueueNums: c.WriteQueues, Perm: c.Perm, TopicSysFlag: c.SysFlag,
		}}})
		if err == nil {
			_, err = r.invokeTimed(ctx, t, protocol.NewRequest(&protocol.RegisterTopicRequest{Topic: name}, body))
		}
		if err != nil {
			return fmt.Errorf("register topic %s: %w", name, err)
		}
	}
	return nil
}
