package lifetime

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/test/cluster"
)

const (
	firstGroup   = "g"
	secondGroup  = "h"
	clientHost   = "127.0.0.1"
	operatorHost = "127.0.0.2"
	logFileBytes = 64 << 10
	// superuser may copy users to another replica group.
	superuser, superuserSecret = "operator", "operator-secret"
	// requestTime is the clients' timeout. It exceeds the brokers' waits, so that their refusals arrive.
	requestTime = 5 * time.Second
	// operatorTime is the timeout of an administrative request.
	operatorTime = 15 * time.Second
)

// route is where clients find the master.
type route struct {
	master, former string
	epoch          int32
	members        []string
	refreshed      time.Time
}

// start starts the servers other than brokers.
func (s *site) start() {
	s.startNameServers(pick(s.setup, 1, 2))
	s.servers = slices.Clone(s.nameServers)
	if s.shape.controlled {
		s.controllers = s.StartControllers(3, nil)
		s.servers = append(s.servers, s.controllers...)
		s.controllers = append(s.controllers, s.NewController("n3", nil))
	}
	if n := s.setup.IntN(16); n%4 != 3 { // 12 of 16 seeds have a proxy, and 11 of those use channels
		proxy := s.StartProxy(cluster.Keys{"proxyChannelsEnable": strconv.FormatBool(n != 14)})
		s.servers, s.proxy = append(s.servers, proxy), proxy.Addr()
	}
}

// startNameServers also connects the operator.
func (s *site) startNameServers(count int) {
	config := remoting.ClientConfig{Dial: s.Net.Dialer(operatorHost)}
	if s.grows {
		config.Credentials = remoting.NewCredentials(superuser, superuserSecret)
	}
	s.operator = remoting.NewClient(config, slog.New(slog.DiscardHandler))
	var addrs []string
	for range count {
		n := s.StartNameServer(nil)
		s.nameServers, addrs = append(s.nameServers, n), append(addrs, n.Addr())
	}
	s.admin = admin.New(s.operator, addrs)
}

// controllerAddrs is the value of controllerAddr.
func (s *site) controllerAddrs() string {
	var addrs []string
	for _, n := range s.controllers {
		addrs = append(addrs, n.Addr())
	}
	return strings.Join(addrs, ";")
}

// smallStore keeps the files of a store small, because each one is held in memory.
var smallStore = cluster.Keys{
	"mappedFileSizeCommitLog": fmt.Sprint(logFileBytes), "mappedFileSizeConsumeQueue": "400", "maxHashSlotNum": "100", "maxIndexNum": "400",
	"mappedFileSizeTimerLog": "5200",
}

// startGroup starts the brokers. Their timing is the default, except where a run would spend its time waiting.
func (w *world) startGroup() {
	maps.Copy(w.keys, smallStore)
	maps.Copy(w.keys, cluster.Keys{
		"inSyncReplicas": "2", "minInSyncReplicas": pick(w.setup, "1", "2"), "flushDiskType": pick(w.setup, "SYNC_FLUSH", "ASYNC_FLUSH"),
		"enableEarlyElection": pick(w.setup, "true", "true", "true", "false"), "passOnMillis": pick(w.setup, "0", "2000"),
		"slaveTimeout": "2000", "haMaxTimeSlaveNotCatchup": "6000", "checkSyncStateSetPeriod": "1000", "autoCreateTopicEnable": "false",
	})
	if w.grows {
		w.keys["innerClientAuthenticationCredentials"] = fmt.Sprintf(`{"accessKey":%q,"secretKey":%q}`, superuser, superuserSecret)
	}
	size := pick(w.setup, 2, 3, 3)
	if w.name != firstGroup {
		size = 2 // a run costs by the broker
	}
	s := w.shape
	s.size = cmp.Or(s.size, size)
	w.addMembers(s, newDisk)
	w.notef("%s (%s) has %d brokers, proxy %t, bucket %t, minInSyncReplicas=%s %s enableEarlyElection=%s dedupWindowMillis=%s", w.name, s.kind, s.size, w.proxy != "", w.tiered,
		w.keys["minInSyncReplicas"], w.keys["flushDiskType"], w.keys["enableEarlyElection"], w.keys["dedupWindowMillis"])
	if !w.awaitGroup() {
		return
	}
	for topic, queues := range fixedTopics {
		if w.name == firstGroup || topic == fillerTopic { // the others are spread
			require.NoError(w, w.putTopic(topic, queues))
		}
	}
	for _, hook := range w.onStart {
		hook()
	}
}

