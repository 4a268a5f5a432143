package parked

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/base/watermark"
	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/core/share"
	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/store"
)

// resendTimeout bounds all waits of one resend.
const resendTimeout = 30 * time.Second

type handlers struct {
	*Lot
	marks *store.Store
	turn  lifecycle.ContextMutex // one resend at a time, so that a repeated request sees the result of the first
}

// Routes serves the requests that list and resend parked messages.
func (l *Lot) Routes(marks *store.Store) []remoting.Route {
	h := &handlers{Lot: l, marks: marks, turn: lifecycle.NewContextMutex()}
	return []remoting.Route{remoting.Handle(remoting.Admin, h.list), remoting.Handle(remoting.Admin, h.resend)}
}

func (h *handlers) list(_ context.Context, call remoting.Call[protocol.ListParkedRequest]) (_ *remoting.Reply, err error) {
	list := protocol.ParkedList{Entries: []protocol.ParkedMessage{}}
	own, _ := share.Of(call.Caller())
	list.Next, list.More, err = h.page(call.Header.From, "", func(e entry) {
		if own.Topic(e.Topic) {
			list.Entries = append(list.Entries, e.ParkedMessage)
		}
	})
	if err != nil {
		return nil, protocol.Errorf(protocol.SystemError, "cannot read the list of parked messages: %v", err)
	}
	body, err := json.Marshal(list)
	if err != nil {
		return nil, err
	}
	return &remoting.Reply{Body: body}, nil
}

func (h *handlers) resend(ctx context.Context, call remoting.Call[protocol.ResendParkedRequest]) (*remoting.Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, resendTimeout)
	defer cancel()
	if h.turn.Lock(ctx) != nil {
		return nil, protocol.Errorf(protocol.SystemBusy, "another resend is in progress; retry later")
	}
	defer h.turn.Unlock()
	if err := h.sync(ctx); err != nil {
		return nil, err
	}
	e, found, err := h.find(call.Header.ID)
	switch {
	case err != nil:
		return nil, protocol.Errorf(protocol.SystemError, "cannot read the list of parked messages: %v", err)
	case !found:
		return nil, protocol.Errorf(protocol.QueryNotFound, "no parked message has the ID %.255q; list them with quorate msg parked ls", call.Header.ID)
	case e.Resent:
		return &remoting.Reply{}, nil
	}
	claim, err := h.deliver(ctx, &e)
	if err != nil {
		return nil, protocol.Errorf(protocol.SystemError, "cannot resend %s: %v; correct the cause and retry on the master", e.ID, err)
	}
	if err := h.sync(ctx); err != nil {
		return nil, err
	}
	h.Logger.Info("parked message resent", "id", e.ID, "topic", e.Topic)
	return &remoting.Reply{Claim: claim}, nil
}

// deliver writes the message and then its journal entry, so that a crash in between can duplicate it but not lose it.
func (h *handlers) deliver(ctx context.Context, e *entry) (remoting.Claim, error) {
	revive, ok := h.revivers.Load(e.Source.Topic)
	if !ok {
		return remoting.Claim{}, fmt.Errorf("this version cannot resend messages from %s", e.Source.Topic)
	}
	from := e.Source
	if e.Copy != noCopy {
		from = logread.Source{Topic: Topic, QueueID: copyQueue, Offset: e.Copy}
	}
	r, release, err := logread.ReadAt(h.Log, from)
	if err != nil {
		return remoting.Claim{}, err
	}
	defer release()
	m, ok := revive.(Revive)(&r)
	if !ok {
		return remoting.Claim{}, ErrNoDestination
	}
	e.Resent = true
	done, err := h.encode(e)
	if err != nil {
		return remoting.Claim{}, err
	}
	result := Rewrite(ctx, h.Writer, write.Request{Message: &m})
	if result.Err == nil {
		result = Rewrite(ctx, h.Writer, write.Request{Message: done})
	}
	if result.Err != nil {
		return remoting.Claim{}, result.Err
	}
	return result.Claim(), nil
}

// sync waits until everything appended so far is on disk and readable.
func (h *handlers) sync(ctx context.Context) error {
	end := h.marks.Appended().Load()
	h.marks.RequestFlush()
	for _, mark := range []*watermark.Watermark{h.marks.Durable(), h.marks.Dispatched()} {
		if err := mark.Wait(ctx, end); err != nil {
			return protocol.Errorf(protocol.SystemError, "the CommitLog is not flushed and replicated yet: %v; retry later", err)
		}
	}
	return nil
}
