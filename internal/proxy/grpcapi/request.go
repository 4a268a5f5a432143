package grpcapi

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/quorate/quorate/internal/message/inflate"
	"github.com/quorate/quorate/internal/proxy/forward"
)

const (
	// requestCopies is how often a request is in memory at a time: as read and decoded, and later as decoded and forwarded.
	requestCopies = 2
	// readsPerConnection bounds the large requests of a connection that are being read or queue for memory, so that one producer's
	// burst does not queue ahead of all other producers. Uploads share the connection, so with more of them, all would end late together.
	readsPerConnection = 3
	// senderStall leaves a waiting send most of the 3 s that the official clients allow it.
	senderStall = time.Second
	// A request is read in steps, each of which counts as progress and costs a round trip. They grow while the sender keeps up.
	stepBytesMin, stepBytesMax = 128 << 10, 1 << 20
)

var stalledSender = status.New(codes.ResourceExhausted,
	"flow limit: the request stopped arriving while others waited for its memory; check the network, and retry")

// wireStream is the part of grpc-go's transport stream that its public interface omits. The public RecvMsg reads a whole message at
// once, and does not tell its length before.
type wireStream interface {
	// ReadMessageHeader fills a buffer of any size, and opens the flow-control window for it.
	ReadMessageHeader(into []byte) error
	Read(n int) (mem.BufferSlice, error)
	RecvCompress() string
	// WriteStatus ends the stream, and interrupts its reader.
	WriteStatus(*status.Status) error
}

// requestReader reads the requests of one call within the service's budget for them.
type requestReader struct {
	service *Service
	stream  wireStream
	single  bool // the call has exactly one request
	prefix  messagePrefix
	memory  charge
}

// metered makes a service's handlers read their requests with a requestReader. A unary call keeps its charge until it returns.
func (s *Service) metered(desc grpc.ServiceDesc) *grpc.ServiceDesc {
	desc.Methods, desc.Streams = slices.Clone(desc.Methods), slices.Clone(desc.Streams)
	for i, m := range desc.Methods {
		desc.Methods[i].Handler = func(srv any, ctx context.Context, _ func(any) error, next grpc.UnaryServerInterceptor) (any, error) {
			r := rpcOf(ctx)
			defer r.withdraw()
			r.started()
			if err := r.request.open(ctx, s, true); err != nil {
				return nil, err
			}
			defer r.request.memory.release()
			return m.Handler(srv, ctx, func(into any) error { return r.request.read(ctx, into) }, next)
		}
	}
	for i, d := range desc.Streams {
		desc.Streams[i].Handler = func(srv any, stream grpc.ServerStream) error {
			ctx := stream.Context()
			if err := rpcOf(ctx).request.open(ctx, s, !d.ClientStreams); err != nil {
				return err
			}
			return d.Handler(srv, meteredStream{stream})
		}
	}
	return &desc
}

// meteredStream charges a request only until it is decoded, because a stream can last for days.
type meteredStream struct{ grpc.ServerStream }

// RecvMsg implements grpc.ServerStream.
func (s meteredStream) RecvMsg(into any) error {
	ctx := s.Context()
	r := &rpcOf(ctx).request
	defer r.memory.release()
	err := r.read(ctx, into)
	if err != nil && !errors.Is(err, io.EOF) {
		r.end(status.Convert(err))
	}
	return err
}

func (r *requestReader) open(ctx context.Context, s *Service, single bool) error {
	stream, ok := grpc.ServerTransportStreamFromContext(ctx).(wireStream)
	if !ok {
		return status.Error(codes.Internal, "this version of grpc-go is not supported; build with the one in Quorate's go.mod")
	}
	r.service, r.stream, r.single, r.memory.budget = s, stream, single, s.requests
	return nil
}

func (r *requestReader) end(with *status.Status) {
	if err := r.stream.WriteStatus(with); err != nil {
		r.service.deps.Logger.Debug("cannot end a gRPC stream", "status", with.Message(), "error", err)
	}
}

// read decodes the next request. Its error is a gRPC status, or io.EOF after the last request of a client stream.
func (r *requestReader) read(ctx context.Context, into any) error {
	if err := r.stream.ReadMessageHeader(r.prefix[:]); err != nil {
		if !r.single && errors.Is(err, io.EOF) {
			return io.EOF
		}
		return readStatus(err)
	}
	format, size := r.prefix.format(), r.prefix.size()
	if limit := r.service.cfg.RequestBytesMax; size > int64(limit) {
		return status.Errorf(codes.ResourceExhausted, "grpc: received message larger than max (%d vs. %d); split it or raise grpcMaxInboundMessageSize", size, limit)
	}
	data, err := r.readContent(ctx, int(size))
	defer data.Free()
	content := data
	if err == nil && format != 0 {
		content, err = r.decompress(ctx, format, data.Materialize())
	}
	if err != nil {
		return readStatus(err)
	}
	if err := r.service.codec.Unmarshal(content, into); err != nil {
		return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
	}
	return nil
}

