package remoting

import (
	"net"
	"time"
)

// readSocket is the read loop of an accepted plain TCP connection.
//
// A short read has drained the socket, so a second one would only return EAGAIN; the poller reports what arrives later. RawConn.Read
// forgets those reports when it is called, which is why the whole loop runs inside one call. A FIN or RST that arrived together
// with the data is not reported again. The second read is therefore skipped only if a response is due: writing it to a peer that
// has closed provokes an error or a new report. A peer that has only half-closed gets its response and then the idle timeout.
func (c *Conn) readSocket() (err error) {
	in := &c.in
	c.readerOwns.Store(true)
	in.compact()
	waitErr := in.raw.Read(func(fd uintptr) (finished bool) {
		for !c.closed.Load() {
			if !in.readReady(fd) {
				return false
			}
			if err = in.filled(); err != nil {
				err = readError(err)
				return true
			}
			drained := in.w < len(in.buf)
			c.responseDue = false
			if err = c.serveBuffered(); err != nil {
				return true
			}
			in.compact()
			if drained && c.responseDue {
				in.idle()
				return false
			}
			c.yield()
		}
		err = ErrClosed
		return true
	})
	if waitErr != nil {
		return readError(waitErr)
	}
	return err
}

// interrupt ends a connection for the peer, the reader and the writer. Close would wait for RawConn.Read to return, and the
// caller may be running inside it.
func interrupt(tcp *net.TCPConn) {
	_ = tcp.SetDeadline(time.Unix(1, 0)) // both fail only if the connection has ended already
	_ = tcp.CloseWrite()
}

// closeSocket releases the descriptor after readSocket.
func (c *Conn) closeSocket() {
	if c.resets != nil {
		_ = c.resets.SetLinger(-1) // that closer may not have got this far
	}
	_ = c.net.Close() // the connection is given up either way
}
