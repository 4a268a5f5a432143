package remoting

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/base/socket"
	"github.com/quorate/quorate/internal/protocol"
)

const (
	// outFlushBytes: answers beyond this leave while the reader still serves its batch.
	outFlushBytes = 64 << 10
	// outBufferBytesKept bounds the buffer that a pooled batch keeps.
	outBufferBytesKept = 128 << 10
	// outCopyBytesMax: a body given away above this is written from where it is.
	outCopyBytesMax = 8 << 10
	// outUncountedBytes may be queued without taking the lock of the shared budget.
	outUncountedBytes = 8 << 10
	// outRounds is how many batches a goroutine writes for others before it leaves the rest to one of the connection.
	outRounds = 4
	// outChunkBytes is written at once where a write may block, so that progress can be seen.
	outChunkBytes = 256 << 10
)

// outBatch is frames that leave together. Pooled.
type outBatch struct {
	buf    []byte    // frames, except for
	parts  []outPart // pieces that belong at certain places between them
	done   []func()  // called when written or dropped
	bytes  int64
	kept   []claimed // frames that may leave only while their claim holds, in order
	claims []claimed // of kept, those that have not left
	sent   int64     // bytes that were handed over
	laid   [][]byte  // buf and parts in order, once writing began
	pieces [][]byte  // the end of laid that remains to be written
	vec    socket.Vector
}

type outPart struct {
	at   int // in buf
	data []byte
}

var outBatches = sync.Pool{New: func() any { return new(outBatch) }}

// begin lays out the pieces.
func (b *outBatch) begin() {
	at := 0
	for _, p := range b.parts {
		if p.at > at {
			b.laid = append(b.laid, b.buf[at:p.at])
			at = p.at
		}
		if len(p.data) > 0 {
			b.laid = append(b.laid, p.data)
		}
	}
	if at < len(b.buf) {
		b.laid = append(b.laid, b.buf[at:])
	}
	b.pieces, b.claims = b.laid, b.kept
}

// wrote drops n bytes from the front of pieces, returning what is left.
func wrote(pieces [][]byte, n int) [][]byte {
	for n > 0 && n >= len(pieces[0]) {
		n -= len(pieces[0])
		pieces = pieces[1:]
	}
	if n > 0 {
		pieces[0] = pieces[0][n:]
	}
	return pieces
}

// recycle calls what waits for the batch and returns it to the pool.
func (b *outBatch) recycle() {
	for _, done := range b.done {
		done()
	}
	clear(b.done)
	clear(b.parts)
	clear(b.laid)
	clear(b.kept)
	b.buf, b.parts, b.done, b.laid, b.pieces, b.bytes = b.buf[:0], b.parts[:0], b.done[:0], b.laid[:0], nil, 0
	b.kept, b.claims, b.sent = b.kept[:0], nil, 0
	if cap(b.buf) > outBufferBytesKept {
		b.buf = nil
	}
	outBatches.Put(b)
}

// outbound is the write queue of a connection, and the right to write. At most one goroutine has that right (writing). It
// is taken by whoever queues something and finds it free, unless somebody is known to flush soon: the reader at the end of
// its batch (reading), or whoever promised to (owed: a Batch, a handler). A TCP connection is written without blocking; what the socket does
// not take is left to a goroutine that lives until the queue is empty.
type outbound struct {
	c         *Conn
	dst       io.Writer
	raw       syscall.RawConn
	stream    socket.Stream
	stalledAt atomic.Int64 // since when the peer takes nothing, 0: it does

	mu      sync.Mutex
	changed sync.Cond // writing, queued or closed changed
	closed  error
	closing error // close with it when the queue is empty
	pending *outBatch
	queued  int64 // bytes in pending and in the batch being written
	held    share // queued, once it exceeds outUncountedBytes
	writing bool
	reading bool
	owed    bool

	// Of the goroutine that writes.
	current  *outBatch
	blocking bool
	failed   error
	ready    func(fd uintptr) bool
}

func (o *outbound) open(c *Conn) {
	o.c = c
	o.held = share{conn: c, budget: &c.end.budgets.unsent}
	o.changed.L = &o.mu
	o.ready = o.writeReady
}

