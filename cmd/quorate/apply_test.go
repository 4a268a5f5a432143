package main

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/test/cluster"
)

// exportedResources is in the form of an export.
const exportedResources = `topics:
  - name: chat
    type: lite
    lite-expiry: 2h
  - name: orders
    queues: 4
    order: true
  - name: uneven
    broker: [g]
    queues: 2
  - name: uneven
    broker: [h]
    write-queues: 4
    retention: 30d
groups:
  - name: agents
    lite: chat
    exclusive: true
  - name: billing
    retry-max: 5
    attributes:
      priority.factor: 50
users:
  - name: billing
    rules:
      - {resource: 'Group:billing', actions: Sub}
      - {resource: 'Topic:orders', actions: [Pub, Sub], source-ip: 10.0.0.0/8}
quotas:
  - resource: Topic:orders
    send-bytes: 1MB
settings:
  fileReservedTime: 200
`

const applyPassword = "never-printed"

// resourceFile writes exportedResources with a password, and with each old text replaced by the one after it.
func resourceFile(t testing.TB, replacements ...string) string {
	dir := t.TempDir()
	text := strings.Replace(exportedResources, "    rules:", "    password-file: password\n    rules:", 1)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "password"), []byte(applyPassword), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "r.yaml"), []byte(strings.NewReplacer(replacements...).Replace(text)), 0o600))
	return dir
}

func onTwoGroups(t *testing.T, test func(*scene)) {
	cluster.Run(t, cluster.FakeTime, func(_ *testing.T, rig *cluster.Cluster) {
		s := &scene{Cluster: rig}
		s.site = s.startSite()
		test(s)
	})
}

func (s *scene) requireResult(line string, code int, parts ...string) {
	s.Helper()
	got, output := (&invocation{scene: s, unconfirmed: true}).run(line)
	require.NotContains(s, output, applyPassword)
	require.Equal(s, code, got, output)
	for _, part := range parts {
		require.Contains(s, output, part)
	}
}

func TestApplyAndExportAgree(t *testing.T) {
	onTwoGroups(t, func(s *scene) {
		file := resourceFile(s, "    type: lite\n    lite-expiry: 2h\n", "")
		s.requireResult("cluster apply --dry-run "+file, cli.ExitOK, "create topic uneven on g\n    queues: 2\n", "create setting fileReservedTime", "nothing was changed")
		s.requireResult("cluster apply --exit-code "+file, cli.ExitDiffers)
		require.Equal(s, "{}\n", s.must("cluster export"))
		s.requireResult("cluster apply "+file, cli.ExitUsage, "the retention of 30d has no effect")
		s.requireResult("cluster apply --yes "+file, cli.ExitOK, "applied 9 difference(s)")

		file = resourceFile(s)
		s.must("cluster apply " + file)
		s.requireResult("cluster apply "+file, cli.ExitOK, "no differences in 9 resource(s)", "passwords of existing users are neither compared nor changed")
		require.Equal(s, exportedResources, s.must("cluster export"))

		s.must("topic create stray -b h")
		s.must("topic create S --static --queues 2")
		s.must("cluster config set traceTopicEnable=false")
		s.requireResult("cluster apply --exit-code "+file, cli.ExitOK)
		s.requireResult("cluster apply --exit-code --unlisted "+file, cli.ExitDiffers, "unlisted setting traceTopicEnable\nunlisted topic stray on h\n", "no differences")
		s.requireResult("cluster export", cli.ExitOK, "static topics are not exported: S")

		s.must("group update billing --retry-queues 0 --from-min=false -b g")
		s.must("acl rule delete billing Group:billing")
		var result struct {
			Differences []struct {
				Kind, Name string
				Brokers    []string
			}
		}
		output := s.must("cluster apply -o json " + file)
		require.NoError(s, json.Unmarshal([]byte(output[strings.Index(output, `{"cluster"`):]), &result))
		require.Equal(s, "[{group billing [g]} {user billing []}]", fmt.Sprint(result.Differences))
		g, err := s.admin.GroupConfig(s.Context(), s.g.Addr(0), "billing")
		require.NoError(s, err)
		require.False(s, g.ConsumeFromMinEnable, "no key describes it")
		s.must("topic show stray")
	})
}

func TestApplyChangesNothingUnlessAllIsAccepted(t *testing.T) {
	onTwoGroups(t, func(s *scene) {
		s.must("cluster apply " + resourceFile(s))
		s.OK(s.g.SendTo(0, "uneven", "unread", ""))
		s.must("topic create S --static --queues 2")
		before := s.must("cluster export")
		for _, c := range [][3]string{
			{"    queues: 4\n", "", "new messages can overtake unread ones"},
			{"    order: true\n", "", "without the order mark"},
			{"    queues: 2\n", "    read-queues: 0\n    write-queues: 0\n", "no longer see 1 stored message(s)"},
			{"retention: 30d", "type: fifo", "its type changes from unspecified to fifo"},
			{"retention: 30d", "perm: r", "it will refuse sends"},
			{"lite-expiry: 2h", "lite-expiry: 1h", "deleted with their messages"},
			{"retry-max: 5", "enable: false", "its consumers get no more messages"},
			{"[Pub, Sub]", "Sub", "it loses rights of its rule for Topic:orders"},
			{"200", "24", "older CommitLog files expire"},

			{"200", "soon", "r.yaml:33: "},
			{"fileReservedTime", "fileReservedTim", `did you mean "fileReservedTime"?`},
			{"[h]", "[k]", `r.yaml:11: topic uneven: cluster DefaultCluster has no replica group "k"`},
			{"order: true", "type: mixed", "set enableMixedMessageType=true"},
			{"name: orders", "name: S", "it is a static topic"},
			{"name: orders", "name: g", "brokers manage this topic"},
			{"users:\n", "users:\n  - name: new\n", "it needs a password"},
		} {
			s.requireResult("cluster apply "+resourceFile(s, "1MB", "5", c[0], c[1]), cli.ExitUsage, c[2])
			require.Equal(s, before, s.must("cluster export"), c[2])
		}
	})
}

