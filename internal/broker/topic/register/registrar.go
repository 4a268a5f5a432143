// Package register announces this broker and its topics to the NameServers: at once when it starts and when a topic changes,
// then periodically, and takes it back when it stops. It asks each NameServer every few seconds whether it still knows the
// broker, so that one which restarted has the routes again in seconds and not at the next period.
//
// It runs one goroutine per NameServer, one that carries key-value changes between them, and one that waits for a retirement.
package register

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/base/watermark"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/cluster/nameservers"
	"github.com/quorate/quorate/internal/observe/ratelog"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// Config of a registrar.
type Config struct {
	NameServers []string      `conf:"namesrvAddr,important"`
	Period      time.Duration `conf:"registerNameServerPeriod,ms" bounds:"1000..2147483647"`
	Timeout     time.Duration `conf:"registerBrokerTimeoutMills,ms" bounds:"100..2147483647"`
	Force       bool          `conf:"forceRegister"`
	SingleTopic bool          `conf:"enableSingleTopicRegister"`
	Split       bool          `conf:"enableSplitRegistration"`
	SplitSize   int           `conf:"splitRegistrationSize" bounds:"1..2147483647"`

	Discovery nameservers.Discovery
}

// DefaultConfig has RocketMQ's defaults.
func DefaultConfig() Config {
	return Config{Period: 30 * time.Second, Timeout: 24 * time.Second, Force: true, SplitSize: 800, Discovery: nameservers.DefaultDiscovery()}
}

// Validate refuses addresses that no connection could ever be made to; RocketMQ's broker does not start with one either.
func (c Config) Validate() error {
	for _, addr := range c.NameServers {
		host, port, err := net.SplitHostPort(addr)
		if n, portErr := strconv.ParseUint(port, 10, 16); err != nil || portErr != nil || n == 0 || host == "" {
			return fmt.Errorf("namesrvAddr: %q is not host:port, as in 192.168.0.1:9876;192.168.0.2:9876", addr)
		}
	}
	return c.Discovery.Validate(c.NameServers)
}

// Bounds of the period between registrations (BrokerController), and our own times.
const (
	periodMin         = 10 * time.Second
	periodMax         = time.Minute
	probeInterval     = 5 * time.Second // between questions whether a NameServer still knows us
	retryPauseMin     = 50 * time.Millisecond
	retryPauseMax     = time.Second
	unregisterTimeout = 3 * time.Second
	awaitMax          = 3 * time.Second // of an operator's request for an announcement
	awaitOthersMax    = time.Second     // once one NameServer has it, so that a silent one delays little
)

// Identity is who announces itself.
type Identity struct {
	Cluster, Broker string
	ID              int64
	Addr, HAAddr    string // "host:port" that clients and replicas use
	Acting          bool   // enableSlaveActingMaster: the NameServer drops a member that is silent for AliveTimeout
	AliveTimeout    time.Duration
	Permission      int32 // brokerPermission at the start: bits that it lacks are announced as lacking in every topic
}

// Topics is the topic table (topic.Table).
type Topics interface {
	Snapshot() *topic.Snapshot
	Wait(ctx context.Context, count int64) error
	MarkOrdered(names []string) error
	ChangedSince(change int64) *topic.Snapshot
}

// Registrar announces one broker. Safe for concurrent use.
type Registrar struct {
	cfg     Config
	self    Identity
	topics  Topics
	invoker remoting.Invoker
	logger  *slog.Logger
	list    *nameservers.List
	any     chan struct{}
	all     chan struct{}
	whole   lifecycle.Signal // a NameServer has taken all of it
	compare lifecycle.Signal // a NameServer has reported its key-value version
	changed lifecycle.Signal // and that version is new
	allowed atomic.Int32     // brokerPermission
	master  atomic.Pointer[protocol.RegisterBrokerResponse]
	rank    atomic.Pointer[rank]
	once    sync.Once
	allOnce sync.Once

	location atomic.Pointer[location] // self.Addr, until Move replaces it

	encoding sync.Mutex // held while the table is encoded, so that the other NameServers wait for the result
	encoded  *encodedTable

	mu      sync.Mutex
	targets map[string]*target // of the listed NameServers, from their first registration attempt on

	readOnly   atomic.Bool   // see Restrict
	closed     atomic.Bool   // see SetClosed
	retired    bool          // guarded by mu
	replaced   bool          // guarded by mu
	withdrawn  bool          // either of them; guarded by mu
	withdrawal chan struct{} // closed when withdrawn changes; guarded by mu
}

