package main

import (
	"maps"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/embed"
	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/security/clusterauth"
	"github.com/quorate/quorate/internal/testkit/clitest"
)

// startSecuredBy starts a broker with settings, and a NameServer with the same cluster key. Commands run as root.
func startSecuredBy(t *testing.T, settings map[string]string) clitest.Session {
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
	key := clitest.TextFile(t, "cluster.key", clusterauth.NewKey())
	s := startSecuredBy(t, map[string]string{"authenticationEnabled": "true", "authorizationEnabled": "true", "clusterKeyFile": key})
	for _, topic := range []string{"load", "retired"} {
		s.OK("topic create " + topic)
		s.Await(cli.ExitOK, "topic ls", topic)
	}
	s.OK("acl user create app --password canary-app")
	require.Contains(t, s.Failure("topic delete retired --yes --credentials " + credentialsFile(t, "app", "canary-app"))["error"], "nothing was changed")
	require.Len(t, s.Rows("topic show retired"), 1, "the broker keeps the topic")

	t.Setenv("QUORATE_CREDENTIALS_FILE", "")
	require.NotContains(t, s.Await(cli.ExitFailed, "debug doctor", "--credentials"), "unreachable")
	s.Await(cli.ExitOK, "cluster ls", "access denied")
	s.Await(cli.ExitFailed, "debug doctor --cluster-key-file "+clitest.TextFile(t, "other.key", clusterauth.NewKey()), "fix: check --cluster-key-file")

	require.Equal(t, "usage", s.Failure("debug bench produce -t load -q 8 -a true")["kind"])
	require.Contains(t, s.OK("debug bench produce -t load -q 8 -a true -ak root -sk canary-root"), " 0 failed")
	t.Setenv("QUORATE_CLUSTER_KEY_FILE", key)
	for _, load := range []string{"produce", "produce -a false -ak root -sk wrong", "consume", "pop -g popper"} {
		require.Contains(t, s.OK("debug bench "+load+" -t load -q 8"), " 0 failed")
	}
}

func TestAdministratorCannotLockItselfOut(t *testing.T) {
	s := startWithACL(t, "a")
	for _, change := range []string{"delete root --yes", "update root --status disable", "update root --type normal"} {
		require.Equal(t, "usage", s.Failure("acl user " + change)["kind"])
	}
	asInner := " --credentials " + credentialsFile(t, "inner", "canary-inner")
	const refusal = "last enabled superuser"
	s.Await(cli.ExitFailed, "acl user delete root --yes"+asInner, refusal)
	s.Await(cli.ExitFailed, "admin deleteUser -c DefaultCluster -u root", refusal)
	const disabled = "users:\n- {name: root, type: Super, status: disable}\n"
	s.Await(cli.ExitFailed, "cluster apply --yes "+clitest.TextFile(t, "r.yaml", disabled)+asInner, refusal)

	t.Setenv("SUCCESSOR", "canary-successor")
	s.OK("cluster apply --yes " + clitest.TextFile(t, "r.yaml", disabled+"- {name: successor, type: Super, password-env: SUCCESSOR}") + asInner)
	s.OK("acl user delete root --yes" + asInner)
}

func TestRuleResourcesMayBeSeparatedByCommas(t *testing.T) {
	s := startWithACL(t, "a")
	s.OK("acl user create shop")
	s.OK("acl rule set shop Pub Topic:*")
	s.OK("acl rule set shop Pub Topic:a,Topic:b --deny")
	s.Await(cli.ExitFailed, "acl check shop Pub Topic:b", "Deny")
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
		require.Contains(t, s.Failure("acl import " + clitest.TextFile(t, "users.json", c.content))["error"], c.cause)
	}
	require.Empty(t, s.Rows("acl user ls new"))
}

func TestRulesThatAreNotInForceAreReported(t *testing.T) {
	s := startSecuredBy(t, map[string]string{"authenticationEnabled": "true"})
	s.Await(cli.ExitOK, "acl rule ls", "authorizationEnabled")
	s.Await(cli.ExitOK, "debug doctor", "authorizationEnabled")

	file := clitest.TextFile(t, "plain_acl.yml", "accounts: [{accessKey: root, secretKey: canary-root, admin: true}]")
	s = startSecuredBy(t, map[string]string{"aclEnable": "true", "aclPlainFile": file})
	s.Await(cli.ExitOK, "acl user create shop --password secret", "plain_acl.yml")
	s.Await(cli.ExitOK, "acl export "+file+".json", "aclEnable")
	require.NotContains(t, s.Await(cli.ExitOK, "debug doctor"), "plain_acl.yml")
	require.NoError(t, os.WriteFile(file, []byte("accounts: ["), 0o600))
	s.Await(cli.ExitOK, "debug doctor", "plain_acl.yml is invalid")
}