func TestApplyDoesNotUndoAnOperatorsStopUnasked(t *testing.T) {
	onTwoGroups(t, func(s *scene) {
		line := "cluster apply " + resourceFile(s)
		s.must(line)
		for _, c := range [][2]string{
			{"group update billing --enable=false", "it is paused"},
			{"group update billing --broadcast=false", "broadcasting consumers are stopped"},
			{"topic update orders --perm r", "its sends are stopped"},
			{"topic update orders --perm w", "its reads are stopped"},
			{"acl user update billing --status disable", "it is disabled"},
			{"acl rule set billing Pub Topic:chat --deny", "denies less than before"},
		} {
			s.must(c[0])
			stopped := s.must("cluster export")
			s.requireResult(line, cli.ExitUsage, c[1])
			require.Equal(s, stopped, s.must("cluster export"), c[0])
			s.must(line + " --yes")
			require.Equal(s, exportedResources, s.must("cluster export"), c[0])
		}
	})
}

func TestRepeatedApplyFinishes(t *testing.T) {
	var requests int64
	onTwoGroups(t, func(s *scene) {
		first := &invocation{scene: s}
		code, _ := first.run("cluster apply " + resourceFile(s))
		require.Zero(s, code)
		requests = first.requests.Load()
	})
	for n := int64(1); n < requests; n++ {
		if !*everyRequest && n%4 != 2 {
			continue
		}
		onTwoGroups(t, func(s *scene) {
			line := "cluster apply " + resourceFile(s)
			code, _ := (&invocation{scene: s, stopAfter: n, kill: n%8 == 2}).run(line)
			require.Equal(s, cli.ExitFailed, code, "request %d", n)
			s.health()
			s.must(line)
			require.Equal(s, exportedResources, s.must("cluster export"), "request %d", n)
		})
	}
	onTwoGroups(t, func(s *scene) {
		line := "cluster apply " + resourceFile(s)
		s.h.Stop(0)
		for range 2 {
			code, output := s.run(line)
			require.Equal(s, cli.ExitFailed, code)
			require.Contains(s, output, "missed replica group h")
		}
		s.must("topic show orders")
		s.requireResult("cluster export", cli.ExitFailed, "nothing was written")
		s.h.Start(0)
		cluster.Wait(s, func() bool { code, _ := s.run(line); return code == 0 })
		require.Equal(s, exportedResources, s.must("cluster export"))
	})
}

type writeCounter struct {
	net.Conn

	writes *atomic.Int64
}

func (c writeCounter) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

func TestApplyNeedsFewRequests(t *testing.T) {
	onTwoGroups(t, func(s *scene) {
		var entries string
		for i := range 1000 {
			entries += fmt.Sprintf("- name: n%d\n", i)
		}
		file := filepath.Join(s.TempDir(), "r.yaml")
		require.NoError(s, os.WriteFile(file, []byte("topics:\n"+entries+"groups:\n"+entries), 0o600))
		for _, want := range []string{"applied 2000 difference(s)", "no differences"} {
			var writes atomic.Int64
			code, output := (&invocation{scene: s, wrap: func(c net.Conn) net.Conn { return writeCounter{c, &writes} }}).run("cluster apply " + file)
			require.Zero(s, code)
			require.Contains(s, output, want)
			require.Less(s, writes.Load(), int64(30), want)
		}
	})
}

func TestApplyChangesPasswordsButNotItsOwnUser(t *testing.T) {
	t.Parallel()
	line, _ := onFreePorts(t, "--memory", "--set", "authenticationEnabled=true", "--set", "authorizationEnabled=true",
		"--set", `initAuthenticationUser={"username":"root","password":"root-secret"}`)
	dir := t.TempDir()
	write := func(name, text string) string {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return filepath.Join(dir, name)
	}
	as := func(user, password string, want int, words ...string) string {
		credentials := write("tools.yml", "accessKey: "+user+"\nsecretKey: "+password)
		code, stdout, stderr := command(t, append(words, "-n", line.Namesrv, "--credentials", credentials)...)
		require.Equal(t, want, code, stderr)
		require.NotContains(t, stdout+stderr, applyPassword)
		return stdout + stderr
	}
	file := write("r.yaml", "topics: [{name: T}]\nusers: [{name: app, password-file: app.txt, rules: [{resource: Topic:T, actions: Pub}]}]")
	write("app.txt", applyPassword+"1")
	as("root", "root-secret", cli.ExitOK, "cluster", "apply", file)
	as("app", applyPassword+"1", cli.ExitOK, "msg", "send", "T", "first")
	require.Contains(t, as("app", applyPassword+"1", cli.ExitFailed, "cluster", "apply", file), "cannot read the users")
	require.Contains(t, as("root", "root-secret", cli.ExitOK, "cluster", "export"), "name: app")

	write("app.txt", applyPassword+"2")
	require.Contains(t, as("root", "root-secret", cli.ExitUsage, "cluster", "apply", file), "clients with the present password are refused")
	as("root", "root-secret", cli.ExitOK, "cluster", "apply", file, "--yes")
	as("root", "root-secret", cli.ExitOK, "cluster", "apply", file, "--exit-code")
	as("app", applyPassword+"2", cli.ExitOK, "msg", "send", "T", "second")
	require.Contains(t, as("root", "root-secret", cli.ExitUsage, "cluster", "apply", write("own.yaml", "users: [{name: root}]"), "--yes"), "lock itself out")
}
