package forward

import (
	"bytes"
	"container/list"
	"hash/crc32"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/ha"
	"github.com/quorate/quorate/internal/protocol"
	requests "github.com/quorate/quorate/internal/protocol/request"
	"github.com/quorate/quorate/internal/remoting"
)

// Result is how a request ended: with a broker's response or with an error.
type Result struct {
	// Response is valid during the callback only, except for its body if OwnsBody is set.
	Response *protocol.Command
	OwnsBody bool
	Err      error
	// Batch, if not nil, is flushed after the responses that arrived together.
	Batch *remoting.Batch
}

const (
	// requestBytes approximates a request's bookkeeping.
	requestBytes = 512
	// responseTimeout is how long a broker may leave a request unanswered before its connection counts as dead.
	responseTimeout = time.Minute
	// suspendMax bounds a long poll.
	suspendMax = 10 * time.Minute
	// Bits of a pull's sysFlag.
	pullCommit, pullSuspend = 1, 2
)

func kindOf(code int32) requests.Kind { return requests.RuleOf(protocol.RequestCode(code)).Kind }

// request is an unfinished request. Its link's mutex guards it.
type request struct {
	cmd     protocol.Command
	buffer  []byte // holds the bytes of cmd
	done    func(Result)
	element *list.Element
	bytes   int64
	queue   uint32 // hash of a send's topic and queue; a collision only prevents a repeat
	kind    requests.Kind

	// Of a send that may be shed.
	cost          int64 // while its link's queue counts it
	deadline      time.Time
	deadlineField int // index in cmd.Ext
	deadlineText  [24]byte

	received  time.Time
	suspend   time.Duration // of a long poll
	sendBy    time.Time     // it is not sent after this
	answerBy  time.Time     // it is not awaited after this
	notBefore time.Time     // pause after a refusal
	refusal   *protocol.Command
	cancel    <-chan struct{} // it is not sent once this is closed; may be nil

	oneway    bool // the client expects no response
	outlives  bool // see requests.OutlivesClient
	replay    bool // a heartbeat that the proxy repeats for the client
	inFlight  bool
	attempted bool
	probe     bool // sent alone, to learn whether the broker accepts sends
	uncertain bool // an attempt may have taken effect
	overtaken bool // a later send to its queue may be stored, so a repeat would reorder them
}

func newRequest(cmd *protocol.Command, hop protocol.ExtFields, received time.Time, hold time.Duration, done func(Result)) *request {
	r := copyRequest(cmd, hop)
	r.done, r.kind, r.oneway, r.received = done, kindOf(cmd.Code), cmd.Oneway(), received
	r.outlives = requests.OutlivesClient(cmd)
	r.cmd.Flag &^= protocol.FlagOneway // only a response shows that a former master refused it
	r.sendBy, r.answerBy = received.Add(hold), received.Add(hold+responseTimeout)
	switch r.kind {
	case requests.Send:
		r.queue = crc32.Update(crc32.ChecksumIEEE(Field(cmd, "b", "topic")), crc32.IEEETable, Field(cmd, "e", "queueId"))
	case requests.Pull:
		if Number(cmd, "sysFlag")&pullSuspend != 0 || Number(cmd, "pollTime") > 0 {
			r.suspend = time.Duration(min(max(Number(cmd, "suspendTimeoutMillis", "pollTime"), 0), suspendMax.Milliseconds())) * time.Millisecond
			r.sendBy, r.answerBy = r.sendBy.Add(r.suspend+hold), r.answerBy.Add(r.suspend+hold)
		}
	case requests.Lock:
		r.sendBy = received.Add(hold / 3)
	default:
	}
	if r.urgent() {
		r.answerBy = r.sendBy
	}
	if requests.Unanswered(cmd) {
		r.cmd.Flag |= protocol.FlagOneway
	}
	return r
}

func (r *request) endsTransaction() bool {
	return protocol.RequestCode(r.cmd.Code) == protocol.CodeEndTransaction
}

