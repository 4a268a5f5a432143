package proxy

import (
	"bytes"
	"context"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/remoting/trunk"
	"github.com/quorate/quorate/internal/testkit/trunktest"
)

func TestClientsShareTrunksUnlessThatIsTurnedOff(t *testing.T) {
	const clients = 20
	for _, enabled := range []bool{true, false} {
		withBrokers(t, true, func(r *rig) {
			for range clients {
				r.producer()
			}
			want := [2]int64{clients, 0}
			if enabled {
				want = [2]int64{int64(2 * r.proxy.cfg.trunkPairs()), clients}
			}
			stats := &r.proxy.forwarder.Stats
			require.Equal(r, want, [2]int64{stats.Connections.Load(), stats.Channels.Load()})
			require.EqualValues(r, want[1], r.brokers[a1].Channels())
		}, func(cfg *Config) { cfg.Channels = enabled })
	}
}

func TestConsumersDoNotShareATrunkWithProducers(t *testing.T) {
	withBrokers(t, true, func(r *rig) {
		producers := map[*remoting.Conn]bool{}
		for range r.proxy.cfg.trunkPairs() {
			r.producer().send("send")
			producers[r.expect(a1, "send")[0].Conn.Carrier()] = true
		}
		asked := r.connect() // like a gRPC client, it has a channel before it shows that it consumes
		asked.request(protocol.CodeGetMaxOffset, "query", "bname", "a")
		accept(r.expect(a1, "query")...)
		for _, c := range []*testClient{r.consumer(), r.connect(), asked} {
			c.pull()
			require.NotContains(r, producers, r.expect(a1, "pull")[0].Conn.Carrier())
		}
		require.Zero(r, r.proxy.forwarder.Stats.Repeated.Load())
		require.Equal(r, len(producers)+3, r.brokers[a1].Channels())
	})
}

func TestAProducerThatBeginsToConsumeKeepsItsChannel(t *testing.T) {
	withBrokers(t, true, func(r *rig) {
		c := r.producer()
		c.send("send")
		sent := r.expect(a1, "send")
		channel := sent[0].Conn
		accept(sent...)
		c.pull()
		require.Same(r, channel, r.expect(a1, "pull")[0].Conn)
	})
}

func TestLargeResponsesThatWaitForTheirClientStayIntact(t *testing.T) {
	const frames, size = 16, 1 << 20
	withBrokers(t, true, func(r *rig) {
		c := r.producer()
		ids := map[int32][]byte{}
		for i := range frames {
			ids[c.pull()] = bytes.Repeat([]byte{byte(i)}, size)
		}
		pulls := r.arrived(a1)
		for i, id := range slices.Sorted(maps.Keys(ids)) {
			pulls[i].Respond(&remoting.Reply{Parts: [][]byte{ids[id]}})
		}
		for id, body := range ids {
			require.True(r, bytes.Equal(body, c.result(id, protocol.Success).Body))
		}
	})
}

func TestRefusedTrunkIsRequestedAgainAfterAMinute(t *testing.T) {
	withBrokers(t, false, func(r *rig) {
		r.producer()
		r.brokers[a1].kill()
		r.channels = true
		r.startBroker(a1)
		r.producer()
		require.Zero(r, r.brokers[a1].Channels())
		pass(time.Minute)
		r.producer()
		require.Equal(r, 1, r.brokers[a1].Channels())
	})
}

func TestClientCannotOpenATrunkThroughTheProxy(t *testing.T) {
	withRig(t, func(r *rig) {
		rc := remoting.NewClient(remoting.ClientConfig{Dial: r.net.Dialer("127.0.0.40")}, quiet)
		r.Cleanup(func() { require.NoError(r, rc.Close()) })
		_, err := trunktest.Try(r, rc, proxyAddr)
		require.ErrorIs(r, err, remoting.ErrNoChannels)
		c := r.connect()
		c.result(c.request(trunk.RequestCode, "", "bname", "a"), protocol.RequestCodeNotSupported)
		require.Zero(r, r.proxy.forwarder.Stats.Connections.Load())
	})
}

