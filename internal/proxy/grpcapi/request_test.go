package grpcapi

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/status"

	"github.com/quorate/quorate/internal/base/overload"
	"github.com/quorate/quorate/internal/testkit/wait"
)

// memoryRig has a Service's transport and budgets, with handlers that need no broker.
type memoryRig struct {
	pb.UnimplementedMessagingServiceServer
	*testing.T
	service *Service
	addr    string
	charges chan int64    // of each send with a large body, when it reaches its handler
	proceed chan struct{} // lets one of those return
}

// newMemoryRig has 12 MiB for large charges in each direction. It finally checks that nothing stays charged.
func newMemoryRig(t *testing.T) *memoryRig {
	s := offlineService()
	s.late = overload.NewQueue(new(overload.Counter))
	s.cfg.RequestBytesMax, s.cfg.ClientExpiry, s.connections.limit = 8*mib, time.Hour, 100
	s.requests, s.deliveries = s.newBudget(16*mib, 100, senderStall), s.newBudget(16*mib, 100, stallCheckInterval)
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	r := &memoryRig{T: t, service: s, addr: l.Addr().String(), charges: make(chan int64, 100), proceed: make(chan struct{})}
	server := grpc.NewServer(s.serverOptions()...)
	server.RegisterService(s.metered(pb.MessagingService_ServiceDesc), r)
	var serving errgroup.Group
	serving.Go(func() error {
		return server.Serve(&listener{Listener: l, quota: &s.connections, slots: s.deps.Slots, logger: s.deps.Logger, open: new(sync.Map)})
	})
	t.Cleanup(func() {
		server.Stop()
		require.NoError(t, serving.Wait())
		for _, l := range []*lane{&s.requests.medium, &s.requests.large, &s.deliveries.medium, &s.deliveries.large} {
			r.eventually(func() bool { return usedOf(l) == 0 })
		}
	})
	return r
}

func (r *memoryRig) eventually(condition func() bool) {
	r.Helper()
	wait.For(r, wait.Condition(condition), wait.Within(time.Minute))
}

func (r *memoryRig) SendMessage(ctx context.Context, req *pb.SendMessageRequest) (*pb.SendMessageResponse, error) {
	c := &call{deadline: time.Now().Add(time.Minute)}
	body, err := c.bodyOf(ctx, req.GetMessages()[0], 4*mib)
	if len(body) > mib {
		r.charges <- rpcOf(ctx).request.memory.bytes
		select {
		case <-r.proceed:
		case <-ctx.Done():
		}
	}
	return &pb.SendMessageResponse{Status: statusOf(err)}, nil
}

