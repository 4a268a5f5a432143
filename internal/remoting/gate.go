package remoting

import (
	"context"
	"fmt"

	"github.com/quorate/quorate/internal/base/hostlist"
	"github.com/quorate/quorate/internal/protocol"
)

// Gate decides whether a request may reach its route. It returns nil to admit the request, or the response that refuses it.
// It runs on the connection's reader goroutine, before admission control, and must not wait for other requests.
type Gate func(*Exchange) *Reply

// gated is the part of an Exchange that a Gate uses.
type gated struct {
	caller    any
	responded func(protocol.ResponseCode)
	precheck  func(context.Context) *Reply
	recheck   func() *Reply
	diverted  bool
}

// Denied is the response to a request that failed step: protocol.DeniedAuthentication or protocol.DeniedAuthorization.
func Denied(step, format string, args ...any) *Reply {
	return &Reply{Code: protocol.NoPermission, Remark: fmt.Sprintf(format, args...), Ext: protocol.ExtFields{}.Add(protocol.FieldDenied, step)}
}

// Certified reports whether the peer has a verified client certificate, because its port accepts no others.
func (c *Conn) Certified() bool { return c.end.tls.VerifiesClients() }

// CheckPeer returns an error if the socket's peer is not in hosts, and has neither cluster credentials nor a verified certificate.
func (c *Conn) CheckPeer(hosts *hostlist.List) error {
	if c.Member() || c.Relayed() || c.Certified() {
		return nil
	}
	return hosts.Check(c.socket.Addr())
}

// CheckHosts is CheckPeer, and also checks the client that the peer names. A PROXY header needs no proof, because it can only
// take the right away.
func (c *Conn) CheckHosts(hosts *hostlist.List) error {
	if err := c.CheckPeer(hosts); err != nil || c.remote == c.socket || c.Certified() {
		return err
	}
	return hosts.Check(c.remote.Addr())
}

// Diverted reports whether the request goes to the handler given to Route.Unless.
func (x *Exchange) Diverted() bool { return x.gated.diverted }

// SetCaller records the identity that a Gate has established.
func (x *Exchange) SetCaller(caller any) { x.gated.caller = caller }

// Caller returns the value of SetCaller, or nil.
func (x *Exchange) Caller() any { return x.gated.caller }

// Caller returns the value of Exchange.SetCaller, or nil.
func (c Call[H]) Caller() any {
	if c.exchange == nil {
		return nil
	}
	return c.exchange.gated.caller
}

// OnResponse has fn called with the request's outcome, before the response is queued.
func (x *Exchange) OnResponse(fn func(protocol.ResponseCode)) { x.gated.responded = fn }

// Precheck adds a check that may read from disk. It runs just before the handler, on the handler's goroutine.
func (x *Exchange) Precheck(fn func(context.Context) *Reply) { x.gated.precheck = fn }

// Recheck adds a check for the moment of the response, as a long poll needs. A refusal replaces the response.
func (x *Exchange) Recheck(fn func() *Reply) { x.gated.recheck = fn }

// prechecked responds to the request if its Precheck refuses it.
func (x *Exchange) prechecked(ctx context.Context) bool {
	return x.gated.precheck == nil || x.passes(func(x *Exchange) *Reply { return x.gated.precheck(ctx) })
}

// conclude applies Recheck and OnResponse, and returns the response to send.
func (x *Exchange) conclude(r *Reply) *Reply {
	if x.gated.recheck != nil && r != NoReply {
		if refusal := x.gated.recheck(); refusal != nil {
			if r.Done != nil {
				r.Done()
			}
			r = refusal
		}
	}
	if x.gated.responded != nil {
		x.gated.responded(r.Code)
	}
	return r
}

// passes responds to the request unless gate admits it. A gate that panics admits nothing.
func (x *Exchange) passes(gate Gate) bool {
	defer x.recoverPanic()
	refusal := gate(x)
	if refusal != nil {
		x.Respond(refusal)
	}
	return refusal == nil
}
