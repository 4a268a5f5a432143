package operation

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// Actions of QUORATE_CLAIM.
const (
	ActionTake    = "take"
	ActionRenew   = "renew"
	ActionRecord  = "record"
	ActionRelease = "release" // keeps the record
	ActionFinish  = "finish"  // deletes it
)

const (
	// Field has an operation's id in the requests that are Fenced.
	Field = "quorateOperation"
	// Period is how long a claim lasts without a renewal.
	Period = 15 * time.Second
	// RecordsMax and RecordBytesMax keep a replica group's records far below the size of a frame.
	RecordsMax     = 128
	RecordBytesMax = 8 << 10

	subjectBytesMax = 255
)

// Fenced reports whether a master refuses such a request from an operation that has lost its claim.
func Fenced(code protocol.RequestCode) bool {
	return slices.Contains([]protocol.RequestCode{
		protocol.CodeQuorateChangeScaling, protocol.CodeUpdateAndCreateStaticTopic, protocol.CodeQuorateChangeMirror, protocol.CodeUpdateAndCreateSubscriptionGroup,
	}, code)
}

// Invoke is remoting.InvokeTyped. It adds Field to a change for a replica group that the operation of ctx has claimed.
func Invoke(ctx context.Context, rc *remoting.Client, addr string, req protocol.Request, body []byte, header any) ([]byte, error) {
	r := runOf(ctx)
	if r == nil || !Fenced(req.Code()) || !slices.ContainsFunc(r.claims, func(c *claim) bool { return c.covers(addr) }) {
		return remoting.InvokeTyped(ctx, rc, addr, req, body, header)
	}
	cmd := protocol.NewRequest(req, body)
	cmd.Ext = cmd.Ext.Add(Field, r.record.ID)
	response, err := rc.Invoke(ctx, addr, cmd)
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
