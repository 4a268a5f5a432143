package transaction

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/core/paging"
	"github.com/quorate/quorate/internal/broker/core/share"
	"github.com/quorate/quorate/internal/broker/core/tombstone"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/store"
)

// listedMax bounds the transactions in one response.
const listedMax = 1000

// ListRoute serves QUORATE_LIST_TRANSACTIONS.
func (t *Transactions) ListRoute() remoting.Route { return remoting.Handle(remoting.Admin, t.list) }

func (t *Transactions) list(ctx context.Context, call remoting.Call[protocol.ListTransactionsRequest]) (*remoting.Reply, error) {
	select {
	case <-*t.loaded.Load():
	default:
		return nil, protocol.Errorf(protocol.ServiceNotAvailable, "transaction state is not loaded: the broker is a replica or has just become master")
	}
	var list protocol.TransactionList
	own, _ := share.Of(call.Caller())
	low, high := t.deps.Log.QueueBounds(topic.Half, 0)
	for offset := t.nextUndecided(low); offset < high && ctx.Err() == nil; offset = t.nextUndecided(offset + 1) {
		if len(list.Transactions) == listedMax {
			list.More = true
			break
		}
		r, release, err := logread.ReadAt(t.deps.Log, halfAt(offset))
		if errors.Is(err, store.ErrRecordExpired) || errors.Is(err, logread.ErrDamaged) {
			continue // the next check round reports it
		}
		if err != nil {
			return nil, err
		}
		if own.Topic(r.Properties.Get(message.RealTopic)) && !errors.Is(t.checkDestination(&r), tombstone.ErrDeleted) {
			list.Transactions = append(list.Transactions, t.describe(&r))
		}
		release()
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return paging.Reply(list, nil)
}

// nextUndecided returns the first half offset at or after from that has no decision. It locks per offset, so that a long run of
// decided messages does not delay END_TRANSACTION.
func (t *Transactions) nextUndecided(from int64) int64 {
	for ; ; from++ {
		t.mu.Lock()
		from = max(from, t.halfNext)
		_, decided := t.resolved[from]
		t.mu.Unlock()
		if !decided {
			return from
		}
	}
}

func (t *Transactions) describe(r *message.Record) protocol.OpenTransaction {
	property := func(name string) string { return fmt.Sprintf("%.255s", r.Properties.Get(name)) }
	group := property(message.ProducerGroup)
	checks, _ := strconv.Atoi(property(message.TransactionCheckTime)) // absent until the first check
	return protocol.OpenTransaction{
		UniqueKey: property(message.UniqueKey), Topic: property(message.RealTopic), ProducerGroup: group,
		ProducerOnline: len(t.checkers(group, property(message.RealTopic))) > 0, PhysicalOffset: r.PhysicalOffset, BornMillis: r.BornTimestamp, Checks: checks,
	}
}
