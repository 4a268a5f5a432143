package load

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/quorate/quorate/internal/client/grpcclient"
)

const (
	// grpcStreamsMax is the proxy's limit for one connection.
	grpcStreamsMax = 4096
	// grpcInitialWindow is HTTP/2's.
	grpcInitialWindow = 65535
)

// NewGRPC writes HTTP/2 itself, because grpc-go spends more CPU time on a call than the proxy does. Bodies must fit into one frame.
func NewGRPC(ctx context.Context, cfg grpcclient.Config, topic string, bodyBytes int) Sender {
	config := cfg.TLS.Clone()
	config.NextProtos = []string{http2.NextProtoTLS}
	fields := []hpack.HeaderField{
		{Name: ":method", Value: "POST"},
		{Name: ":scheme", Value: "https"},
		{Name: ":authority", Value: cfg.Addr},
		{Name: ":path", Value: "/apache.rocketmq.v2.MessagingService/SendMessage"},
		{Name: "content-type", Value: "application/grpc"},
	}
	for name, values := range cfg.Headers() {
		fields = append(fields, hpack.HeaderField{Name: name, Value: values[0]})
	}
	return newReconnecting(ctx, cfg.Addr, config, func() floodWire {
		return &grpcWire{
			fields: fields, message: grpcclient.NewMessage(topic, make([]byte, bodyBytes)),
			changed: make(chan struct{}, 1), open: map[uint32]func(Outcome){}, window: grpcInitialWindow,
		}
	})
}

// grpcWire behaves like grpc-java. A call's timeout is fixed when the call meets a connection, however long it then waits for a stream or
// for the socket. A call that expires is cancelled, or dropped if it has no stream yet.
type grpcWire struct {
	fields  []hpack.HeaderField
	message *v2.Message
	changed chan struct{}

	mu      sync.Mutex
	calls   []grpcCall               // unexpired, in order of arrival
	started int                      // how many of them have a stream
	open    map[uint32]func(Outcome) // by stream; nil once the connection has ended
	expired []uint32                 // streams that have to be reset
	window  int
}

type grpcCall struct {
	born   time.Time
	done   func(Outcome)
	stream uint32
}

func (c *grpcWire) queue(born time.Time, done func(Outcome)) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		return false
	}
	c.calls = append(c.calls, grpcCall{born: born, done: done})
	c.signal()
	return true
}

func (c *grpcWire) signal() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// expire runs beside write, which may be blocked. It returns false once the connection has ended.
func (c *grpcWire) expire() bool {
	var failed []func(Outcome)
	c.mu.Lock()
	for now := time.Now(); len(c.calls) > 0 && now.Sub(c.calls[0].born) > requestTimeout; c.calls = c.calls[1:] {
		if call := c.calls[0]; call.stream == 0 {
			failed = append(failed, call.done)
		} else if c.started--; c.open[call.stream] != nil {
			delete(c.open, call.stream)
			failed, c.expired = append(failed, call.done), append(c.expired, call.stream)
		}
	}
	alive := c.open != nil
	c.mu.Unlock()
	c.signal()
	for _, done := range failed {
		done(Failed)
	}
	return alive
}

func (c *grpcWire) write(conn net.Conn) {
	go func() {
		for c.expire() {
			time.Sleep(20 * time.Millisecond)
		}
	}()
	out := bytes.NewBufferString(http2.ClientPreface)
	w := &grpcWriter{wire: c, framer: http2.NewFramer(out, nil), connected: time.Now(), next: 1}
	w.headers = hpack.NewEncoder(&w.block)
	err := errors.Join(w.framer.WriteSettings(), w.framer.WriteSettingsAck(), w.framer.WriteWindowUpdate(0, 1<<31-1-grpcInitialWindow))
	for ; err == nil; err = w.encode() {
		if out.Len() == 0 {
			<-c.changed
		} else if _, err := out.WriteTo(conn); err != nil {
			break
		}
	}
	conn.Close() // the reader fails the sends
}