// stop kills every server, after collecting the logs of a failed run.
func (w *world) stop() {
	for _, g := range w.groups {
		g.awaitClients()
	}
	if w.failed() {
		w.outcome.logs = map[string]string{}
		for _, n := range w.servers {
			w.outcome.logs[strings.Fields(n.String())[0]+"-"+strings.ReplaceAll(n.Addr(), ":", "-")] = n.Log()
		}
	}
	for _, n := range w.servers {
		w.halt(n)
	}
	require.NoError(w, w.operator.Close())
}

// newDisk returns an empty disk on which every file counts as expired, so that retention deletes whatever it may when it runs.
func newDisk() *vfs.Crashable {
	disk := vfs.NewCrashable()
	disk.SetNow(longAgo())
	return disk
}

func longAgo() time.Time { return time.Now().Add(-1000 * time.Hour) }

func diskOf(n *cluster.Node) *vfs.Crashable {
	disk, _ := n.Disk.(*vfs.Crashable) // nil unless n is a broker
	return disk
}

func (w *world) addMember(disk *vfs.Crashable) *cluster.Node {
	n := w.NewBroker(w.name, w.keys)
	n.Dir, n.Disk = storeDir, disk
	for _, hook := range w.onMember {
		hook(n)
	}
	w.members, w.servers = append(w.members, n), append(w.servers, n)
	w.mu.Lock()
	w.route.members = append(w.route.members, n.Addr())
	w.mu.Unlock()
	require.NoError(w, n.Launch())
	return n
}

// retire kills a node for good.
func (w *world) retire(n *cluster.Node) {
	w.halt(n)
	same := func(other *cluster.Node) bool { return other == n }
	w.members, w.servers = slices.DeleteFunc(w.members, same), slices.DeleteFunc(w.servers, same)
}

// halt kills a node if it is running.
func (w *world) halt(n *cluster.Node) {
	if n.Running() {
		n.Kill()
	} else {
		w.collect(n)
	}
}

// collect notes why a node has ended. Only a full disk or an episode's fault is a reason for a broker to fail.
func (w *world) collect(n *cluster.Node) {
	if err := n.Shutdown(); err != nil {
		w.notef("%s ended with: %v", n, err)
		if diskOf(n) != nil && n != w.sick && !strings.Contains(err.Error(), "no space left") {
			w.violate("a broker keeps running", "%s: %v", n, err)
		}
	}
}

// revive starts a node that should be running and is not.
func (w *world) revive(n *cluster.Node) error {
	if n.Running() || !slices.Contains(w.servers, n) {
		return nil
	}
	w.collect(n)
	err := n.Launch()
	w.notef("started %s: %s", n, result(err))
	return err
}