// urgent requests fail before the client's timeout even while they are in flight. A Java consumer closes its connection
// after a timeout, which would remove it from its group.
func (r *request) urgent() bool {
	return !r.replay && r.kind != requests.Send && r.kind != requests.Pull && r.kind != requests.Reply && r.kind != requests.Other
}

// repeatable reports whether another attempt is allowed. One-way sends stay at most once.
func (r *request) repeatable() bool {
	select {
	case <-r.cancel:
		return false
	default:
	}
	once := r.kind == requests.Other || r.kind == requests.Reply || r.kind == requests.Send && r.oneway
	return !r.overtaken && (!r.uncertain || !once)
}

// refreshPull keeps a delayed long poll within the client's timeout. A repeated pull also loses its offset commit, which
// may be older than one that the client has made since.
func (r *request) refreshPull(now time.Time) {
	if r.attempted {
		r.set("sysFlag", Number(&r.cmd, "sysFlag")&^pullCommit)
	}
	if waited := now.Sub(r.received); r.suspend > 0 && waited > pauseMin {
		left := max(r.suspend-waited, time.Millisecond).Milliseconds()
		r.set("suspendTimeoutMillis", left)
		r.set("pollTime", left)
		r.set("bornTime", now.UnixMilli()) // RocketMQ counts pollTime from it
	}
}

func (r *request) set(key string, value int64) {
	r.keepSigned(key)
	for i := range r.cmd.Ext {
		if string(r.cmd.Ext[i].Key) == key {
			r.cmd.Ext[i].Value = strconv.AppendInt(nil, value, 10)
		}
	}
}

// verdict classifies a response.
type verdict uint8

const (
	final       verdict = iota // the client gets it
	refused                    // no effect, and a master may accept it soon
	interrupted                // the broker lost its role while executing it
)

// judge classifies a response. A new master refuses with general codes until its replicas connect, so those count as
// temporary during a failover only.
func (r *request) judge(resp *protocol.Command, failover bool) verdict {
	switch code := protocol.ResponseCode(resp.Code); {
	case code == protocol.Success:
		return final
	case code == protocol.GoAway, r.replay && code == protocol.SystemBusy:
		return refused
	case unstored(resp):
		if r.kind != requests.Send || code == protocol.ServiceNotAvailable || failover && (code == protocol.SystemError || code == protocol.SlaveNotAvailable) {
			return refused
		}
	case r.kind == requests.Other || r.kind == requests.Reply:
	case code == protocol.SlaveNotAvailable && r.kind == requests.Idempotent:
		return refused
	case code == protocol.ServiceNotAvailable:
		return interrupted
	case failover && code == protocol.SystemError && (r.kind == requests.SendBack || r.endsTransaction()):
		return interrupted
	case failover && r.kind != requests.Send && bytes.Contains(resp.Remark, []byte(ha.ErrInSyncNotEnough.Error())):
		return interrupted // no release labels this refusal of a pop or an ack, whose record may be appended already
	}
	return final
}

func unstored(resp *protocol.Command) bool {
	return string(Field(resp, protocol.FieldPassedOn)) == protocol.PassedOnUnstored
}

// stored reports whether the response to a send names the message's position.
func stored(resp *protocol.Command) bool {
	switch protocol.ResponseCode(resp.Code) {
	case protocol.Success:
		return true
	case protocol.FlushDiskTimeout, protocol.FlushSlaveTimeout, protocol.SlaveNotAvailable:
		return !unstored(resp)
	default:
		return false
	}
}

// Field returns the first non-empty header field among keys, without copying it.
func Field(cmd *protocol.Command, keys ...string) []byte {
	for _, key := range keys {
		if value, _ := cmd.Ext.Lookup(key); len(value) > 0 {
			return value
		}
	}
	return nil
}

// Number is Field for an integer. It returns 0 for a malformed one, which is left for the broker to reject.
func Number(cmd *protocol.Command, keys ...string) int64 {
	n, err := strconv.ParseInt(string(Field(cmd, keys...)), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// wasRefused reports whether the last attempt is known to have had no effect.
func (r *request) wasRefused() bool {
	return r.refusal != nil && (unstored(r.refusal) || r.refusal.Code == int32(protocol.GoAway))
}