// answer queues the answer to x. See Exchange.respond.
func (c *Conn) answer(x *Exchange, r *Reply, later, owned bool) (owes bool) {
	cmd := protocol.Command{
		Code:          int32(r.Code),
		Language:      protocol.Go,
		Version:       protocol.ServerVersion,
		Opaque:        x.Command.Opaque,
		Flag:          protocol.FlagResponse,
		Serialization: x.Command.Serialization,
		Ext:           r.Ext,
		ExtJSON:       r.ExtJSON,
	}
	if r.Remark != "" {
		cmd.Remark = []byte(r.Remark)
	}
	if r.Header != nil {
		cmd.Ext = append(protocol.AppendHeader(nil, r.Header), r.Ext...)
	}
	return c.out.answer(&cmd, r, later, owned)
}

func (o *outbound) answer(cmd *protocol.Command, r *Reply, later, owned bool) (owes bool) {
	o.mu.Lock()
	if o.closed != nil {
		o.mu.Unlock()
		if r.Done != nil {
			r.Done()
		}
		return false
	}
	b := o.batch()
	before := b.bytes
	b.add(cmd, r, owned)
	o.queued += b.bytes - before
	o.count()
	if o.c.channel.of != nil {
		o.offer(b.bytes-before, later)
		return later
	}
	tooMuch := o.queued > o.c.end.limits.WriteQueueBytesMax
	mine := o.mayWrite(later)
	owes = later && !o.owed && !o.writing && !o.reading
	o.owed = o.owed || owes
	o.mu.Unlock()
	switch {
	case tooMuch:
		if mine {
			o.yieldWriting()
		}
		o.c.Close(fmt.Errorf("%w: more than %d bytes queued", ErrSlowReader, o.c.end.limits.WriteQueueBytesMax))
	case mine:
		o.write()
	}
	return owes
}

// count charges a server's queue to the budget of unsent responses, which closes the connections that it evicts. Under mu.
func (o *outbound) count() {
	if o.queued > outUncountedBytes && o.closed == nil && o.c.end.server {
		o.held.set(o.queued)
	} else {
		o.held.set(0)
	}
}

// batch returns the batch to add to. Under mu.
func (o *outbound) batch() *outBatch {
	if o.pending == nil {
		o.pending = outBatches.Get().(*outBatch)
	}
	return o.pending
}

// mayWrite takes the right to write when nobody else is going to. Under mu.
func (o *outbound) mayWrite(later bool) bool {
	if o.writing || (later || o.reading) && o.waitingBytes() < outFlushBytes {
		return false
	}
	o.writing = true
	return true
}

// waitingBytes is what was queued since the last write began. Under mu.
func (o *outbound) waitingBytes() (n int64) {
	if o.pending != nil {
		n = o.pending.bytes
	}
	if t := o.c.trunk.Load(); t != nil {
		n += t.out.readyBytes
	}
	return n
}

// add encodes one frame.
func (b *outBatch) add(cmd *protocol.Command, r *Reply, owned bool) {
	start, size := len(b.buf), len(r.Body)
	if r.Body == nil {
		for _, p := range r.Parts {
			size += len(p)
		}
	}
	b.buf = protocol.AppendFrameHead(b.buf, cmd, size)
	if len(b.buf)-start+size > protocol.FrameBytesMax {
		*cmd = protocol.Command{
			Code: int32(protocol.SystemError), Language: cmd.Language, Version: cmd.Version, Opaque: cmd.Opaque, Flag: cmd.Flag,
			Serialization: cmd.Serialization, Remark: []byte("response exceeds the 16 MiB frame limit; request less data"),
		}
		b.buf = protocol.AppendFrameHead(b.buf[:start], cmd, 0)
		r, size = &Reply{Done: r.Done}, 0
	}
	switch {
	case r.Body == nil && size <= outCopyBytesMax: // one piece takes a cheaper system call, and one TLS record
		for _, p := range r.Parts {
			b.buf = append(b.buf, p...)
		}
		size = 0
	case r.Body == nil:
		for _, p := range r.Parts {
			b.parts = append(b.parts, outPart{len(b.buf), p})
		}
	case owned && len(r.Body) > outCopyBytesMax:
		b.parts = append(b.parts, outPart{len(b.buf), r.Body})
	default:
		b.buf = append(b.buf, r.Body...)
		size = 0
	}
	if r.Done != nil {
		b.done = append(b.done, r.Done)
	}
	frame := int64(len(b.buf) - start + size)
	if r.Claim.Holder != nil {
		b.kept = append(b.kept, claimed{claim: r.Claim, from: b.bytes, to: b.bytes + frame, opaque: cmd.Opaque, serialization: cmd.Serialization})
	}
	b.bytes += frame
}

