package remoting

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/protocol"
)

// Invoker sends a request and waits for its response, as Client does.
type Invoker interface {
	Invoke(ctx context.Context, addr string, cmd *protocol.Command) (*protocol.Command, error)
}

// ErrNoBody is a successful response without the JSON body that the caller expects.
var ErrNoBody = errors.New("the response has no body")

// InvokeTyped sends a typed request, and returns the response's body. A code other than Success becomes a *protocol.Error. Unless
// header is nil, the response's header is decoded into it.
func InvokeTyped(ctx context.Context, c Invoker, addr string, req protocol.Request, send []byte, header any) ([]byte, error) {
	response, err := c.Invoke(ctx, addr, protocol.NewRequest(req, send))
	switch {
	case err != nil:
		return nil, err
	case response.Code != int32(protocol.Success):
		return nil, &protocol.Error{Code: protocol.ResponseCode(response.Code), Remark: string(response.Remark)}
	case header != nil:
		if err := protocol.DecodeHeader(response.Ext, header); err != nil {
			return nil, fmt.Errorf("response: %w", err)
		}
	}
	return response.Body, nil
}

// InvokeJSON is InvokeTyped, and decodes the response's JSON body into body unless that is nil.
func InvokeJSON(ctx context.Context, c Invoker, addr string, req protocol.Request, send []byte, header, body any) error {
	text, err := InvokeTyped(ctx, c, addr, req, send, header)
	switch {
	case err != nil || body == nil:
		return err
	case len(text) == 0:
		return ErrNoBody
	}
	if err := fastjson.Unmarshal(text, body); err != nil {
		return fmt.Errorf("malformed response: %w", err)
	}
	return nil
}

// JSONReply returns a successful reply with a JSON body.
func JSONReply(body any) (*Reply, error) {
	text, err := fastjson.Marshal(body)
	return &Reply{Body: text}, err
}

// WithField returns an Invoker that adds a header field to each request.
func WithField(next Invoker, key, value string) Invoker { return fieldAdder{next, key, value} }

type fieldAdder struct {
	next       Invoker
	key, value string
}

func (a fieldAdder) Invoke(ctx context.Context, addr string, cmd *protocol.Command) (*protocol.Command, error) {
	cmd.Ext = cmd.Ext.Add(a.key, a.value)
	return a.next.Invoke(ctx, addr, cmd)
}
