package main

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/admin/mirror"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/security/clusterauth"
	"github.com/quorate/quorate/test/cluster"
)

// task is a command line with its purpose.
type task struct {
	line     string
	achieved func()
	undone   func() // checks the result of the undo that the command offers
	// unclaimed is for the command that must not wait for another one.
	unclaimed bool
}

// multiStep has the commands that change a cluster in several steps. Each function starts the servers.
var multiStep = map[string]func(*scene) task{
	"topic spread": func(s *scene) task {
		s.startWithMessage()
		return task{line: "topic spread T", achieved: func() { s.awaitWriters("T", "g", "h") }}
	},
	"cluster retire": func(s *scene) task {
		s.startWithMessage()
		return task{line: "cluster retire g --timeout 4s", undone: func() { require.True(s, accepts(s.g, "T")) }, achieved: func() {
			s.awaitWriters("T", "h")
			require.NotContains(s, s.must("cluster replica-groups"), " g ")
		}}
	},
	"cluster retire --undo": func(s *scene) task {
		s.startWithMessage()
		s.must("cluster retire g --timeout 1s")
		return task{line: "cluster retire g --undo", achieved: func() {
			s.awaitWriters("T", "g", "h")
			require.True(s, accepts(s.g, "T"))
		}}
	},
	"topic create --static": func(s *scene) task {
		s.site = s.startSite()
		return task{line: "topic create S --static --queues 2", achieved: func() { s.requireOwners("g", "h") }}
	},
	"topic update --queues": func(s *scene) task {
		s.startWithStaticTopic()
		return task{line: "topic update S --queues 2", achieved: func() { s.requireOwners("g", "h") }}
	},
	"topic move": func(s *scene) task {
		s.startWithStaticTopic()
		readable := func() { require.Contains(s, slices.Concat(s.g.Bodies(0, "S"), s.h.Bodies(0, "S")), "stored") }
		return task{
			line:     "topic move S --to h",
			achieved: func() { s.requireOwners("h"); readable() },
			undone:   func() { s.requireOwners("g"); readable() },
		}
	},
	"cluster replace":    replaceTask,
	"cluster rotate-key": rotationTask,
	"cluster roll": func(s *scene) task {
		s.site = s.startSite()
		return task{line: "cluster roll --role broker --exec echo␣restart␣{name}", achieved: func() {
			for _, g := range []*cluster.Group{s.g, s.h} {
				_, rolled := s.rolled.Load(g)
				require.True(s, rolled)
			}
		}}
	},
	"mirror cutover": func(s *scene) task {
		s.startMirror()
		s.OK(s.source.h.SendTo(0, "T", "not copied yet", ""))
		return task{
			line: fmt.Sprintf("mirror cutover --from %s --to %s --quiet-for 1s --linger 1s --yes", s.source.namesrv, s.namesrv),
			achieved: func() {
				s.requireWritable(s.site, s.source)
				require.Contains(s, s.h.Bodies(0, "T"), "not copied yet")
			},
			undone: func() { s.requireWritable(s.source, s.site) },
		}
	},
	"mirror failover": func(s *scene) task {
		s.startMirror()
		return task{line: "mirror failover --to " + s.namesrv, unclaimed: true, achieved: func() { s.requireWritable(s.site) }}
	},
}

// singleStep has all other commands. They read, work on files, or make changes that are each complete in themselves.
const singleStep = `
acl check, acl export, acl import, acl rule delete, acl rule ls, acl rule set, acl user create, acl user delete, acl user ls,
acl user update, admin, backup accept-loss, backup drill, backup ls, backup now, backup restore, backup status, backup verify,
broker, cli-reference, cluster accept-loss, cluster apply, cluster export, cluster broker clean, cluster broker config diff, cluster broker config get,
cluster broker config set, cluster broker ls, cluster broker status, cluster config get, cluster config set, cluster config status,
cluster config unset, cluster controllers add, cluster controllers promote, cluster controllers recover, cluster controllers remove,
cluster controllers status, cluster events, cluster forget, cluster ha watch, cluster ha whatif, cluster ha why-not-writable,
cluster health, cluster kv delete, cluster kv get, cluster kv set, cluster ls, cluster operation abandon, cluster operation ls,
cluster replica-groups, cluster stop-writes, cluster switchover, cluster sync, cluster verify, completion, config advise,
config explain, config generate, config generate-key, config lint, config reference, config show, console passwd, context add,
context delete, context ls, context use, controller, debug bench consume, debug bench pop, debug bench produce, debug bundle,
debug doctor, debug drill node, debug errors, group clone, group config, group create, group delete, group delete-offsets,
group lag, group ls, group members, group modes, group reset, group set-mode, group skip, group update, helm-hook check, helm-hook roll, mirror run,
mirror status, msg consume, msg delayed, msg dlq export, msg dlq ls, msg dlq resend, msg explain-ack, msg get, msg parked ls,
msg parked resend, msg query, msg recall, msg send, msg tail, msg trace, namesrv, proxy, quota delete, quota ls, quota set,
standalone, store dump, store export-rocketmq, store inspect, store repair, store verify, topic delete, topic groups, topic ls,
topic mapping, topic perm, topic purge, topic route, topic show, topic status, try, version`