// errNotSent: the connection was closed before the request was queued, so that it may be sent elsewhere.
var errNotSent = errors.New("not sent")

// send queues a request of ours. It copies cmd.
func (c *Conn) send(cmd *protocol.Command, opaque, flag int32) error {
	return c.queue(cmd, opaque, flag, false)
}

// queue is send; with later, the caller will call flushOwed.
func (c *Conn) queue(cmd *protocol.Command, opaque, flag int32, later bool) error {
	own := *cmd
	own.Opaque = opaque
	own.Flag |= flag
	o := &c.out
	o.mu.Lock()
	if o.closed != nil {
		defer o.mu.Unlock()
		return fmt.Errorf("%w: %w", errNotSent, closedBy(o.closed))
	}
	if o.queued > o.c.end.limits.WriteQueueBytesMax || o.c.channel.paused && !o.c.end.server && !own.Response() {
		defer o.mu.Unlock()
		return fmt.Errorf("%w: %d bytes queued", ErrSlowReader, o.queued)
	}
	b := o.batch()
	start := len(b.buf)
	b.buf = protocol.AppendFrameHead(b.buf, &own, len(own.Body))
	size := len(b.buf) - start + len(own.Body)
	if size > protocol.FrameBytesMax {
		b.buf = b.buf[:start]
		o.mu.Unlock()
		return fmt.Errorf("request %d: %w: %d bytes exceed the limit of %d", cmd.Code, protocol.ErrFrame, size, protocol.FrameBytesMax)
	}
	if len(own.Body) > outCopyBytesMax && start+size > outBufferBytesKept { // growing the buffer would copy a backlog again and again
		b.parts = append(b.parts, outPart{len(b.buf), bytes.Clone(own.Body)})
	} else {
		b.buf = append(b.buf, own.Body...)
	}
	b.bytes += int64(size)
	o.queued += int64(size)
	o.count()
	if c.channel.of != nil {
		o.offer(int64(size), later)
		return nil
	}
	mine := o.mayWrite(later)
	o.mu.Unlock()
	if mine {
		o.write()
	}
	return nil
}

// hold defers writing while the reader serves what it has buffered.
func (o *outbound) hold() {
	o.mu.Lock()
	o.reading = true
	o.mu.Unlock()
}

// unhold writes what was queued meanwhile. A server then waits until the peer has taken enough of it.
func (o *outbound) unhold() {
	o.mu.Lock()
	o.reading = false
	mine := !o.writing && o.waitingBytes() > 0 && o.closed == nil
	o.writing = o.writing || mine
	o.mu.Unlock()
	if mine {
		o.write()
	}
	if !o.c.end.server {
		return
	}
	o.mu.Lock()
	for o.queued > o.c.end.limits.WriteQueueBytesPause && o.closed == nil {
		o.changed.Wait()
	}
	o.mu.Unlock()
}

// flushOwed writes what a Batch queued.
func (c *Conn) flushOwed() {
	o := &c.Carrier().out
	o.mu.Lock()
	o.owed = false
	mine := !o.writing && !o.reading && o.waitingBytes() > 0 && o.closed == nil
	o.writing = o.writing || mine
	o.mu.Unlock()
	if mine {
		o.write()
	}
}

// write writes until the queue is empty, without blocking. The caller has the right to write, which ends or passes on.
func (o *outbound) write() {
	if o.raw != nil {
		for range outRounds {
			b := o.take()
			if b == nil {
				return
			}
			if !o.tryWrite(b, false) {
				break
			}
		}
	}
	o.c.end.goroutines.Add(1) // above zero: the reader waits for the end of writing
	go o.drain()
}

// drain writes until the queue is empty, waiting for the peer.
func (o *outbound) drain() {
	defer o.c.end.goroutines.Done()
	for {
		b := o.current
		if b == nil {
			if b = o.take(); b == nil {
				return
			}
		}
		if o.raw != nil {
			o.tryWrite(b, true)
		} else {
			o.copyOut(b)
		}
	}
}

