package grpcapi

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/tap"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/quorate/quorate/internal/base/overload"
	"github.com/quorate/quorate/internal/proxy/forward"
)

func sheddingService() (*Service, *connection) {
	shed, c := new(overload.Counter), newConnection()
	c.Conn, _ = net.Pipe()
	c.release = func() {}
	return &Service{deps: Deps{Shed: shed, Logger: slog.New(slog.DiscardHandler)}, late: overload.NewQueue(shed)}, c
}

// offerSend reads a send that was born age ago, and has the SDKs' default timeout.
func offerSend(s *Service, c *connection, age time.Duration) error {
	c.noteInput(true)
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	m := &pb.Message{SystemProperties: &pb.SystemProperties{BornTimestamp: timestamppb.New(time.Now().Add(-age))}}
	return s.admit(&rpc{Context: ctx, conn: c, arrived: time.Now(), woke: c.sends.input.Since()}, m)
}

func TestOnlyASendThatTheProxyHasKeptWaitingIsShed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c := sheddingService()
		require.NoError(t, offerSend(s, c, 0))
		require.NoError(t, offerSend(s, c, time.Hour), "an old timestamp on a socket that was just empty")
		time.Sleep(5 * time.Second)
		require.NoError(t, offerSend(s, c, 2*time.Second), "a producer that keeps the socket busy, and waits for its acknowledgements")
		err := offerSend(s, c, 3*time.Second)
		require.ErrorIs(t, err, forward.ErrOverloaded)
		require.Equal(t, pb.Code_TOO_MANY_REQUESTS, codeOf(err))
		require.EqualValues(t, 1, s.deps.Shed.Total())
	})
}

func TestASlowUploadCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c := sheddingService()
		require.NoError(t, offerSend(s, c, 0))
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		r, born := &rpc{Context: ctx, conn: c, arrived: time.Now(), woke: c.sends.input.Since()}, timestamppb.Now()
		r.started()
		time.Sleep(2400 * time.Millisecond)
		require.NoError(t, s.admit(r, &pb.Message{SystemProperties: &pb.SystemProperties{BornTimestamp: born}}))
	})
}

func TestALargeSendIsJudgedBeforeItsUploadAndNotAfter(t *testing.T) {
	for _, c := range []struct {
		waited, lastUpload time.Duration
		want               error
	}{
		{0, time.Minute, nil},
		{2 * time.Second, 100 * time.Millisecond, nil},
		{2 * time.Second, time.Second, forward.ErrOverloaded},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, conn := sheddingService()
			require.NoError(t, offerSend(s, conn, 0))
			conn.sends.upload.Store(int64(c.lastUpload))
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			r, born := &rpc{Context: ctx, conn: conn, arrived: time.Now(), woke: conn.sends.input.Since()}, timestamppb.Now()
			time.Sleep(c.waited)
			require.ErrorIs(t, s.admitUpload(r, 4*mib), c.want)
			if c.want == nil {
				time.Sleep(2950*time.Millisecond - c.waited)
				require.NoError(t, s.admit(r, &pb.Message{SystemProperties: &pb.SystemProperties{BornTimestamp: born}}))
			}
		})
	}
}

func TestOnlyAProducerWithALateBacklogIsClosedAfterItsResponses(t *testing.T) {
	for _, also := range []string{"", "ReceiveMessage", "EndTransaction"} {
		synctest.Test(t, func(t *testing.T) {
			s, c := sheddingService()
			_, err := s.beginRPC(peer.NewContext(t.Context(), &peer.Peer{AuthInfo: c}), &tap.Info{FullMethodName: "/apache.rocketmq.v2.MessagingService/" + also})
			require.NoError(t, err)
			require.NoError(t, offerSend(s, c, 0))
			var last error
			for range 400 {
				time.Sleep(10 * time.Millisecond)
				last = offerSend(s, c, time.Minute)
			}
			require.ErrorIs(t, last, forward.ErrOverloaded)
			require.Equal(t, also == "", c.sends.swamped.Load())
			if also != "" {
				return
			}
			require.ErrorIs(t, offerSend(s, c, 0), forward.ErrOverloaded, "its response might be lost")

			c.sends.pending.Add(1)
			ended := make(chan error, 1)
			go func() {
				_, err := c.Read(make([]byte, 1))
				ended <- err
			}()
			time.Sleep(time.Second)
			require.Empty(t, ended)
			c.sends.pending.Add(-1)
			require.ErrorIs(t, <-ended, errSwamped)
		})
	}
}
