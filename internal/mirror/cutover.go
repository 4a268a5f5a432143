package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/protocol"
)

const (
	// routeRefresh is how long producers may send to a broker that has left their route: the clients' 30 s, and a margin.
	routeRefresh = 45 * time.Second
	// commitPeriod is how long consumer offsets must stand still: Java consumers commit every 5 s.
	commitPeriod = 6 * time.Second
	// commitWait bounds the wait for that.
	commitWait = 30 * time.Second
	// problemRounds is how many rounds in a row may have a problem before a cut-over gives up.
	problemRounds = 30
	// readOnly is the brokerPermission that takes a broker out of the producers' routes.
	readOnly = "4"
)

// CutoverOptions control a planned move.
type CutoverOptions struct {
	QuietFor time.Duration // without a send, before the promotion
	Linger   time.Duration // of forwarding late messages, after it
	// Confirm receives the warnings before anything changes, and may refuse.
	Confirm func(warnings []string) error
	// Step announces each step.
	Step func(text string)
}

// Moved is the outcome of a cut-over for one replica group.
type Moved struct {
	GroupStatus
	Forwarded int64 // late messages
}

// move is the cut-over of one replica group.
type move struct {
	*copier

	status    protocol.MirrorStatus
	quorate   bool // the source can refuse sends
	warnings  []string
	forwarded int64
}

type moves []*move

func (all moves) each(ctx context.Context, step func(*move, context.Context) error) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, m := range all {
		g.Go(func() error { return step(m, ctx) })
	}
	return g.Wait()
}

// retried makes a step outlast an election.
func retried(step func(*move, context.Context) error) func(*move, context.Context) error {
	return func(m *move, ctx context.Context) error {
		return m.persist(ctx, electionWait, func() error { return step(m, ctx) })
	}
}