// rank is as whom a broker is announced.
type rank struct {
	id    int64 // 0: master
	epoch int64 // DataVersion.stateVersion: a NameServer refuses an older master
}

// target is one NameServer and what it knows of us.
type target struct {
	addr        string
	known       watermark.Watermark // changes of the table that it has
	moves       watermark.Watermark // location.moves of the address that it has
	registered  atomic.Bool
	stale       atomic.Bool // it was told what holds no more
	wake        atomic.Pointer[context.CancelFunc]
	ever        atomic.Bool
	sent        bool
	version     protocol.DataVersion // of the last REGISTER_BROKER, if one was sent
	outdated    bool                 // stale was set, and no full registration has succeeded since
	fullAt      time.Time            // of the last full or periodic registration
	keepsAbsent bool                 // at the last query, it kept the topics that a registration lacks
	kvNoted     string               // the key-value version of which KVChanged has told
	failing     atomic.Bool
	waiting     atomic.Pointer[time.Time] // when the first request since the last success was sent; nil if there is none
	kvVersion   atomic.Pointer[string]    // see protocol.FieldKVVersion; nil or empty if unknown
}

// New starts nothing. The list of NameServers may change.
func New(list *nameservers.List, cfg Config, self Identity, topics Topics, invoker remoting.Invoker, logger *slog.Logger) *Registrar {
	r := &Registrar{
		cfg: cfg, self: self, topics: topics, invoker: invoker, logger: logger, any: make(chan struct{}), all: make(chan struct{}),
		whole: lifecycle.NewSignal(), compare: lifecycle.NewSignal(), changed: lifecycle.NewSignal(), list: list, targets: map[string]*target{},
	}
	r.allowed.Store(self.Permission)
	r.rank.Store(&rank{id: self.ID})
	r.location.Store(&location{addr: self.Addr})
	if !list.Configured() {
		close(r.any)
		close(r.all)
	}
	return r
}

// Ready is closed once any NameServer knows the broker, All once every one does; both at once when there is none.
func (r *Registrar) Ready() <-chan struct{} { return r.any }

// All is closed once every NameServer knows the broker.
func (r *Registrar) All() <-chan struct{} { return r.all }

// Known hands over a value after a NameServer took the whole table: it knows the broker from now on, or knows it anew. Values
// that nobody took are one. One goroutine reads.
func (r *Registrar) Known() <-chan struct{} { return r.whole }

// Registered counts the NameServers that know the broker now.
func (r *Registrar) Registered() (now, of int) {
	for _, t := range r.served() {
		if t.registered.Load() {
			now++
		}
	}
	return now, len(r.list.Addrs())
}

// Unanswered returns for how long the broker has waited for a successful response from every NameServer. It is 0 while the last
// request to one of them has succeeded, and while the broker does not try. Such a NameServer is contacted again within five seconds.
func (r *Registrar) Unanswered() (shortest time.Duration) {
	for i, t := range r.served() {
		since := t.waiting.Load()
		if since == nil {
			return 0
		}
		if d := time.Since(*since); i == 0 || d < shortest {
			shortest = d
		}
	}
	return shortest
}

// Await waits until each NameServer that knows the broker has a change of the topic table, at most 3 s.
func (r *Registrar) Await(ctx context.Context, change int64) {
	r.await(ctx, "topics", change, func(t *target) *watermark.Watermark { return &t.known })
}

// await waits until a watermark of each NameServer that knows the broker has reached a value. subject names it in the log.
func (r *Registrar) await(ctx context.Context, subject string, value int64, of func(*target) *watermark.Watermark) {
	ctx, cancel := context.WithTimeout(ctx, awaitMax)
	defer cancel()
	giveUp := sync.OnceValue(func() *time.Timer { return time.AfterFunc(awaitOthersMax, cancel) })
	var waiting sync.WaitGroup
	for _, t := range r.served() {
		if !t.registered.Load() {
			continue
		}
		waiting.Go(func() {
			if err := of(t).Wait(ctx, value); err != nil {
				r.logger.Info("change is not registered with the NameServer yet", "change", subject, "namesrv", t.addr, "error", err)
			}
			giveUp()
		})
	}
	waiting.Wait()
	giveUp().Stop()
}

