package main

import (
	"maps"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/embed"
	"github.com/quorate/quorate/internal/clusterauth"
)

// startSecuredBy starts a broker with settings, and a NameServer with the same cluster key. Commands run as root.
func startSecuredBy(t *testing.T, settings map[string]string) session {
	t.Helper()
	all := map[string]string{"initAuthenticationUser": `{"username":"root","password":"canary-root"}`}
	maps.Copy(all, settings)
	t.Setenv("QUORATE_CREDENTIALS_FILE", credentialsFile(t, "root", "canary-root"))
	return newSession(t, (&pair{t: t}).run(embed.Config{
		NameServers: []embed.NameServer{{Settings: map[string]string{"clusterKeyFile": all["clusterKeyFile"]}}},
		Brokers:     []embed.Broker{{Name: "a", Memory: true, Settings: all}},
	}))
}

func TestCommandsOnAFullySecuredBroker(t *testing.T) {
	key := textFile(t, "cluster.key", clusterauth.NewKey())
	s := startSecuredBy(t, map[string]string{"authenticationEnabled": "true", "authorizationEnabled": "true", "clusterKeyFile": key})
	for _, topic := range []string{"load", "retired"} {
		s.ok("topic create " + topic)
		s.await(exitOK, "topic ls", topic)
	}
	require.Contains(t, s.failure("topic delete retired --yes")["error"], "deleted on the brokers")

	t.Setenv("QUORATE_CREDENTIALS_FILE", "")
	require.NotContains(t, s.await(exitFailed, "doctor", "--credentials"), "unreachable")
	s.await(exitOK, "cluster ls", "access denied")
	s.await(exitFailed, "doctor --cluster-key-file "+textFile(t, "other.key", clusterauth.NewKey()), "fix: check --cluster-key-file")

	require.Equal(t, "usage", s.failure("bench produce -t load -q 8 -a true")["kind"])
	require.Contains(t, s.ok("bench produce -t load -q 8 -a true -ak root -sk canary-root"), " 0 failed")
	t.Setenv("QUORATE_CLUSTER_KEY_FILE", key)
	for _, load := range []string{"produce", "produce -a false -ak root -sk wrong", "consume", "pop -g popper"} {
		require.Contains(t, s.ok("bench "+load+" -t load -q 8"), " 0 failed")
	}
}

func TestAdministratorCannotLockItselfOut(t *testing.T) {
	s := startWithACL(t, "a")
	for _, change := range []string{"delete root --yes", "update root --status disable", "update root --type normal"} {
		require.Equal(t, "usage", s.failure("acl user " + change)["kind"])
	}
	s.ok("acl user delete root --yes --credentials " + credentialsFile(t, "inner", "canary-inner"))
}

func TestRuleResourcesMayBeSeparatedByCommas(t *testing.T) {
	s := startWithACL(t, "a")
	s.ok("acl user create shop")
	s.ok("acl rule set shop Pub Topic:*")
	s.ok("acl rule set shop Pub Topic:a,Topic:b --deny")
	s.await(exitFailed, "acl check shop Pub Topic:b", "Deny")
}

func TestInvalidImportNamesTheCauseAndChangesNothing(t *testing.T) {
	s := startWithACL(t, "a")
	const start = `{"accounts":[{"user":{"username":"new1","password":"p"}},{"user":{"username":"new2","password":"p"`
	for _, c := range []struct{ content, cause string }{
		{"", "line 1:"},
		{start + "}},\n]}", "line 2:"},
		{start + `,"userStatus":"off"}}]}`, "userStatus"},
		{start + `},"policies":[{"entries":[{"resource":"*","actions":["Pub"],"decision":"Allow","sourceIp":["127.0.0.1"]}]}]}]}`, "unknown"},
	} {
		require.Contains(t, s.failure("acl import " + textFile(t, "users.json", c.content))["error"], c.cause)
	}
	require.Empty(t, s.rows("acl user ls new"))
}

func TestRulesThatAreNotInForceAreReported(t *testing.T) {
	s := startSecuredBy(t, map[string]string{"authenticationEnabled": "true"})
	s.await(exitOK, "acl rule ls", "authorizationEnabled")
	s.await(exitOK, "doctor", "authorizationEnabled")

	file := textFile(t, "plain_acl.yml", "accounts: [{accessKey: root, secretKey: canary-root, admin: true}]")
	s = startSecuredBy(t, map[string]string{"aclEnable": "true", "aclPlainFile": file})
	s.await(exitOK, "acl user create shop --password secret", "plain_acl.yml")
	s.await(exitOK, "acl export "+file+".json", "aclEnable")
	require.NotContains(t, s.await(exitOK, "doctor"), "plain_acl.yml")
	require.NoError(t, os.WriteFile(file, []byte("accounts: ["), 0o600))
	s.await(exitOK, "doctor", "plain_acl.yml is invalid")
}
