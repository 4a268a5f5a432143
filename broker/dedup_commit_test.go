package broker_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/broker/topic"
	"github.com/quorate/quorate/message"
)

func TestCommitWithoutOpRecordIsNotStoredAgain(t *testing.T) {
	for name, checked := range map[string]bool{"first half message": false, "copy made by a check": true} {
		t.Run(name, func(t *testing.T) {
			n := startDedup(t)
			half := n.try(attempt{properties: "TRAN_MSG=true PGROUP=pg"})
			record := n.awaitRecord(topic.Half, 0)
			m, offset := record.Message(), record.PhysicalOffset
			write := func() int64 {
				at, err := n.b.Store().Append(&m, func() error { return nil })
				require.NoError(t, err)
				return at.Begin
			}
			if checked {
				m.Properties = m.Properties.Set(message.PreparedQueueOffset, "0").Set(message.TransactionCheckTime, "1")
				offset = write()
			}
			m.Topic, m.SysFlag, m.PreparedTransactionOffset = "T", message.TransactionCommit, offset
			write()
			n.restart()

			n.endTransaction(half, message.TransactionCommit)
			require.EqualValues(t, 1, n.try(attempt{}).QueueOffset, "the transaction was delivered once")
		})
	}
}

func TestEqualTransactionsAreEachCommitted(t *testing.T) {
	n := startDedup(t)
	resend := attempt{group: "ReSendMsgById", properties: "TRAN_MSG=true PGROUP=pg"}
	first, second := n.try(resend), n.try(resend)
	n.endTransaction(first, message.TransactionCommit)
	n.endTransaction(second, message.TransactionCommit)
	require.EqualValues(t, 2, n.try(attempt{}).QueueOffset)
}