func (r *memoryRig) connect(options ...grpc.DialOption) (pb.MessagingServiceClient, *grpc.ClientConn) {
	conn, err := grpc.NewClient("passthrough:///"+r.addr, append(options, grpc.WithNoProxy(), grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	require.NoError(r, err)
	r.Cleanup(func() { _ = conn.Close() }) // some tests close it earlier
	return pb.NewMessagingServiceClient(conn), conn
}

func send(ctx context.Context, client pb.MessagingServiceClient, m *pb.Message, options ...grpc.CallOption) error {
	resp, err := client.SendMessage(ctx, &pb.SendMessageRequest{Messages: []*pb.Message{m}}, options...)
	if err != nil || resp.GetStatus().GetCode() == pb.Code_OK {
		return err
	}
	return refuse(resp.GetStatus().GetCode(), "%s", resp.GetStatus().GetMessage())
}

func plainBody(bytes int) *pb.Message { return &pb.Message{Body: make([]byte, bytes)} }

func gzipBody(bytes int) *pb.Message {
	return &pb.Message{Body: gzipped(make([]byte, bytes)), SystemProperties: &pb.SystemProperties{BodyEncoding: pb.Encoding_GZIP}}
}

func TestLargeSendsWaitAtTheirInflatedSize(t *testing.T) {
	for name, c := range map[string]struct {
		message *pb.Message
		options []grpc.CallOption
	}{
		"plain":              {message: plainBody(4 * mib)},
		"compressed body":    {message: gzipBody(4 * mib)},
		"compressed request": {plainBody(4 * mib), []grpc.CallOption{grpc.UseCompressor(gzip.Name)}},
	} {
		t.Run(name, func(t *testing.T) {
			const sends = readsPerConnection + 2
			r := newMemoryRig(t)
			client, _ := r.connect()
			var all errgroup.Group
			for range sends {
				all.Go(func() error { return send(t.Context(), client, c.message, c.options...) })
			}
			r.eventually(func() bool { return r.service.requests.waiters.Load() == sends-1 })
			require.NoError(t, send(t.Context(), client, plainBody(1024)))
			require.NoError(t, send(t.Context(), client, plainBody(300<<10)))
			for range sends {
				require.InDelta(t, requestCopies*4*mib, <-r.charges, smallBytes)
				require.LessOrEqual(t, usedOf(&r.service.requests.large), r.service.requests.large.bytesMax)
				r.proceed <- struct{}{}
			}
			require.NoError(t, all.Wait())
			require.Zero(t, r.service.deps.Shed.Total())
		})
	}
}

func TestSendThatGetsNoMemoryIsRefused(t *testing.T) {
	r := newMemoryRig(t)
	client, _ := r.connect()
	defer charged(t, r.service.requests, 12*mib).release()
	close(r.service.stopping) // ends waits as their deadline does
	require.Equal(t, codes.ResourceExhausted, status.Code(send(t.Context(), client, plainBody(2*mib))))
	require.Equal(t, pb.Code_TOO_MANY_REQUESTS, codeOf(send(t.Context(), client, gzipBody(2*mib))))
	require.EqualValues(t, 2, r.service.deps.Shed.Total())
}

func TestOversizedRequestsAreRefused(t *testing.T) {
	r := newMemoryRig(t)
	client, _ := r.connect()
	require.Equal(t, codes.ResourceExhausted, status.Code(send(t.Context(), client, plainBody(8*mib))))
	require.Equal(t, codes.ResourceExhausted, status.Code(send(t.Context(), client, plainBody(8*mib), grpc.UseCompressor(gzip.Name))))
	require.Equal(t, pb.Code_MESSAGE_BODY_TOO_LARGE, codeOf(send(t.Context(), client, gzipBody(4*mib+1))))
}

func TestUnaryCallHasExactlyOneRequest(t *testing.T) {
	r := newMemoryRig(t)
	_, conn := r.connect()
	for _, requests := range []int{0, 2} {
		stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true}, "/apache.rocketmq.v2.MessagingService/SendMessage")
		require.NoError(t, err)
		for range requests {
			require.NoError(t, stream.SendMsg(&pb.SendMessageRequest{Messages: []*pb.Message{plainBody(1)}}))
		}
		require.NoError(t, stream.CloseSend())
		require.Equal(t, codes.Internal, status.Code(stream.RecvMsg(new(pb.SendMessageResponse))))
	}
}

// stallingConn stops writing after some bytes, as over a link that has failed in one direction.
type stallingConn struct {
	net.Conn
	left    int
	stopped <-chan struct{}
}

func (c *stallingConn) Write(b []byte) (int, error) {
	if c.left -= len(b); c.left < 0 {
		<-c.stopped
		return 0, net.ErrClosed
	}
	return c.Conn.Write(b)
}

func TestStalledSenderIsResetForAWorkingOne(t *testing.T) {
	r := newMemoryRig(t)
	close(r.proceed)
	stalled, _ := r.connect(grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		return &stallingConn{nc, mib, t.Context().Done()}, err
	}))
	result := make(chan error, 1)
	go func() { result <- send(t.Context(), stalled, plainBody(4*mib)) }()
	r.eventually(func() bool { return usedOf(&r.service.requests.large) > 0 })

	working, _ := r.connect()
	require.NoError(t, send(t.Context(), working, plainBody(4*mib)))
	require.Equal(t, stalledSender.Err().Error(), (<-result).Error())
	require.EqualValues(t, 1, r.service.deps.Shed.Total())
	require.Len(t, r.charges, 1, "sends that reached the handler")
}
