// Package staged appends the records of a master's own state without waiting, for callers that hold a lock and wait for the
// acknowledgement afterwards.
package staged

import (
	"errors"

	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// NotMaster returns the response that makes proxies and forwarding brokers try the next master, or nil for any other error.
// It is for requests whose repetition loses no message.
func NotMaster(err error) *remoting.Reply {
	refused, ok := errors.AsType[*write.Error](err)
	if !ok || refused.Stage != write.Authority {
		return nil
	}
	return &remoting.Reply{
		Code: protocol.ServiceNotAvailable, Remark: refused.Error(),
		Ext: protocol.ExtFields{}.Add(protocol.FieldPassedOn, protocol.PassedOnUnstored),
	}
}