// grpcWriter is the state of grpcWire.write.
type grpcWriter struct {
	wire      *grpcWire
	framer    *http2.Framer
	headers   *hpack.Encoder
	block     bytes.Buffer
	data      []byte
	connected time.Time
	next      uint32
}

// encode adds the frames of the next write.
func (w *grpcWriter) encode() (err error) {
	const perWrite, prefixBytes = 64, 5
	c := w.wire
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		return net.ErrClosed
	}
	for _, stream := range c.expired {
		err = errors.Join(err, w.framer.WriteRSTStream(stream, http2.ErrCodeCancel))
	}
	c.expired = nil
	for n := 0; n < perWrite && err == nil && c.started < len(c.calls) && len(c.open) < grpcStreamsMax && c.window > 2*len(c.message.GetBody()); n++ {
		call := &c.calls[c.started]
		call.stream, c.open[w.next] = w.next, call.done
		c.started, w.next = c.started+1, w.next+2

		w.block.Reset()
		left := requestTimeout - max(w.connected.Sub(call.born), 0)
		for _, f := range c.fields {
			err = errors.Join(err, w.headers.WriteField(f))
		}
		err = errors.Join(err, w.headers.WriteField(hpack.HeaderField{Name: "grpc-timeout", Value: fmt.Sprint(max(left.Milliseconds(), 1), "m"), Sensitive: true}))
		c.message.SystemProperties.BornTimestamp = timestamppb.New(call.born)
		data, failure := proto.MarshalOptions{}.MarshalAppend(append(w.data[:0], make([]byte, prefixBytes)...), &v2.SendMessageRequest{Messages: []*v2.Message{c.message}})
		binary.BigEndian.PutUint32(data[1:], uint32(len(data)-prefixBytes))
		w.data, c.window = data, c.window-len(data)
		err = errors.Join(err, failure,
			w.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: call.stream, BlockFragment: w.block.Bytes(), EndHeaders: true}),
			w.framer.WriteData(call.stream, true, data))
	}
	return err
}

func (c *grpcWire) read(conn net.Conn) {
	framer := http2.NewFramer(nil, bufio.NewReaderSize(conn, 64<<10))
	framer.SetReuseFrames()
	for {
		frame, err := framer.ReadFrame()
		if err != nil {
			return
		}
		switch f := frame.(type) {
		case *http2.DataFrame:
			c.finish(f.StreamID, outcomeOf(f.Data()))
		case *http2.HeadersFrame:
			if f.StreamEnded() {
				c.finish(f.StreamID, Failed) // unless it had a response
			}
		case *http2.RSTStreamFrame:
			c.finish(f.StreamID, Failed)
		case *http2.WindowUpdateFrame:
			if f.StreamID == 0 {
				c.mu.Lock()
				c.window += int(f.Increment)
				c.mu.Unlock()
				c.signal()
			}
		}
	}
}

func outcomeOf(data []byte) Outcome {
	var resp v2.SendMessageResponse
	switch err := proto.Unmarshal(data[min(len(data), 5):], &resp); {
	case err == nil && resp.GetStatus().GetCode() == v2.Code_OK:
		return Acknowledged
	case err == nil && resp.GetStatus().GetCode() == v2.Code_TOO_MANY_REQUESTS:
		return Refused
	}
	return Failed
}

func (c *grpcWire) finish(stream uint32, o Outcome) {
	c.mu.Lock()
	done := c.open[stream]
	delete(c.open, stream)
	c.mu.Unlock()
	if done != nil {
		c.signal()
		done(o)
	}
}

func (c *grpcWire) end() {
	c.mu.Lock()
	open, unstarted := c.open, c.calls[c.started:]
	c.open, c.calls, c.started = nil, nil, 0
	c.mu.Unlock()
	c.signal()
	for _, done := range open {
		done(Failed)
	}
	for _, call := range unstarted {
		call.done(Failed)
	}
}
