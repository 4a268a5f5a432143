package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/embed"
)

func credentialsFile(t *testing.T, user, password any) string {
	t.Helper()
	return textFile(t, "conf/tools.yml", fmt.Sprintf("accessKey: %s\nsecretKey: %s\n", user, password))
}

// startWithACL starts one broker per name. Commands run as its superuser.
func startWithACL(t *testing.T, names ...string) session {
	t.Helper()
	cfg := embed.Config{NameServers: []embed.NameServer{{}}}
	for _, name := range names {
		cfg.Brokers = append(cfg.Brokers, embed.Broker{Name: name, Memory: true, Settings: map[string]string{
			"authenticationEnabled": "true", "authorizationEnabled": "true", "initAuthenticationUser": `{"username":"root","password":"canary-root"}`,
			"innerClientAuthenticationCredentials": `{"accessKey":"inner","secretKey":"canary-inner"}`,
		}})
	}
	t.Setenv("QUORATE_CREDENTIALS_FILE", credentialsFile(t, "root", "canary-root"))
	return newSession(t, (&pair{t: t}).run(cfg))
}

func TestUsersAndRulesFromTheCommandLine(t *testing.T) {
	s := startWithACL(t, "a", "b")
	s.ok("topic create orders")
	s.await(exitOK, "topic ls", "orders")
	created := s.rows("acl user create shop")
	require.Len(t, created, 2)
	asShop := " --credentials " + credentialsFile(t, "shop", created[0]["password"])
	send := "msg send orders hello" + asShop
	require.Equal(t, "denied", s.failure(send)["kind"])
	s.await(exitFailed, "acl check shop Pub Topic:orders", "denied on")

	s.ok("acl rule set shop Pub,Get Topic:ord* --source-ip 127.0.0.0/8")
	s.ok(send)
	s.ok("bench produce --topic orders --count 20" + asShop)
	require.Contains(t, s.ok("acl check shop Pub Topic:orders"), "Topic:ord*")
	s.await(exitFailed, "acl check shop Pub Topic:orders --source-ip 10.0.0.1", "denied on")
	require.Regexp(t, `shop +Custom +Topic:ord\* +Pub,Get +127.0.0.0/8 +Allow +all`, s.ok("acl rule ls shop"))
	require.NotContains(t, s.ok("acl user ls -o json"), "canary")

	s.ok("acl user update shop --status disable -b a")
	require.Len(t, s.rows("acl user ls shop"), 2, "the replica groups differ")
	require.Contains(t, s.failure("acl export " + filepath.Join(t.TempDir(), "users.json"))["error"], "--broker")
	s.ok("acl user update shop --status enable --password-file " + textFile(t, "password", "\ufeffchanged\r\n"))
	require.Equal(t, "denied", s.failure(send)["kind"])
	s.ok("msg send orders hello --credentials " + credentialsFile(t, "shop", "changed"))

	require.Equal(t, "not-found", s.failure("acl rule delete shop Topic:orders")["kind"])
	require.Len(t, s.rows("acl rule delete shop Topic:ord*"), 2)
	require.Empty(t, s.rows("acl rule ls"))
	require.Equal(t, "not-found", s.failure("acl user delete shpo --yes")["kind"])
	require.Len(t, s.rows("acl user delete shop --yes"), 2)
	require.Empty(t, s.rows("acl user ls shop"))
}

func TestCredentialSourcesInOrder(t *testing.T) {
	s := startWithACL(t, "a")
	right, wrong := os.Getenv("QUORATE_CREDENTIALS_FILE"), credentialsFile(t, "root", "wrong")
	t.Setenv("QUORATE_CREDENTIALS_FILE", "")
	require.Contains(t, s.failure("acl user ls")["error"], "--credentials")
	t.Setenv("ROCKETMQ_HOME", filepath.Dir(filepath.Dir(right)))
	require.Contains(t, s.ok("admin listUser -c DefaultCluster"), "root")
	t.Setenv("QUORATE_CREDENTIALS_FILE", wrong)
	require.Equal(t, "denied", s.failure("acl user ls")["kind"])
	t.Setenv("QUORATE_ACCESS_KEY", "root")
	require.Equal(t, "usage", s.failure("acl user ls")["kind"])
	t.Setenv("QUORATE_SECRET_KEY", "canary-root")
	s.ok("acl user ls")
	require.Equal(t, "denied", s.failure("acl user ls --credentials " + wrong)["kind"])
}

func TestImportAndExportOfUsers(t *testing.T) {
	source, target := startWithACL(t, "a"), startWithACL(t, "b")
	imported := func(s session, words string) fields {
		byUser := fields{}
		for _, row := range s.rows("acl import " + words) {
			byUser[fmt.Sprint(row["user"])] = row["result"]
		}
		return byUser
	}
	old := textFile(t, "plain_acl.yml", `accounts:
  - {accessKey: billing, secretKey: 12345678, defaultTopicPerm: DENY, topicPerms: [orders=PUB|SUB], groupPerms: [billing=SUB]}
`)
	require.Subset(t, imported(source, old+" --dry-run"), fields{"billing": "created"})
	require.Empty(t, source.rows("acl user ls billing"))
	require.Subset(t, imported(source, old), fields{"billing": "created"})
	require.Subset(t, imported(source, old), fields{"billing": "unchanged"})
	require.Subset(t, imported(target, "--from "+source.namesrv), fields{"billing": "created"})
	require.Equal(t, source.ok("acl rule ls"), target.ok("acl rule ls"))

	source.ok("acl rule delete billing Topic:orders")
	target.ok("acl user create revoked")
	file := filepath.Join(t.TempDir(), "users.json")
	source.ok("acl export " + file)
	require.Contains(t, source.failure("acl export " + file)["error"], "choose a new file")
	require.Subset(t, imported(target, file), fields{"billing": "kept", "revoked": "kept"})
	require.Subset(t, imported(target, file+" --overwrite --prune"), fields{"billing": "replaced", "revoked": "deleted"})
	require.Equal(t, source.ok("acl rule ls"), target.ok("acl rule ls"))
	require.Equal(t, source.ok("acl user ls"), target.ok("acl user ls"))

	for _, content := range []string{`{}`, `canary`, `{"accounts":[{"user":{"username":"x"}}]}`} {
		failure := target.failure("acl import --prune " + textFile(t, "bad.json", content))
		require.Equal(t, "usage", failure["kind"])
		require.NotContains(t, failure["error"], "canary")
	}
}

func TestUserChangeNamesAGroupThatIsDown(t *testing.T) {
	t.Parallel()
	start := (&pair{t: t}).run
	servers := start(embed.Config{NameServers: []embed.NameServer{{}}, Controllers: []embed.Controller{{Memory: true}}})
	s, nodes := newSession(t, servers), map[string]*embed.Node{}
	for _, name := range []string{"up", "down"} {
		nodes[name] = start(embed.Config{Brokers: []embed.Broker{{Name: name, Memory: true, NameServers: servers.NameServers(), Settings: map[string]string{
			"enableControllerMode": "true", "controllerAddr": servers.Controllers()[0],
		}}}})
		s.await(exitOK, "acl user create shop -b "+name)
	}
	require.NoError(t, nodes["down"].Stop())
	s.await(exitFailed, "acl user ls -b down", "registered brokers: [up]")

	failure := s.failure("acl user delete shop --yes")
	require.Equal(t, "incomplete", failure["kind"])
	require.Contains(t, failure["error"], "missed down")
	require.NotContains(t, s.ok("acl user ls -b up"), "shop")
}
