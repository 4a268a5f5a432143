package request

import "github.com/quorate/quorate/protocol"

// FromGoClient reports whether rocketmq-client-go sent cmd.
func FromGoClient(cmd *protocol.Command) bool {
	return cmd.Language == protocol.Go && cmd.Version < protocol.Version4_9_4
}

// OutlivesClient reports whether cmd may be one-way, and so must be carried out even if its client has disconnected.
// rocketmq-client-go never sets the one-way flag.
func OutlivesClient(cmd *protocol.Command) bool {
	if cmd.Oneway() || !FromGoClient(cmd) {
		return cmd.Oneway()
	}
	switch code := protocol.RequestCode(cmd.Code); code {
	case protocol.CodeUpdateConsumerOffset, protocol.CodeEndTransaction, protocol.CodeUnlockBatchMQ:
		return true
	default:
		return RuleOf(code).Kind == Send
	}
}