func (s *scene) startWithMessage() {
	s.site = s.startSite()
	s.must("topic create T --queues 1 -b g")
	s.OK(s.g.SendTo(0, "T", "stored", ""))
	s.OK(s.g.Ask(0, &protocol.UpdateConsumerOffsetRequest{ConsumerGroup: "c", Topic: "T", CommitOffset: 1}, nil))
	s.awaitWriters("T", "g")
}

func (s *scene) startWithStaticTopic() {
	s.site = s.startSite()
	s.must("topic create S --static --queues 1 -b g")
	s.OK(s.g.SendTo(0, "S", "stored", ""))
}

func (s *scene) startMirror() {
	s.source, s.site = s.startSite(), s.startSite()
	s.OK(s.source.g.SendTo(0, "T", "stored", ""))
	s.OK(s.source.h.SendTo(0, "T", "stored", ""))
	cfg := mirror.Config{
		From: mirror.NewCluster(s.Client, []string{s.source.namesrv}), To: mirror.NewCluster(s.Client, []string{s.namesrv}), Logger: slog.New(slog.DiscardHandler),
	}
	ctx, stop := context.WithCancel(s.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- mirror.Run(ctx, cfg) }()
	cluster.Wait(s, func() bool {
		all, err := mirror.Status(ctx, cfg.To, "")
		return err == nil && all[0].RoundTime > 0 && all[1].RoundTime > 0
	})
	stop()
	require.NoError(s, <-ended)
}

func replaceTask(s *scene) task {
	old, successor := s.StartNameServer(nil), s.StartNameServer(nil)
	_, port, err := net.SplitHostPort(old.Addr())
	require.NoError(s, err)
	if s.Net == nil { // on real sockets, all nodes would share a host
		for i, n := range []*cluster.Node{old, successor} {
			n.Stop()
			n.Keys["bindAddress"], n.Keys["listenPort"] = fmt.Sprintf("127.0.0.%d", i+2), port
			n.Start()
		}
	}
	from, to := cmp.Or(old.Keys["bindAddress"], old.Host()), cmp.Or(successor.Keys["bindAddress"], successor.Host())
	s.site = s.startSite(net.JoinHostPort(from, port))
	old.Stop()
	return task{line: "cluster replace " + from + " " + to, achieved: func() {
		for _, g := range []*cluster.Group{s.g, s.h} {
			lists := string(s.OK(g.Ask(0, &protocol.SetAddressesRequest{}, nil)).Body)
			require.Contains(s, lists, to+":")
			require.NotContains(s, lists, from+":")
		}
	}}
}

func rotationTask(s *scene) task {
	key := clusterauth.NewKey()
	servers, own := s.keyFile(key), s.keyFile(key)
	s.keys, s.flags = cluster.Keys{"clusterKeyFile": servers}, []string{"--cluster-key-file", own}
	s.site = s.startSite()
	return task{line: "cluster rotate-key", achieved: func() {
		for _, file := range []string{servers, own} {
			content, err := os.ReadFile(file)
			require.NoError(s, err)
			require.NotContains(s, string(content), strings.TrimSpace(key))
			require.NotContains(s, string(content), "rotating")
		}
	}}
}

// awaitWriters waits until the route offers producers exactly these replica groups.
func (s *scene) awaitWriters(topic string, want ...string) {
	s.Helper()
	cluster.Wait(s, func() bool {
		route, err := s.admin.Route(s.Context(), topic)
		writable := slices.DeleteFunc(route.QueueDatas, func(q protocol.QueueData) bool { return q.Perm&protocol.PermWrite == 0 })
		return err == nil && slices.EqualFunc(writable, want, func(q protocol.QueueData, name string) bool { return q.BrokerName == name })
	})
}

// requireOwners checks, by queue, the only replica group that accepts the sends of static topic S.
func (s *scene) requireOwners(owners ...string) {
	s.Helper()
	for id, owner := range owners {
		for name, g := range map[string]*cluster.Group{"g": s.g, "h": s.h} {
			response := g.Ask(0, &protocol.SendMessageRequest{ProducerGroup: "p", Topic: "S", DefaultTopic: "none", QueueID: int32(id)}, []byte("probe"))
			require.Equal(s, name == owner, response.Code == int32(protocol.Success), "queue %d at %s: %s", id, name, response.Remark)
		}
	}
}

func (s *scene) requireWritable(open site, closed ...site) {
	s.Helper()
	for _, g := range []*cluster.Group{open.g, open.h} {
		require.True(s, accepts(g, "T"))
		require.Contains(s, g.Bodies(0, "T"), "stored")
	}
	for _, at := range closed {
		require.False(s, accepts(at.g, "T") || accepts(at.h, "T"), "two writers")
	}
}