// Upstream are the main and the HA address of the group's master, as a NameServer last told a replica; "" before.
func (r *Registrar) Upstream() (masterAddr, haAddr string) {
	if m := r.master.Load(); m != nil {
		return m.MasterAddr, m.HAServerAddr
	}
	return "", ""
}

// Permit replaces brokerPermission. The broker registers again at once.
func (r *Registrar) Permit(permission int32) {
	if r.allowed.Swap(permission) != permission {
		r.registerAgain()
	}
}

// Become announces the broker under another id of its group, at once: 0 is the master. epoch is that of a mastership which a
// Controller gave.
func (r *Registrar) Become(id, epoch int64) {
	if next := (rank{id, epoch}); *r.rank.Swap(&next) != next {
		r.registerAgain()
	}
}

func (r *Registrar) registerAgain() {
	for _, t := range r.served() {
		t.stale.Store(true)
		if wake := t.wake.Load(); wake != nil {
			(*wake)()
		}
	}
}

// Run announces until ctx ends, and takes the broker back from every NameServer then.
func (r *Registrar) Run(ctx context.Context) error {
	if !r.list.Configured() {
		r.logger.Warn("no NameServer is configured: clients cannot discover this broker; set namesrvAddr")
	}
	var carrying sync.WaitGroup
	defer carrying.Wait()
	carrying.Go(func() { r.carry(ctx) })
	r.list.Each(ctx, func(ctx context.Context, addr string) { r.serve(ctx, r.target(addr)) })
	return nil
}

func (r *Registrar) serve(ctx context.Context, t *target) {
	pause := retryPauseMin
	defer t.waiting.Store(nil)
	absence := ratelog.Absence(r.logger, "cannot register with the NameServer; retrying", "")
	for ctx.Err() == nil {
		change, err := r.refresh(ctx, t)
		if err != nil {
			if ctx.Err() != nil {
				break
			}
			t.registered.Store(false) // the next attempt sends everything
			t.failing.Store(true)
			absence.Report(ctx, err, "namesrv", t.addr)
			lifecycle.Sleep(ctx, pause)
			pause = min(2*pause, retryPauseMax)
			continue
		}
		pause = retryPauseMin
		absence.Reset() // the registration is logged
		r.succeeded(t, change)
		next, cancel := context.WithTimeout(ctx, probeInterval)
		if t.wake.Store(&cancel); t.stale.Load() {
			cancel()
		}
		_ = r.topics.Wait(next, change) // ends with a change, or with the time of the next question
		cancel()
	}
	if nameservers.Delisted(ctx) {
		// The registration is left to expire, as in RocketMQ: the NameServer's clients keep their routes if it was delisted by mistake.
		r.drop(t)
		return
	}
	r.unregister(context.WithoutCancel(ctx), t)
}

func (r *Registrar) succeeded(t *target, change int64) {
	t.known.Advance(change)
	t.failing.Store(false)
	if !t.registered.Swap(true) {
		r.logger.Info("broker registered", "namesrv", t.addr, "broker", r.self.Broker, "address", r.Addr())
	}
	if !t.ever.Swap(true) {
		r.once.Do(func() { close(r.any) })
		r.checkAll()
	}
}