// take returns the next batch to write; nil ends the right to write.
func (o *outbound) take() *outBatch {
	o.mu.Lock()
	t := o.c.trunk.Load()
	if t != nil && t.collect() {
		o.batch()
	}
	b, closing := o.pending, o.closing
	o.pending = nil
	if b == nil || o.closed != nil {
		o.writing = false
		o.changed.Broadcast()
		o.mu.Unlock()
		if b != nil {
			b.recycle()
		}
		if closing != nil {
			o.c.Close(closing)
		}
		return nil
	}
	o.mu.Unlock()
	if t != nil {
		t.fill(b)
	}
	b.begin()
	return b
}

// tryWrite writes b to the socket, waiting for it if blocking; false: part of b is left in current.
func (o *outbound) tryWrite(b *outBatch, blocking bool) bool {
	o.current, o.blocking, o.failed = b, blocking, nil
	err := o.raw.Write(o.ready)
	if err == nil {
		err = o.failed
	}
	if err == nil && len(b.pieces) > 0 {
		return false
	}
	o.written(err)
	return true
}

// writeReady writes while the socket takes bytes; false means to wait until it does.
func (o *outbound) writeReady(fd uintptr) bool {
	b := o.current
	for len(b.pieces) > 0 {
		if len(b.claims) > 0 {
			if o.failed = b.recheck(o.stream.Committed()); o.failed != nil {
				return true
			}
		}
		n, again, err := o.stream.Write(fd, b.pieces, &b.vec)
		switch {
		case err != nil:
			o.failed = err
			return true
		case again:
			o.stalledAt.CompareAndSwap(0, o.c.since(time.Now()))
			return !o.blocking
		}
		b.pieces, b.sent = wrote(b.pieces, n), b.sent+int64(n)
		o.stalledAt.Store(0)
	}
	return true
}

// copyOut writes b where writing may block.
func (o *outbound) copyOut(b *outBatch) {
	o.current = b
	var err error
	for len(b.pieces) > 0 && err == nil {
		if len(b.claims) > 0 {
			if err = b.recheck(0); err != nil {
				break
			}
		}
		chunk := b.pieces[0][:min(len(b.pieces[0]), outChunkBytes)]
		o.stalledAt.Store(o.c.since(time.Now()))
		var n int
		n, err = o.dst.Write(chunk)
		o.stalledAt.Store(0)
		b.pieces, b.sent = wrote(b.pieces, n), b.sent+int64(n)
	}
	o.written(err)
}

// written ends the current batch.
func (o *outbound) written(err error) {
	b := o.current
	o.current = nil
	o.stalledAt.Store(0)
	o.c.wroteAt.Store(o.c.since(time.Now()))
	size := b.bytes
	b.recycle()
	o.mu.Lock()
	o.queued -= size
	o.held.progress = true
	o.count()
	o.changed.Broadcast()
	o.mu.Unlock()
	if err != nil {
		if errors.Is(err, net.ErrClosed) {
			err = ErrClosed
		}
		o.c.Close(fmt.Errorf("write: %w", err))
	}
}

// yieldWriting gives the right to write back unused.
func (o *outbound) yieldWriting() {
	o.mu.Lock()
	o.writing = false
	o.changed.Broadcast()
	o.mu.Unlock()
}

// close makes the queue refuse; false: it did already.
func (o *outbound) close(cause error) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed != nil {
		return false
	}
	o.closed = cause
	o.count()
	o.changed.Broadcast()
	return true
}

// closeWhenWritten closes the connection once everything queued was written.
func (o *outbound) closeWhenWritten(cause error) {
	o.mu.Lock()
	o.closing = cause
	now := !o.writing && o.waitingBytes() == 0
	o.mu.Unlock()
	if now {
		o.c.Close(cause)
	}
}

// abandon drops what nobody is going to write. After close.
func (o *outbound) abandon() {
	o.mu.Lock()
	var b *outBatch
	if !o.writing {
		b, o.pending = o.pending, nil
	}
	o.mu.Unlock()
	if b != nil {
		b.recycle()
	}
}

// waitIdle waits until nobody writes. After close, when writes fail at once.
func (o *outbound) waitIdle() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.writing {
		o.changed.Wait()
	}
}