// findMaster asks every broker, and updates the route if one leads in a newer epoch. Any goroutine may call it.
func (w *world) findMaster() {
	for _, addr := range w.currentRoute().members {
		s, err := w.haState(addr)
		w.mu.Lock()
		newer := err == nil && s.Epoch > w.route.epoch
		if newer {
			if addr != w.route.master {
				w.route.former = w.route.master
			}
			w.route.master, w.route.epoch = addr, s.Epoch
		}
		w.mu.Unlock()
		if newer {
			w.notef("%s leads in epoch %d", addr, s.Epoch)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.route.refreshed = time.Now()
}

func (w *world) haState(addr string) (protocol.HAState, error) {
	ctx, cancel := context.WithTimeout(w.Context(), time.Second)
	defer cancel()
	return w.admin.HAState(ctx, addr)
}

func (w *world) currentRoute() route {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.route
}

func (w *world) master() string { return w.currentRoute().master }

// someBroker is the master, or where a client with an outdated route would go.
func (w *world) someBroker(r *rand.Rand) string {
	route := w.currentRoute()
	if r.IntN(4) == 0 && route.former != "" {
		return route.former
	}
	return route.master
}

// someEntry is someBroker or the proxy.
func (w *world) someEntry(r *rand.Rand) string {
	if broker := w.someBroker(r); r.IntN(3) > 0 || w.proxy == "" {
		return broker
	}
	return w.proxy
}

// someMember is the master half of the time.
func (w *world) someMember(r *rand.Rand) *cluster.Node {
	n := pick(r, w.members...)
	if master := w.member(w.master()); r.IntN(3) == 0 && master != nil {
		return master
	}
	return n
}

// member returns the member with an address, or nil.
func (w *world) member(addr string) *cluster.Node {
	if i := slices.IndexFunc(w.members, func(n *cluster.Node) bool { return n.Addr() == addr }); i >= 0 {
		return w.members[i]
	}
	return nil
}

// addressed names the replica group in a request, as clients do for a proxy.
func (w *world) addressed(cmd *protocol.Command) *protocol.Command {
	cmd.Ext = cmd.Ext.Add("bname", w.name)
	return cmd
}

// invoke sends a client's request.
func (w *world) invoke(addr string, cmd *protocol.Command) (*protocol.Command, error) {
	return w.invokeFrom(w.Client, addr, cmd)
}

// invokeFrom is invoke for a client with connections of its own.
func (w *world) invokeFrom(client *remoting.Client, addr string, cmd *protocol.Command) (*protocol.Command, error) {
	ctx, cancel := context.WithTimeout(w.Context(), requestTime)
	defer cancel()
	return client.Invoke(ctx, addr, w.addressed(cmd))
}

// call is invoke for a request whose only good response is a success. header may be nil.
func (w *world) call(addr string, req protocol.Request, body []byte, header any) ([]byte, error) {
	return w.callFrom(w.Client, addr, req, body, header)
}

// callFrom is call for a client with connections of its own.
func (w *world) callFrom(client *remoting.Client, addr string, req protocol.Request, body []byte, header any) ([]byte, error) {
	response, err := w.invokeFrom(client, addr, protocol.NewRequest(req, body))
	switch {
	case err != nil:
		return nil, err
	case response.Code != int32(protocol.Success):
		return nil, &protocol.Error{Code: protocol.ResponseCode(response.Code), Remark: string(response.Remark)}
	case header != nil:
		err = protocol.DecodeHeader(response.Ext, header)
	}
	return response.Body, err
}

// operate runs an operator's request and notes its result.
func (w *world) operate(what string, request func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(w.Context(), operatorTime)
	defer cancel()
	err := request(ctx)
	w.notef("%s: %s", what, result(err))
	return err
}

// operateOn runs an idempotent request that must reach n unless n is down. A killed server resets every connection of its host, so
// the operator repeats a request that lost its connection to a running server.
func (w *world) operateOn(n *cluster.Node, what string, request func(ctx context.Context) error) {
	poll(operatorTime, func() bool { return !errors.Is(w.operate(what, request), remoting.ErrClosed) || !n.Running() })
}

func result(err error) string {
	if err == nil {
		return "ok"
	}
	return err.Error()
}

// answered reports whether a server responded with an error, as opposed to not at all.
func answered(err error) bool {
	_, ok := errors.AsType[*protocol.Error](err)
	return ok
}