// register sends one REGISTER_BROKER. label is protocol.ExtRegisterPart, or empty for the whole table.
func (r *Registrar) register(ctx context.Context, t *target, version protocol.DataVersion, p part, label string) error {
	t.sent, t.version = true, version
	version.StateVersion = r.rank.Load().epoch
	body, err := p.body(version)
	if err != nil {
		return fmt.Errorf("register: %w", err)
	}
	crc := protocol.RegisterBodyCRC(body)
	request := &protocol.RegisterBrokerRequest{
		BrokerName: r.self.Broker, BrokerAddr: r.Addr(), ClusterName: r.self.Cluster, HAServerAddr: r.self.HAAddr, BrokerID: r.rank.Load().id,
		BodyCRC32: &crc,
	}
	if r.self.Acting {
		timeout := r.self.AliveTimeout.Milliseconds()
		request.EnableActingMaster, request.HeartbeatTimeoutMillis = &r.self.Acting, &timeout
	}
	cmd := protocol.NewRequest(request, body)
	cmd.Ext = append(cmd.Ext, p.ext...)
	if label != "" {
		cmd.Ext = cmd.Ext.Add(protocol.ExtRegisterPart, label)
	}
	answer, err := r.invokeAnnouncing(ctx, t, cmd)
	if err != nil {
		return fmt.Errorf("register: %w", err)
	}
	if r.self.ID != 0 {
		var master protocol.RegisterBrokerResponse
		if err := protocol.DecodeHeader(answer.Ext, &master); err != nil {
			return fmt.Errorf("register: %w", err)
		}
		if master.MasterAddr != "" {
			r.master.Store(&master)
		}
	}
	if len(answer.Body) == 0 {
		return nil
	}
	var kv protocol.KVTable
	if err := fastjson.Unmarshal(answer.Body, &kv); err != nil {
		return fmt.Errorf("register: order topics: %w", err)
	}
	if err := r.topics.MarkOrdered(slices.Collect(maps.Keys(kv.Table))); err != nil {
		return fmt.Errorf("register: order topics: %w", err)
	}
	return nil
}

// registration is what a NameServer reports about this broker.
type registration struct {
	lost        bool // it has another version of the table, or none
	complete    bool // nameservers.FieldTopicsComplete
	keepsAbsent bool // nameservers.FieldKeepsAbsentTopics
}

// query asks whether a NameServer has this version of the table. The request also counts as a heartbeat.
func (r *Registrar) query(ctx context.Context, t *target, version protocol.DataVersion) (registration, error) {
	version.StateVersion = r.rank.Load().epoch
	body, err := fastjson.Marshal(version)
	if err != nil {
		return registration{}, err
	}
	answer, err := r.invokeAnnouncing(ctx, t, protocol.NewRequest(&protocol.QueryDataVersionRequest{
		BrokerName: r.self.Broker, BrokerAddr: r.Addr(), ClusterName: r.self.Cluster, BrokerID: r.rank.Load().id,
	}, body))
	if err != nil {
		return registration{}, fmt.Errorf("query data version: %w", err)
	}
	var h protocol.QueryDataVersionResponse
	if err := protocol.DecodeHeader(answer.Ext, &h); err != nil {
		return registration{}, fmt.Errorf("query data version: %w", err)
	}
	return registration{
		lost:        h.Changed,
		complete:    answer.Ext.Get(nameservers.FieldTopicsComplete) == "true",
		keepsAbsent: answer.Ext.Get(nameservers.FieldKeepsAbsentTopics) == "true",
	}, nil
}

func (r *Registrar) unregister(ctx context.Context, t *target) {
	if !t.registered.Swap(false) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, unregisterTimeout)
	defer cancel()
	_, err := r.ask(ctx, t, &protocol.UnRegisterBrokerRequest{
		BrokerName: r.self.Broker, BrokerAddr: r.Addr(), ClusterName: r.self.Cluster, BrokerID: r.rank.Load().id,
	}, nil)
	if err != nil {
		r.logger.Info("cannot unregister from the NameServer; the registration will expire", "namesrv", t.addr, "error", err)
	}
}

// ask invokes one request; an answer other than success is an error.
func (r *Registrar) ask(ctx context.Context, t *target, h protocol.Request, body []byte) (*protocol.Command, error) {
	return r.invoke(ctx, t, protocol.NewRequest(h, body))
}

// invokeTimed is invoke for the requests that Unanswered measures. The time in which this broker prepares a request says nothing
// about the NameServer, so it is left out.
func (r *Registrar) invokeTimed(ctx context.Context, t *target, cmd *protocol.Command) (*protocol.Command, error) {
	t.waiting.CompareAndSwap(nil, new(time.Now()))
	answer, err := r.invoke(ctx, t, cmd)
	if err == nil {
		t.waiting.Store(nil)
	}
	return answer, err
}

func (r *Registrar) invoke(ctx context.Context, t *target, cmd *protocol.Command) (*protocol.Command, error) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
	defer cancel()
	answer, err := r.invoker.Invoke(ctx, t.addr, cmd)
	if err != nil {
		return nil, err
	}
	if answer.Code != int32(protocol.Success) {
		return nil, &protocol.Error{Code: protocol.ResponseCode(answer.Code), Remark: string(answer.Remark)}
	}
	return answer, nil
}