// plan returns all moves, and those whose target is not promoted.
func plan(ctx context.Context, cfg Config) (all, open moves, err error) {
	copiers, err := cfg.copiers(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, c := range copiers {
		all = append(all, &move{copier: c})
	}
	if err := all.each(ctx, retried((*move).inspect)); err != nil {
		return nil, nil, err
	}
	return all, slices.DeleteFunc(slices.Clone(all), func(m *move) bool { return !following(m.status) }), nil
}

// Cutover moves the clients' messages from the source to the target. If it fails before the first promotion, it undoes its changes.
// Repeating it finishes an interrupted cut-over.
func Cutover(ctx context.Context, cfg Config, o CutoverOptions) ([]Moved, error) {
	all, open, err := plan(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if len(open) > 0 {
		if err := open.prepare(ctx, o, len(open) == len(all)); err != nil {
			return nil, err
		}
	}
	o.Step("promoting the target")
	err = all.each(ctx, func(m *move, ctx context.Context) (err error) {
		if m.status, err = m.to.promote(ctx, 0); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
		return nil
	})
	if err == nil {
		o.Step(fmt.Sprintf("the target accepts sends; give the clients its NameServers now. Forwarding late messages for %s", o.Linger))
		err = all.each(ctx, func(m *move, ctx context.Context) error { return m.linger(ctx, o.Linger) })
	}
	if err != nil {
		return nil, fmt.Errorf("the cut-over is not finished; keep the source running and repeat the command: %w", err)
	}
	var moved []Moved
	for _, m := range all {
		moved = append(moved, Moved{GroupStatus{m.name, m.status}, m.forwarded})
	}
	return moved, nil
}

// prepare stops the source's clients and copies the rest.
func (all moves) prepare(ctx context.Context, o CutoverOptions, undoable bool) error {
	o.Step("checking, and copying the backlog")
	if err := all.each(ctx, retried((*move).examine)); err != nil {
		return err
	}
	if err := all.each(ctx, (*move).synchronize); err != nil {
		return err
	}
	var warnings []string
	for _, m := range all {
		warnings = append(warnings, m.warnings...)
	}
	slices.Sort(warnings)
	if err := o.Confirm(slices.Compact(warnings)); err != nil {
		return err
	}
	steps := []struct {
		text string
		run  func(*move, context.Context) error
	}{
		{"removing the source from the producers' routes", retried((*move).closeSource)},
		{fmt.Sprintf("waiting until no producer has sent for %s", o.QuietFor), func(m *move, ctx context.Context) error { return m.awaitQuiet(ctx, o.QuietFor) }},
		{"disabling the source's consumer groups", retried(func(m *move, ctx context.Context) error { return m.enableGroups(ctx, false) })},
		{"waiting for the consumers' last offsets", retried((*move).awaitCommits)},
		{"copying the last messages and offsets", (*move).synchronize},
	}
	for _, step := range steps {
		o.Step(step.text)
		err := all.each(ctx, step.run)
		if err == nil {
			continue
		}
		if !undoable {
			return fmt.Errorf("the cut-over is not finished, and other replica groups are promoted already; repeat the command: %w", err)
		}
		o.Step("undoing the cut-over")
		if failed := all.undo(context.WithoutCancel(ctx)); failed != nil {
			return errors.Join(err, fmt.Errorf("the source is not restored; repeat the command with --undo: %w", failed))
		}
		return fmt.Errorf("the cut-over is undone, and the source serves its clients again; the cause was: %w", err)
	}
	return nil
}

// Undo restores the source after an interrupted cut-over. It returns the replica groups that had one.
func Undo(ctx context.Context, cfg Config) (restored []string, err error) {
	all, open, err := plan(ctx, cfg)
	if err != nil {
		return nil, err
	}
	for _, m := range all {
		if !slices.Contains(open, m) {
			return nil, fmt.Errorf("%s is promoted, so its cut-over cannot be undone; repeat the command without --undo", m.name)
		}
		if m.status.Cutover != nil {
			restored = append(restored, m.name)
		}
	}
	return restored, all.undo(ctx)
}

// undo restores as many replica groups as it can.
func (all moves) undo(ctx context.Context) (err error) {
	for _, m := range all {
		err = errors.Join(err, retried((*move).reopenSource)(m, ctx))
	}
	return err
}

func (m *move) inspect(ctx context.Context) (err error) {
	if m.status, err = m.to.status(ctx, false); err != nil {
		return err
	}
	if m.status.State == protocol.MirrorNone {
		return refusef("the target is not a mirror; start quorate mirror run first")
	}
	if err := m.recognizeClosed(ctx); err != nil {
		return err
	}
	_, err = m.from.status(ctx, false)
	if m.quorate = err == nil; admin.Is(err, protocol.RequestCodeNotSupported) {
		return nil
	}
	return err
}

// examine refuses what cannot be moved, and collects what the operator should know.
func (m *move) examine(ctx context.Context) error {
	if err := m.check(ctx); err != nil {
		return err
	}
	m.warnings = []string{"users, quotas, message traces, parked messages and transactions that have used up their checks do not move, " +
		"and offset message ids change; copy users with quorate acl import"}
	if !m.quorate {
		m.warnings = append(m.warnings, "the source cannot refuse sends: a producer that ignores its route may have its late sends reordered, and lost after --linger")
	}
	popping, err := m.from.admin.PopGroups(ctx, m.from.master())
	if err != nil && !absent(err) {
		return err
	}
	if len(popping) > 0 {
		m.warnings = append(m.warnings, fmt.Sprintf("unacknowledged POP messages, as of group %s, move only if their invisible time ends within --linger",
			strings.Join(slices.Sorted(maps.Keys(popping)), ", ")))
	}
	groups, err := m.from.admin.UserGroupTable(ctx, m.from.master())
	if err != nil {
		return err
	}
	for _, name := range cmp.Or(m.status.Cutover, &protocol.MirrorCutover{DisabledGroups: disabled(groups)}).DisabledGroups {
		m.warnings = append(m.warnings, "consumer group "+name+" is disabled at the source, and stays disabled at the target")
	}
	if m.status.Skipped > 0 {
		m.warnings = append(m.warnings, fmt.Sprintf("%d messages expired at %s before they were copied", m.status.Skipped, m.name))
	}
	return nil
}

// synchronize copies until two rounds that began after the call are complete. The second reports the progress that the first has read.
func (m *move) synchronize(ctx context.Context) error {
	ctx, stop := m.queues.start(ctx)
	defer stop()
	m.open, m.earlier = nil, nil
	m.queues.forget(func(queueKey) bool { return true })
	for complete, failed, last := 0, 0, m.completed; ; last = m.completed {
		err := m.step(ctx)
		if err == nil && len(m.problems) > 0 {
			err = errors.New(strings.Join(m.problems, "; "))
		}
		if err == nil && m.completed > last {
			if complete++; complete >= 2 {
				if m.status, err = m.to.status(ctx, false); err == nil && m.status.Term == m.term && m.status.RoundTime >= m.completed {
					return nil
				}
			}
		}
		if failed++; err == nil {
			failed = 0
		}
		if ctx.Err() != nil || errors.Is(err, errPromoted) || failed >= problemRounds || m.diverged() {
			return fmt.Errorf("%s: %w", m.name, cmp.Or(context.Cause(ctx), err))
		}
	}
}

func (m *move) diverged() bool {
	return slices.ContainsFunc(m.problems, func(p string) bool { return strings.Contains(p, divergedText) })
}

func disabled(groups protocol.SubscriptionGroupWrapper) (names []string) {
	for name, g := range groups.SubscriptionGroupTable {
		if !g.ConsumeEnable {
			names = append(names, name)
		}
	}
	return names
}

// closeSource first records the source's configuration at the target, where a later command finds it.
func (m *move) closeSource(ctx context.Context) error {
	config, err := m.from.config(ctx)
	if err != nil {
		return err
	}
	groups, err := m.from.admin.UserGroupTable(ctx, m.from.master())
	if err != nil {
		return err
	}
	before := &protocol.MirrorCutover{Permission: cmp.Or(config["brokerPermission"], "6"), DisabledGroups: disabled(groups)}
	if m.status, err = m.to.change(ctx, protocol.ChangeMirrorRequest{Action: protocol.MirrorBeginCutover}, before); err != nil {
		return err
	}
	return m.setSource(ctx, readOnly, protocol.MirrorCloseSource)
}

func (m *move) reopenSource(ctx context.Context) (err error) {
	if m.status, err = m.to.status(ctx, false); err != nil || m.status.Cutover == nil {
		return err
	}
	if !following(m.status) {
		return refusef("the target is promoted; repeat the cut-over")
	}
	if err := errors.Join(m.enableGroups(ctx, true), m.setSource(ctx, m.status.Cutover.Permission, protocol.MirrorOpenSource)); err != nil {
		return err
	}
	_, err = m.to.change(ctx, protocol.ChangeMirrorRequest{Action: protocol.MirrorEndCutover}, nil)
	return err
}

// setSource changes the replicas too, because one may become master.
func (m *move) setSource(ctx context.Context, permission, action string) error {
	if m.quorate {
		if _, err := m.from.change(ctx, protocol.ChangeMirrorRequest{Action: action}, nil); err != nil {
			return err
		}
	}
	for _, addr := range m.from.data.Load().BrokerAddrs {
		if _, err := m.from.admin.SetBrokerConfig(ctx, addr, "brokerPermission", permission); err != nil {
			return err
		}
	}
	return nil
}

// enableGroups leaves the groups alone that were disabled before the cut-over.
func (m *move) enableGroups(ctx context.Context, enable bool) error {
	groups, err := m.from.admin.UserGroupTable(ctx, m.from.master())
	for name, g := range groups.SubscriptionGroupTable {
		if err == nil && g.ConsumeEnable != enable && !slices.Contains(m.status.Cutover.DisabledGroups, name) {
			g.ConsumeEnable, g.Attributes = enable, map[string]string{} // the request lists changes of attributes
			err = m.from.admin.PutGroup(ctx, m.from.master(), g)
		}
	}
	return err
}

// awaitCommits gives consumers time to finish the messages that they have pulled. What they commit later is delivered again.
func (m *move) awaitCommits(ctx context.Context) error {
	var last map[offsetKey]int64
	for began, still := time.Now(), time.Now(); time.Since(still) < commitPeriod && time.Since(began) < commitWait; {
		offsets, err := m.from.offsets(ctx, catalog{})
		if err != nil {
			return err
		}
		if maps.DeleteFunc(offsets, func(key offsetKey, _ int64) bool { return admin.IsSystemGroup(key.group) }); len(offsets) == 0 {
			return nil
		}
		if !maps.Equal(offsets, last) {
			last, still = offsets, time.Now()
		}
		if !lifecycle.Sleep(ctx, roundPeriod) {
			return context.Cause(ctx)
		}
	}
	return nil
}
