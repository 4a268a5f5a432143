package remoting_test

import (
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/base/overload"
	"github.com/quorate/quorate/internal/protocol"
	requests "github.com/quorate/quorate/internal/protocol/request"
	"github.com/quorate/quorate/internal/remoting"
)

func TestOnlyASendThatThisServerHasKeptWaitingIsShed(t *testing.T) {
	var shed overload.Counter
	var gated atomic.Int32
	served, release := make(chan string, 10), make(chan struct{})
	handle := func(x *remoting.Exchange) {
		if served <- string(x.Command.Body); string(x.Command.Body) == "slow" {
			<-release // stands for a reader that gets no CPU time
		}
		x.Respond(&remoting.Reply{})
	}
	router, err := remoting.NewRouter([]remoting.Route{
		remoting.Inline(protocol.CodeSendMessageV2, remoting.Data, handle), remoting.Inline(protocol.CodePullMessage, remoting.Data, handle),
	})
	require.NoError(t, err)
	gate := func(*remoting.Exchange) *remoting.Reply {
		gated.Add(1)
		return nil
	}
	l := listen(t)
	serve(t, remoting.NewServer(remoting.ServerConfig{Shed: &shed, Gate: gate}, router, nil, nil, nil), l)
	forwarded := func(code protocol.RequestCode, body string, age, left time.Duration) *protocol.Command {
		cmd := request(code, body)
		cmd.Ext = cmd.Ext.Add(protocol.FieldPassedOn, string(requests.AppendDeadline(nil, time.Now().Add(-age), left)))
		return cmd
	}

	const left = 20 * time.Millisecond
	c := dial(t, l)
	c.write(forwarded(protocol.CodeSendMessageV2, "slow", 0, time.Minute))
	require.Equal(t, "slow", <-served)
	began, oneway := time.Now(), forwarded(protocol.CodeSendMessageV2, "one-way", time.Hour, left)
	oneway.Flag = protocol.FlagOneway
	c.write(forwarded(protocol.CodeSendMessageV2, "late", time.Hour, left), oneway, forwarded(protocol.CodePullMessage, "pull", time.Hour, left))
	require.Eventually(t, func() bool { return time.Since(began) > left }, silentMax, left)
	close(release)
	require.EqualValues(t, protocol.Success, c.read().Code)
	refusal := c.read()
	require.EqualValues(t, protocol.SystemBusy, refusal.Code)
	require.Equal(t, protocol.PassedOnUnstored, refusal.Ext.Get(protocol.FieldPassedOn))
	require.EqualValues(t, protocol.Success, c.read().Code)
	require.Equal(t, []string{"one-way", "pull"}, []string{<-served, <-served})
	require.EqualValues(t, 3, gated.Load(), "a send is shed before its signature is verified")

	c = dial(t, l)
	for _, age := range []time.Duration{0, time.Hour, 24 * time.Hour} { // a clock that is set back, or old messages that are sent again
		cmd := forwarded(protocol.CodeSendMessageV2, "old", age, time.Minute)
		cmd.Ext = cmd.Ext.Add("g", strconv.FormatInt(time.Now().Add(-age).UnixMilli(), 10))
		c.write(cmd)
		require.EqualValues(t, protocol.Success, c.read().Code)
	}
	require.EqualValues(t, 1, shed.Total())
}

func TestASwampedConnectionGetsItsAcknowledgementsAndIsClosed(t *testing.T) {
	admitted, release := make(chan *remoting.Exchange, 10), make(chan struct{})
	router, err := remoting.NewRouter([]remoting.Route{remoting.Inline(protocol.CodeSendMessageV2, remoting.Data, func(x *remoting.Exchange) {
		x.Conn.Swamp()
		admitted <- x
		<-release
	})})
	require.NoError(t, err)
	l, closed := listen(t), make(chan struct{})
	serve(t, remoting.NewServer(remoting.ServerConfig{Shed: new(overload.Counter)}, router, nil, func(*remoting.Conn) { close(closed) }, nil), l)

	c := dial(t, l)
	c.write(request(protocol.CodeSendMessageV2, "admitted"))
	first := <-admitted
	c.write(request(protocol.CodeSendMessageV2, "backlog"))
	close(release)
	first.Respond(&remoting.Reply{})
	require.EqualValues(t, protocol.Success, c.read().Code)
	_, err = c.tryRead()
	require.Error(t, err)
	<-closed
	require.Empty(t, admitted, "the backlog is not stored")
}

func TestASwampedClientThatKnowsGoAwayMovesBeforeItsConnectionIsClosed(t *testing.T) {
	for version, want := range map[int32]protocol.ResponseCode{protocol.Version5_3_1: protocol.SystemBusy, protocol.Version5_3_1 + 1: protocol.GoAway} {
		admitted, release := make(chan struct{}, 10), make(chan struct{})
		router, err := remoting.NewRouter([]remoting.Route{remoting.Inline(protocol.CodeSendMessageV2, remoting.Data, func(x *remoting.Exchange) {
			x.Conn.Swamp()
			admitted <- struct{}{}
			<-release
			x.Respond(&remoting.Reply{})
		})})
		require.NoError(t, err)
		l, server := listen(t), remoting.NewServer(remoting.ServerConfig{Shed: new(overload.Counter)}, router, nil, nil, nil)
		server.SetSendTimeout(20 * time.Millisecond)
		serve(t, server, l)
		began := time.Now()
		send := func(age time.Duration) *protocol.Command {
			cmd := request(protocol.CodeSendMessageV2, "")
			cmd.Version, cmd.Ext = version, cmd.Ext.Add("g", strconv.FormatInt(began.Add(-age).UnixMilli(), 10))
			return cmd
		}

		c := dial(t, l)
		c.write(send(0), send(50*time.Millisecond), send(50*time.Millisecond))
		<-admitted
		c.write(send(0))
		close(release)
		for _, code := range []protocol.ResponseCode{protocol.Success, want, protocol.SystemBusy} {
			require.EqualValues(t, code, c.read().Code)
		}
		_, err = c.tryRead()
		require.Error(t, err)
		require.Empty(t, admitted, "the backlog is not stored")
		if want == protocol.GoAway {
			require.Greater(t, time.Since(began), time.Second, "the backlog has expired at the client")
		}
	}
}