func TestClientThatNeverReadsDelaysNoOther(t *testing.T) {
	withRig(t, func(r *rig) {
		other := r.producer()
		deaf, err := r.net.Dialer("127.0.0.40")(r.Context(), proxyAddr)
		require.NoError(r, err)
		defer deaf.Close()
		const pulls = 20
		for i := range pulls {
			_, err = deaf.Write(protocol.AppendFrame(nil, &protocol.Command{Code: int32(protocol.CodePullMessage), Opaque: int32(i), Ext: fields("bname", "a")}))
			require.NoError(r, err)
		}
		all, body := r.arrived(a1), make([]byte, 4<<20)
		require.Len(r, all, pulls)
		channel := all[0].Conn
		for _, x := range all {
			x.Respond(&remoting.Reply{Parts: [][]byte{body}})
			id := other.send("send")
			accept(r.expect(a1, "send")...)
			other.result(id, protocol.Success)
		}
		require.Error(r, channel.Context().Err(), "the proxy closes a client with 64 MiB of unread responses")
		require.Zero(r, r.proxy.forwarder.Stats.Repeated.Load())
	})
}

func TestProxyReportsRejoiningUntilTheLastConsumerIsBack(t *testing.T) {
	withBrokers(t, true, func(r *rig) {
		r.consumers(r.places() + 1)
		require.Zero(r, r.brokers[a1].rejoining.Load(), "new consumers do not count")
		r.elect(a2, 2)
		for range 2 {
			require.EqualValues(r, 2*r.proxy.cfg.trunkPairs(), r.brokers[a2].rejoining.Load())
			accept(r.arrived(a2)...)
		}
		require.Zero(r, r.brokers[a2].rejoining.Load())
	})
}

func TestTrunkToAReplacedMasterIsClosed(t *testing.T) {
	withBrokers(t, true, func(r *rig) {
		c := r.producer()
		c.send("send")
		trunk := r.expect(a1, "send")[0].Conn.Carrier()
		r.elect(a2, 2)
		require.NoError(r, trunk.Context().Err())
		pass(time.Second)
		require.Error(r, trunk.Context().Err())
		r.elect(a1, 3)
		r.expect(a1, "send")
	})
}

// deafConn is a connection whose writes can start to vanish, as when a firewall has forgotten it.
type deafConn struct {
	net.Conn
	before int64
	lost   *atomic.Int64 // connections that were dialed before its last change are affected
}

func (c deafConn) Write(b []byte) (int, error) {
	if c.lost.Load() != c.before {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func TestSilentTrunkIsReplaced(t *testing.T) {
	var lost atomic.Int64
	withRig(t, func(r *rig) {
		c := r.producer()
		lost.Add(1)
		id := c.send("lost")
		pass(65 * time.Second)
		c.result(id, protocol.SystemError)
		c.send("next")
		r.expect(a1, "next")
	}, func(cfg *Config) {
		dial := cfg.Dial
		cfg.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			nc, err := dial(ctx, addr)
			if addr != a1 {
				return nc, err
			}
			return deafConn{nc, lost.Load(), &lost}, err
		}
	})
}

func TestBrokenTrunkRepeatsSendsAndRegistersConsumersAgain(t *testing.T) {
	withRig(t, func(r *rig) {
		producer, _ := r.producer(), r.consumer()
		id := producer.send("send")
		r.expect(a1, "send")
		pass(time.Second)
		r.net.Reset("127.0.0.10", "127.0.0.11")
		synctest.Wait()
		again := r.arrived(a1)
		require.Len(r, again, 2)
		require.ElementsMatch(r, []string{"send", heartbeat}, []string{string(again[0].Command.Body), string(again[1].Command.Body)})
		accept(again...)
		producer.result(id, protocol.Success)
	})
}

func TestANewClientNeedsNoProbeWhileItsTrunkIsProven(t *testing.T) {
	withBrokers(t, true, func(r *rig) {
		first, second := r.producer(), r.connect()
		second.send("1")
		second.send("2")
		accept(r.expect(a1, "1", "2")...)

		id := first.send("refused")
		refuse(r.expect(a1, "refused")[0], protocol.ServiceNotAvailable)
		third := r.connect()
		third.send("3")
		third.send("4")
		accept(r.expect(a1, "3")...)
		accept(r.expect(a1, "4")...)
		pass(50 * time.Millisecond)
		accept(r.expect(a1, "refused")...)
		first.result(id, protocol.Success)
	})
}
