// Package admin has the administrative operations as Go functions. Most are one or a few requests to NameServers and brokers. It also
// has the rules of the health check, and workflows such as a roll, a replacement and a retirement. It prints nothing. The commands and the
// console share it, and only parse input and show results.
//
// Each further procedure is a package below it:
//
//   - metachange plans and applies changes of topics and consumer groups, and settingschange those of the cluster settings.
//   - resources exports and applies resource files, and builds on those two.
//   - mirror copies one cluster into another, and makes the cut-over.
//   - backupadmin has the operations on backups that need a running broker, such as restoring one topic.
//   - forget removes stopped brokers from the records of a cluster.
//   - confgen generates the configuration files of a cluster, and contexts is the user's file of saved clusters.
//   - retention derives how long a broker keeps the messages of a topic.
package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/cluster/nameservers"
	"github.com/quorate/quorate/internal/cluster/operation"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// requestTimeout bounds one request (RocketMQ DefaultMQAdminExt: 5 s).
const requestTimeout = 5 * time.Second

// Client sends administrative requests. Safe for concurrent use.
type Client struct {
	remoting    *remoting.Client
	nameServers []string
	proxies     []string
	onlyGiven   bool                    // see OnlyGivenNameServers
	ownShare    bool                    // see OwnShare
	lmqParent   string                  // see WithLMQParent
	responder   *atomic.Pointer[string] // the NameServer that lookups try first
}

// New uses rc for its connections and does not close it.
func New(rc *remoting.Client, nameServers []string) *Client {
	return &Client{remoting: rc, nameServers: slices.Clone(nameServers), responder: new(atomic.Pointer[string])}
}

// NameServers are the addresses in use.
func (c *Client) NameServers() []string { return slices.Clone(c.nameServers) }

// OwnShare returns a client whose lists have only what the caller may see, if it may not see everything. Such a list must not be
// used to copy or compare whole brokers.
func (c *Client) OwnShare() *Client {
	own := *c
	own.ownShare = true
	return &own
}

func (c *Client) invoker() remoting.Invoker {
	if c.ownShare {
		return remoting.WithField(c.remoting, protocol.FieldOwnShare, "true")
	}
	return c.remoting
}

// call sends one request; a JSON body of the answer is decoded into body unless that is nil.
func (c *Client) call(ctx context.Context, addr string, req protocol.Request, send []byte, header, body any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return requestError(operation.Invoke(ctx, c.invoker(), addr, req, send, header, body), req, addr)
}

// raw is call for answers that are not JSON.
func (c *Client) raw(ctx context.Context, addr string, req protocol.Request) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	answer, err := remoting.InvokeTyped(ctx, c.invoker(), addr, req, nil, nil)
	if err != nil {
		return nil, requestError(err, req, addr)
	}
	return answer, nil
}

// lookUp returns the JSON body of the first NameServer that responds.
func (c *Client) lookUp[T any](ctx context.Context, req protocol.Request) (T, error) {
	return firstResponse(ctx, c, func(ctx context.Context, addr string) (body T, err error) {
		err = c.call(ctx, addr, req, nil, nil, &body)
		return body, err
	})
}

// firstResponse queries the NameServers in order, but begins with the last one that succeeded, so that a silent one delays only
// one lookup. A refusal waits at most stragglerWait for the NameServers before it.
func firstResponse[T any](ctx context.Context, c *Client, query func(ctx context.Context, addr string) (T, error)) (T, error) {
	addrs := c.nameServers
	if last := c.responder.Load(); last != nil {
		i := slices.Index(addrs, *last)
		addrs = slices.Concat(addrs[i:], addrs[:i])
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	giveUp := sync.OnceValue(func() *time.Timer { return time.AfterFunc(stragglerWait, cancel) })
	defer func() { giveUp().Stop() }()
	return nameservers.Lookup(ctx, addrs, nameservers.UntilResponse, func(ctx context.Context, addr string) (T, error) {
		value, err := query(ctx, addr)
		if err == nil {
			c.responder.Store(&addr)
		} else if refused(err) {
			giveUp()
		}
		return value, err
	})
}

// Is reports whether err is an answer with one of the codes.
func Is(err error, codes ...protocol.ResponseCode) bool {
	return nameservers.Refused(err, codes...)
}

// SortedQueues are the keys of a table by queue, in order of topic, broker and id.
func SortedQueues[V any](table map[protocol.MessageQueue]V) []protocol.MessageQueue {
	return slices.SortedFunc(maps.Keys(table), func(a, b protocol.MessageQueue) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.BrokerName, b.BrokerName), cmp.Compare(a.QueueID, b.QueueID))
	})
}
