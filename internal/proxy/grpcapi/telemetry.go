package grpcapi

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/proxy/forward"
	"github.com/quorate/quorate/internal/proxy/routes"
)

// outboxBytesMax bounds the commands that wait for one client. A single larger command is allowed.
const outboxBytesMax = 8 << 20

// stoppingTime is how long after its termination a client gets no new stream.
const stoppingTime = 5 * time.Second

var (
	errNoStream   = errors.New("the gRPC client has no Telemetry stream")
	errStopping   = errors.New("the proxy is shutting down")
	errTerminated = refuse(pb.Code_PROXY_TIMEOUT, "this client has just announced its termination; retry in %v", stoppingTime)
)

// stopping reports whether a new stream would outlive the client. Java's SDK replaces a lost stream after a second, even while it is being
// closed. It never ends that stream, and its close() waits for it.
func (c *client) stopping() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.terminatedAt) < stoppingTime
}

// telemetry is the sending side of a Telemetry stream.
type telemetry struct {
	forwarder *forward.Forwarder // is charged for the outbox
	ready     lifecycle.Signal
	done      chan struct{}
	replies   sync.Map // nonce → chan *pb.TelemetryCommand

	mu     sync.Mutex
	outbox []*pb.TelemetryCommand
	bytes  int64
	closed bool
}

// Telemetry exchanges settings and relays the brokers' commands. Only the client, a refusal or a shutdown ends it.
func (s *Service) Telemetry(stream pb.MessagingService_TelemetryServer) error {
	ctx := stream.Context()
	result := s.serve(ctx, target{}, func(c *call) error {
		t := &telemetry{forwarder: s.deps.Forwarder, ready: lifecycle.NewSignal(), done: make(chan struct{})}
		defer c.closeTelemetry(t)
		return c.runTelemetry(ctx, t, stream)
	})
	code := codes.Unavailable
	switch c := result.GetCode(); {
	case c == pb.Code_OK:
		return nil
	case c == pb.Code_UNAUTHORIZED:
		code = codes.Unauthenticated
	case c == pb.Code_TOO_MANY_REQUESTS:
		code = codes.ResourceExhausted
	case c < pb.Code_UNAUTHORIZED:
		code = codes.InvalidArgument
	}
	if code != codes.Unavailable {
		if err := stream.Send(&pb.TelemetryCommand{Status: result}); err != nil {
			return err
		}
	}
	return status.Error(code, result.GetMessage())
}

func (c *call) runTelemetry(ctx context.Context, t *telemetry, stream pb.MessagingService_TelemetryServer) (err error) {
	settings, ended := make(chan *pb.Settings), make(chan error, 1)
	c.service.background.Go(func() { ended <- t.read(stream, settings) })
	for err == nil {
		select {
		case in := <-settings:
			if err = c.awaitSettings(ctx, in, t); err == nil && c.client.stopping() {
				err = errTerminated
			} else if err == nil {
				err = stream.Send(&pb.TelemetryCommand{Status: statusOK, Command: &pb.TelemetryCommand_Settings{Settings: in}})
			}
		case <-t.ready:
			err = t.flush(stream.Send)
		case err = <-ended:
		case <-c.service.stopping:
			err = errStopping
		}
	}
	if errors.Is(err, io.EOF) || status.Code(err) == codes.Canceled {
		return nil
	}
	return err
}

// awaitSettings outlasts an outage of the brokers. Some clients take minutes to replace a closed stream.
func (c *call) awaitSettings(ctx context.Context, in *pb.Settings, t *telemetry) error {
	for {
		attempt := c.within(routes.Outage)
		attempt.arrived = time.Now()
		err := attempt.applySettings(ctx, in, t)
		if code := codeOf(err); code < pb.Code_TOO_MANY_REQUESTS || code == pb.Code_NOT_IMPLEMENTED || !c.service.pause(ctx, time.Second) {
			return err
		}
	}
}

func (c *call) closeTelemetry(t *telemetry) {
	close(t.done)
	t.mu.Lock()
	t.forwarder.Release(t.bytes)
	t.closed, t.outbox, t.bytes = true, nil, 0
	t.mu.Unlock()

	c.client.mu.Lock()
	i := slices.Index(c.client.streams, t)
	if i >= 0 {
		c.client.streams, c.client.streamConn = slices.Delete(c.client.streams, i, i+1), c.conn
	}
	pushed := c.client.kind == pb.ClientType_PUSH_CONSUMER || c.client.kind == pb.ClientType_LITE_PUSH_CONSUMER
	c.client.mu.Unlock()
	if i >= 0 {
		if pushed {
			c.service.renewals.doubt(c.client, c.conn, time.Now())
		}
		c.register()
	}
}

// read returns when the stream ends. It ignores unknown commands.
func (t *telemetry) read(stream pb.MessagingService_TelemetryServer, settings chan<- *pb.Settings) error {
	for {
		cmd, err := stream.Recv()
		if err != nil {
			return err
		}
		if reply, ok := t.replies.LoadAndDelete(cmd.GetThreadStackTrace().GetNonce() + cmd.GetVerifyMessageResult().GetNonce()); ok {
			reply.(chan *pb.TelemetryCommand) <- cmd
		}
		if cmd.GetSettings() != nil {
			select {
			case settings <- cmd.GetSettings():
			case <-t.done:
			}
		}
	}
}

// post queues a command without blocking. t may be nil.
func (t *telemetry) post(cmd *pb.TelemetryCommand) error {
	const overheadBytes = 1024
	if t == nil {
		return errNoStream
	}
	cmd.Status = statusOK
	bytes := int64(overheadBytes + proto.Size(cmd))
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return errNoStream
	}
	if t.bytes > outboxBytesMax || !t.forwarder.Reserve(bytes) {
		return forward.ErrBusy
	}
	t.outbox, t.bytes = append(t.outbox, cmd), t.bytes+bytes
	t.ready.Raise()
	return nil
}

func (t *telemetry) flush(send func(*pb.TelemetryCommand) error) error {
	t.mu.Lock()
	commands, bytes := t.outbox, t.bytes
	t.outbox, t.bytes = nil, 0
	t.mu.Unlock()
	defer t.forwarder.Release(bytes)
	for _, cmd := range commands {
		if err := send(cmd); err != nil {
			return err
		}
	}
	return nil
}

// exchange posts a command and waits for the reply with its nonce. t may be nil.
func (t *telemetry) exchange(ctx context.Context, nonce string, cmd *pb.TelemetryCommand) (*pb.TelemetryCommand, error) {
	if t == nil {
		return nil, errNoStream
	}
	reply := make(chan *pb.TelemetryCommand, 1)
	t.replies.Store(nonce, reply)
	defer t.replies.Delete(nonce)
	if err := t.post(cmd); err != nil {
		return nil, err
	}
	select {
	case r := <-reply:
		return r, nil
	case <-t.done:
		return nil, errNoStream
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
