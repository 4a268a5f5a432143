package delay

import (
	"log/slog"
	"time"

	"github.com/quorate/quorate/internal/broker/core/parked"
	"github.com/quorate/quorate/internal/broker/core/wallclock"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/memlog"
)

// depsOf returns the parts of a broker whose store is log, and that has deleted no topic.
func depsOf(log *memlog.Log) Deps {
	logger := slog.New(slog.DiscardHandler)
	return Deps{
		Log: log, Durability: log, Files: log, Writer: log, Parked: &parked.Lot{Log: log, Writer: log, Logger: logger},
		Topics: liveTopics{}, Clock: wallclock.New(time.Now, true), Logger: logger,
	}
}

type liveTopics struct{}

func (liveTopics) DroppedBefore(string, message.Properties) int64 { return 0 }
func (liveTopics) LiveQueue(_ string, queueID int32) int32        { return queueID }