func (r *requestReader) readContent(ctx context.Context, size int) (mem.BufferSlice, error) {
	// This much arrives without a window update. A sender that does not deliver it never holds memory that others wait for.
	head, err := r.stream.Read(min(size, smallBytes-prefixBytes))
	if err != nil {
		return nil, err
	}
	if head.Len() == size {
		return head, r.expectEnd()
	}
	defer head.Free()
	call, until, needed := rpcOf(ctx), deadlineOf(ctx, time.Now()), requestCopies*int64(size)
	call.withdraw()
	if needed > mediumBytes {
		if err := r.memory.budget.wait(ctx, until, call.conn.reads); err != nil {
			return nil, err
		}
		defer func() { call.conn.reads <- struct{}{} }()
	}
	if err := r.memory.await(ctx, until, needed); err != nil {
		return nil, err
	}
	if needed > mediumBytes {
		if err := r.service.admitUpload(call, size); err != nil {
			return nil, err
		}
		defer func(began time.Time) { call.conn.sends.upload.Store(int64(time.Since(began))) }(time.Now())
	}
	r.memory.watch(func() { r.end(stalledSender) })
	content := make([]byte, size)
	if err = r.readSteps(content[head.CopyTo(content):]); err == nil {
		err = r.expectEnd()
	}
	if r.memory.unwatch() { // a send that is refused must not be stored, even if its last bytes have just arrived
		err = stalledSender.Err()
	}
	return mem.BufferSlice{mem.SliceBuffer(content)}, err
}

func (r *requestReader) readSteps(rest []byte) error {
	for step := 2 * stepBytesMin; len(rest) > 0; {
		n, began := min(step, len(rest)), time.Now()
		if err := r.stream.ReadMessageHeader(rest[:n]); err != nil {
			return err
		}
		r.memory.progress()
		if rest = rest[n:]; time.Since(began) < senderStall/3 {
			step = min(2*step, stepBytesMax)
		} else {
			step = max(step/2, stepBytesMin)
		}
	}
	return nil
}

// expectEnd waits for the end of a call that has a single request.
func (r *requestReader) expectEnd() error {
	if !r.single {
		return nil
	}
	err := r.stream.ReadMessageHeader(r.prefix[:])
	if errors.Is(err, io.EOF) {
		return nil
	}
	return cmp.Or(err, status.Error(codes.Internal, "cardinality violation: received multiple request messages for non-client-streaming RPC"))
}

// decompress undoes gRPC's own compression of a whole request.
func (r *requestReader) decompress(ctx context.Context, format byte, packed []byte) (mem.BufferSlice, error) {
	if encoding := r.stream.RecvCompress(); format != 1 || encoding != "gzip" {
		return nil, status.Errorf(codes.Unimplemented, "payload format %d with grpc-encoding %q is not supported; use gzip or no compression", format, encoding)
	}
	plain, err := r.inflate(ctx, deadlineOf(ctx, time.Now()), packed, r.service.cfg.RequestBytesMax)
	return mem.BufferSlice{mem.SliceBuffer(plain)}, err
}

// inflate decompresses gzip that came with the request, and adds the result to the call's charge.
func (r *requestReader) inflate(ctx context.Context, until time.Time, packed []byte, bytesMax int) ([]byte, error) {
	return r.memory.inflate(ctx, until, inflate.Zlib, packed, bytesMax, func(size int) (int64, error) {
		return r.memory.bytes + requestCopies*int64(size), nil
	})
}

// readStatus converts the failure of a read to a gRPC status.
func readStatus(err error) error {
	switch _, converted := status.FromError(err); {
	case converted:
		return err
	case errors.Is(err, errNoRoom), errors.Is(err, forward.ErrOverloaded):
		return status.Error(codes.ResourceExhausted, err.Error())
	case errors.Is(err, inflate.ErrTooLarge):
		return status.Errorf(codes.ResourceExhausted, "%v; split the request or raise grpcMaxInboundMessageSize", err)
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return status.FromContextError(err).Err()
	}
	return status.Errorf(codes.Internal, "cannot read the request: %v", err)
}
