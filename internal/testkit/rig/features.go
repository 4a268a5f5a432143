package rig

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/broker/access/quota"
	"github.com/quorate/quorate/internal/broker/backup/archive"
	"github.com/quorate/quorate/internal/broker/consumer/offset"
	"github.com/quorate/quorate/internal/broker/consumer/rewind"
	"github.com/quorate/quorate/internal/broker/core/parked"
	"github.com/quorate/quorate/internal/broker/core/wallclock"
	"github.com/quorate/quorate/internal/broker/deferred/timer"
	"github.com/quorate/quorate/internal/broker/messaging/lite"
	"github.com/quorate/quorate/internal/broker/messaging/visible"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

func never() bool { return false }

// openFeatures creates the features that sends and pulls consult. None of them runs a background task.
func (r *Rig) openFeatures(tb testing.TB) {
	tb.Helper()
	var err error
	r.Rewinds = rewind.New(r.Offsets, alone{r})
	r.Parked = &parked.Lot{Log: r.Store, Writer: r.Pipeline, Host: Host, Logger: r.Logger}
	r.Quotas, err = quota.Open(quota.DefaultConfig(), r.Store, r.Store.TopicBytes(), r.Topics.Queues)
	require.NoError(tb, err)
	r.Timers, err = timer.Open(timer.Config{}, timer.Deps{
		Log: r.Store, FS: vfs.NewMemory(1 << 20), RootDir: "/store", Parked: r.Parked, Now: time.Now, Logger: r.Logger,
	})
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, r.Timers.Close()) })
	r.Light = lite.New(lite.Config{}, lite.DefaultReloadable(), lite.Deps{
		Store: r.Store, Archive: r.visible(), Role: r, Topics: r.Topics, Groups: r.Groups, Offsets: r.Offsets, Now: time.Now, Logger: r.Logger,
	})
}

func (r *Rig) visible() *visible.Store {
	return visible.New(archive.Local(r.Store), r.Topics, wallclock.New(time.Now, true), r.Logger)
}

// alone is the rest of a broker that has no replica, no other replica group, no users and no POP consumers.
type alone struct{ *Rig }

func (alone) Tell(context.Context) error                         { return nil }
func (alone) User(*remoting.Conn, *protocol.Command) string      { return "" }
func (alone) ProxiedTLS(*remoting.Conn, *protocol.Command) *bool { return nil }
func (alone) FromTimestamp(string, uint64) (set, member bool)    { return false, true }
func (alone) Serves() bool                                       { return true }
func (alone) Online(string) []rewind.Online                      { return nil }
func (a alone) Exempt(topic string) bool                         { return a.Topics.System(topic) }

func (alone) OffsetsElsewhere(context.Context, string, string) ([]protocol.ExtFields, error) {
	return nil, nil
}

func (alone) Move(_ context.Context, m offset.Move) error {
	m.Apply()
	return nil
}

func (a alone) Client(group string, connection uint64) (id string, broadcasts, known bool) {
	g, id, known := a.Clients.ConsumerAt(group, connection)
	return id, g.MessageModel == protocol.Broadcasting, known
}

func (a alone) Queues(topic string) int32 {
	n, _ := a.Rig.Queues(topic)
	return n
}

func (a alone) QueueEnd(topic string, id int32, at rewind.Loss, _ bool) (int64, error) {
	return a.Store.QueueFrom(topic, id, at.LogEnd)
}
