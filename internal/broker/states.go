package broker

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/broker/deferred/delay"
	"github.com/quorate/quorate/internal/broker/heal/metasync"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/store"
	"github.com/quorate/quorate/internal/store/consumequeue"
)

// The entries of derivedStates, in its order. Close also asks for them after New has failed halfway.

func (b *Broker) topicState() derived {
	return derived{
		name: "topics", files: []backedUpFile{{"topics.json", b.topics.Encoded, func() any { return b.topics.Snapshot() }}},
		table: &metasync.Source{Request: &protocol.GetAllTopicConfigRequest{}, Paged: true, Table: b.topicCopy()},
	}
}

func (b *Broker) groupState() derived {
	return derived{
		name: "groups", files: []backedUpFile{{"subscriptionGroup.json", b.groups.Encoded, func() any { return b.groups.Snapshot() }}},
		table: &metasync.Source{Request: &protocol.GetAllSubscriptionGroupRequest{}, Paged: true, Table: b.groupCopy()},
	}
}

func (b *Broker) scalingState() derived {
	return derived{
		name: "scaling", files: []backedUpFile{{name: "scaling.json"}}, lead: b.scaling.Lead, runtime: b.scaling.Runtime,
		table: &metasync.Source{Request: &protocol.GetScalingRequest{}, Optional: true, Table: scalingCopy{b}},
	}
}

// modeState is optional, because RocketMQ 4 and older Quorate releases have no request modes.
func (b *Broker) modeState() derived {
	return derived{
		name: "request modes", files: []backedUpFile{{name: "messageRequestMode.json"}},
		table: &metasync.Source{Request: &protocol.GetAllMessageRequestModeRequest{}, Paged: true, WithOffsets: true, Optional: true, Table: b.modes},
	}
}

// quotaState has no run: Broker.Run starts that goroutine later, so that it stops while the ports are open.
func (b *Broker) quotaState() derived {
	return derived{
		name: "quotas", files: []backedUpFile{{name: "quotas.json"}, {name: "storageQuotas.json"}}, runtime: b.quotaRuntime,
		table: &metasync.Source{Request: &protocol.ListQuotasRequest{}, Paged: true, Optional: true, Table: b.quotas},
	}
}

func (b *Broker) timerState() derived {
	d := derived{name: "timers"}
	if t := b.timers; t != nil {
		d.runReplicated, d.lead, d.act, d.runtime = t.Run, t.Lead, t.Act, t.Runtime
		d.truncate, d.needed, d.reserve, d.close = t.Truncate, t.Needed, t.Reservation, t.Close
		d.release = func(ctx context.Context, end int64, _ bool) (int64, error) { return 0, t.Release(ctx, end) }
	}
	return d
}

func (b *Broker) offsetState() derived {
	return derived{
		name:  "offsets",
		files: []backedUpFile{{"consumerOffset.json", b.offsets.Encoded, func() any { return b.offsets.Changes() }}},
		run: func(ctx context.Context) error {
			return b.offsets.Run(ctx, b.cfg.Offset.PersistInterval, b.component("offset"))
		},
		runReplicated: func(ctx context.Context) error { return b.rewinds.Run(ctx, b.component("offset")) },
		truncate:      b.truncateOffsets,
		lower: func(queue consumequeue.Key, end int64) error {
			b.offsets.Cut(queue.Topic, queue.ID, end)
			return nil
		},
	}
}

// truncateOffsets lowers every state's queue positions before the log is truncated, or they would skip the records that
// replace the truncated ones. Consumer offsets are persisted last, because other states keep positions in them.
func (b *Broker) truncateOffsets(at int64, next func(int64) error) error {
	ends, err := b.store.QueueEndsAt(at)
	if err != nil {
		return err
	}
	states := b.derivedStates()
	for queue, end := range ends {
		for _, d := range states {
			if d.lower != nil {
				err = errors.Join(err, d.lower(queue, end))
			}
		}
	}
	if err := errors.Join(err, b.offsets.Persist()); err != nil {
		return err
	}
	return next(at)
}

// popState has no act: an acting master has no log for checkpoints.
func (b *Broker) popState() derived {
	return b.holdUnlessForced(derived{
		name:   "POP",
		run:    b.popping.Run,
		lead:   b.popping.Lead,
		lower:  func(queue consumequeue.Key, end int64) error { return b.popping.Cut(queue.Topic, queue.ID, end) },
		needed: b.popNeeded,
	}, "unacknowledged POP messages", b.popsBefore)
}

func (b *Broker) delayState() derived {
	return b.holdUnlessForced(derived{
		name:  "delays",
		files: []backedUpFile{{name: "delayOffset.json", encode: b.delays.Encoded}},
		lead:  b.delays.Lead,
		act:   b.delays.Run,
		lower: func(queue consumequeue.Key, end int64) error {
			if queue.Topic != delay.Topic {
				return nil
			}
			return b.delays.Cut(queue.ID, end)
		},
		needed: b.delaysNeeded,
	}, "pending delay-level messages", b.delaysBefore)
}

// transactionState is loaded at the start of each term, and keeps its positions in the consumer offsets.
func (b *Broker) transactionState() derived {
	return b.holdUnlessForced(derived{
		name: "transactions",
		lead: func(ctx context.Context) error {
			defer b.transactions.Reset()
			if err := b.transactions.Load(ctx); err != nil {
				return fmt.Errorf("load open transactions: %w", err)
			}
			return b.transactions.Run(ctx)
		},
		act:    func(ctx context.Context) error { return b.transactions.Act(ctx, b.bridge) },
		needed: b.transactionsNeeded,
	}, "open transactions", b.transactionsBefore)
}

func (b *Broker) dedupState() derived {
	d := derived{name: "deduplication"}
	if b.dedup != nil {
		d.run, d.truncate = b.dedup.Run, b.dedup.Truncate
	}
	return d
}

// userState catches up at a promotion, so every revocation in the log is in force before the first request.
func (b *Broker) userState() derived {
	d := derived{name: "users", files: []backedUpFile{{name: "aclUsers.json"}}}
	if b.access != nil {
		u := b.access.Users
		d.copier = b.access.Copier
		d.runtime = func(table map[string]string) {
			if locked := u.Undecrypted(); len(locked) > 0 {
				table["lockedOutUsers"] = strings.Join(locked[:min(len(locked), overdueNamesMax)], ", ")
			}
		}
		d.files[0].encode = func() ([]byte, error) { // a restore checks its key against this file, so that must have every user
			if err := u.Save(); err != nil {
				b.logger.Warn("cannot save the user table; the backup takes its last changes from the CommitLog", "error", err)
			}
			return b.store.ReadConfigFile("aclUsers.json")
		}
		d.run, d.lead, d.truncate, d.save, d.promote = u.Run, u.Lead, u.Truncate, u.Release, u.Promote
		d.reserve = func() (store.Reservation, error) { return store.Reservation{FileBytes: u.SnapshotBytes()}, nil }
	}
	return d
}

// lockState is loaded at the start of each term. It has no act: an acting master gets copies of the requests instead.
func (b *Broker) lockState() derived {
	d := derived{name: "queue locks"}
	if b.locks != nil {
		d.lead, d.needed, d.reserve = b.locks.Lead, b.locksNeeded, b.locks.Reservation
		d.release, d.items = b.locks.Release, "queue locks"
	}
	return d
}
