package event

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/internal/lifecycle"
)

// ErrReplica tells Watch that writes neither stop nor continue at this broker, because it is not the master.
var ErrReplica = errors.New("this broker is not the master")

// watchEvery is how often a broker that nobody sends to looks whether it would take a message.
const watchEvery = time.Second

// Watch records when writes stop and when they go on, until ctx ends. writable says why a send would be refused by the
// store or the role; look, called each time, lets its owner record what it sees itself.
func (l *Log) Watch(ctx context.Context, writable func() error, look func()) error {
	tick := lifecycle.NewPollTicker(watchEvery)
	defer tick.Stop()
	stopped := ""
	for {
		look()
		reason := ""
		if err := writable(); errors.Is(err, ErrReplica) {
			stopped = ""
		} else if err != nil {
			reason = err.Error()
		}
		switch {
		case reason != "" && stopped == "":
			l.Add(Event{Kind: WritesStopped, Replica: NoReplica, Reason: reason})
		case reason == "" && stopped != "":
			l.Add(Event{Kind: WritesContinued, Replica: NoReplica, Reason: "previously: " + stopped})
		}
		stopped = reason
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}
