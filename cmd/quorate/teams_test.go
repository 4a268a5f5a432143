package main

import (
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/embed"
	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/testkit/clitest"
)

// teams is a cluster with the settings of a generated secure one, and the teams shop and bank. Each field has the flags of a user.
type teams struct {
	clitest.Session

	root, shop, bank string
	log              *clitest.LockedBuffer
}

func startTeams(t *testing.T) teams {
	t.Helper()
	key := clitest.TextFile(t, "cluster.key", strings.Repeat("0123456789abcdef", 4))
	log := new(clitest.LockedBuffer)
	cfg := embed.Config{Logger: slog.New(slog.NewTextHandler(log, nil)), NameServers: []embed.NameServer{{Settings: map[string]string{"clusterKeyFile": key, "restrictTopicLists": "true"}}}}
	for _, name := range []string{"a", "b"} {
		cfg.Brokers = append(cfg.Brokers, embed.Broker{Name: name, Memory: true, Settings: map[string]string{
			"clusterKeyFile": key, "authenticationEnabled": "true", "authorizationEnabled": "true", "autoCreateTopicNeedsPermission": "true",
			"recallMessageEnable": "true", "enableLmq": "true", "enableMultiDispatch": "true",
			"initAuthenticationUser": `{"username":"root","password":"canary-root"}`,
		}})
	}
	as := func(user string) string { return " --credentials " + credentialsFile(t, user, "canary-"+user) }
	c := teams{newSession(t, (&pair{t: t}).run(cfg)), as("root") + " --cluster-key-file " + key, as("shop"), as("bank"), log}
	for _, team := range []string{"shop", "bank"} {
		c.OK("cluster apply " + clitest.TextFile(t, "team.yaml", fmt.Sprintf(`
users:
  - {name: %[1]s, password-file: %[2]s, rules: [{resource: ["Topic:%[1]s-*", "Group:%[1]s-*"], actions: [All]}]}
quotas:
  - {resource: "Topic:%[1]s-*", stored-bytes: 1MB, topics: 4, queues: 20}
`, team, clitest.TextFile(t, "password", "canary-"+team))) + c.root)
	}
	return c
}

func TestTeamRunsEveryApplicationCommandAndSeesNoOtherTeam(t *testing.T) {
	t.Parallel()
	c := startTeams(t)
	for team, as := range map[string]string{"shop": c.shop, "bank": c.bank} {
		for _, words := range []string{
			"topic create T-orders --queues 2", "topic create T-trace --queues 1", "topic create %DLQ%T-billing --queues 1", "group create T-billing",
			"msg send T-orders hello --key k1", "msg send T-orders later --delay 1h", "msg send %DLQ%T-billing dead --property RETRY_TOPIC=T-orders",
			"group set-mode T-billing T-orders pull", "msg consume T-orders --group T-billing --follow=false",
		} {
			c.OK(strings.ReplaceAll(words, "T-", team+"-") + as)
		}
	}
	sent := c.Object("msg send shop-orders again --key k2" + c.shop)
	c.Await(cli.ExitOK, "msg query shop-orders --key k2"+c.shop, "again")
	timer := c.Object("msg send shop-orders later --delay 1h" + c.shop)
	file := clitest.TextFile(t, "shop.yaml", "topics: [{name: shop-parcels, queues: 2, max-age: 1h}]\ngroups: [{name: shop-shipping}]\n")

	ran := map[string]bool{}
	for _, step := range [][2]string{ // the command, and a part of its output
		{"topic ls --all --wide", "shop-orders"},
		{"topic show shop-orders", "fileReservedTime"},
		{"topic route shop-orders", "a"},
		{"topic status shop-orders", "a"},
		{"topic groups shop-orders", "shop-billing"},
		{"topic update shop-orders --queues 3 --max-age 1d --yes", ""},
		{"topic perm shop-orders rw --yes", ""},
		{"group ls", "shop-billing"},
		{"group config shop-billing", ""},
		{"group lag shop-billing", "shop-orders"},
		{"group modes shop-billing", "shop-orders"},
		{"group update shop-billing --retry-max 3", ""},
		{"group create shop-copy", ""},
		{"group clone shop-billing shop-copy --topic shop-orders", ""},
		{"group reset shop-billing --topic shop-orders --to start --yes", ""},
		{"group skip shop-billing --topic shop-orders --yes", ""},
		{"group set-mode shop-billing shop-orders pull", ""},
		{"group delete-offsets shop-copy --topic shop-orders --yes", ""},
		{"msg tail shop-orders --from start --follow=false", "hello"},
		{"msg get " + fmt.Sprint(sent["unique_key"]), "again"},
		{"msg get " + fmt.Sprint(sent["offset_id"]), "again"},
		{"msg delayed a", ""},
		{"msg delayed b --timers", ""},
		{"msg recall " + fmt.Sprint(timer["recall_handle"]), ""},
		{"msg dlq ls", "shop-billing"},
		{"msg dlq ls shop-billing", "dead"},
		{"msg dlq export shop-billing", "shop-orders"},
		{"msg dlq resend shop-billing --yes", ""},
		{"msg parked ls a", ""},
		{"quota ls", "Topic:shop-*"},
		{"cluster apply " + file + " --yes", "shop-parcels"},
		{"cluster apply " + file + " --dry-run --unlisted", "shop-orders"},
		{"cluster export", "shop-shipping"},
		{"topic purge shop-orders --yes", ""},
		{"group delete shop-billing --yes", ""},
		{"topic delete shop-orders --yes", ""},
		{"topic ls --all --wide", "deleted"},
		{"topic create shop-lite --type lite --queues 1", ""},
	} {
		code, stdout, stderr := c.Run(step[0] + c.shop)
		require.Equal(t, cli.ExitOK, code, "%s: %s", step[0], stderr)
		require.Contains(t, stdout, step[1], step[0])
		require.NotRegexp(t, "bank|no permission|denied", stdout+stderr, step[0])
		ran[strings.Join(strings.Fields(step[0])[:2], " ")] = true
	}
	require.Empty(t, regexp.MustCompile(`access denied.*`).FindAllString(c.log.String(), -1), "successful commands look like an attack")
	require.Equal(t, "not-found", c.Failure("topic route shop-orders" + c.shop)["kind"], "the brokers have removed the route")
	require.Equal(t, "not-found", c.Failure("group members shop-copy" + c.shop)["kind"])
	require.Equal(t, "not-found", c.Failure("msg trace k1 --trace-topic shop-trace" + c.shop)["kind"])

	// These concern whole brokers, or have run above.
	maps.Copy(ran, map[string]bool{
		"topic spread": true, "topic move": true, "topic mapping": true, "msg explain-ack": true,
		"topic create": true, "msg send": true, "msg consume": true, "msg query": true, "msg trace": true, "group members": true,
	})
	for _, noun := range newRoot().Commands() {
		for _, verb := range noun.Commands() {
			if name := noun.Name() + " " + verb.Name(); strings.Contains(" topic group msg ", " "+noun.Name()+" ") && !verb.Hidden {
				require.True(t, ran[name], "add %s to the steps", name)
			}
		}
	}

	for _, words := range []string{"topic create bank-x", "msg tail bank-orders --follow=false", "msg dlq ls bank-billing", "quota set Topic:shop-* --topics 9", "admin topicList"} {
		code, stdout, stderr := c.Run(words + c.shop)
		require.NotEqual(t, cli.ExitOK, code, "%s: %s", words, stdout)
		require.Regexp(t, "permission|may not", stderr, words)
	}
	require.Equal(t, "denied", c.Failure("topic ls")["kind"], "without credentials")
	require.Contains(t, c.OK("topic ls"+c.root), "bank-orders")
}

func TestSendCreatesATopicOnlyForAUserWhoMayCreateIt(t *testing.T) {
	t.Parallel()
	c := startTeams(t)
	c.OK("acl user create app --password canary-app" + c.root)
	c.OK("acl rule set app Pub Topic:shop-*" + c.root)
	asApp := " --credentials " + credentialsFile(t, "app", "canary-app")
	require.Contains(t, c.Failure("msg send shop-mial hello" + asApp)["error"], "has no permission to create it")
	require.NotContains(t, c.OK("topic ls"+c.root), "shop-mial")
	c.OK("msg send shop-mail hello" + c.shop)
	c.Await(cli.ExitOK, "msg send shop-mail hello"+asApp)
	require.Contains(t, c.OK("topic ls"+asApp), "shop-mail")
}

func TestQuotaLimitsTheTopicsQueuesAndBytesOfAPrefix(t *testing.T) {
	t.Parallel()
	c := startTeams(t)
	c.OK("topic create shop-1 --queues 16" + c.shop)
	require.Contains(t, c.Failure("topic create shop-2 --queues 5" + c.shop)["error"], "21 queues in this replica group, and the limit is 20")
	require.Contains(t, c.Failure("topic update shop-1 --queues 21 --yes" + c.shop)["error"], "21 queues")
	for _, name := range []string{"shop-2", "shop-3", "shop-4"} {
		c.OK("topic create " + name + " --queues 1" + c.shop)
	}
	require.Contains(t, c.Failure("topic create shop-5 --queues 1" + c.shop)["error"], "5 topics in this replica group, and the limit is 4")
	require.Contains(t, c.Failure("msg send shop-5 hello" + c.shop)["error"], "limit is 4")
	c.OK("quota set Topic:shop-* --queues 5" + c.root)
	c.OK("topic update shop-1 --queues 8 --yes" + c.shop)

	c.OK("topic create bank-1 -b a" + c.bank)
	body := strings.Repeat("x", 1000)
	c.OK("msg send bank-1 " + body + c.bank)
	c.Await(cli.ExitOK, "topic ls --wide"+c.bank, "1.2 KiB")
	require.Equal(t, "usage", c.Failure("quota set Topic:bank-* --stored-bytes 1KB" + c.root)["kind"], "it stops sends, so it needs --yes")
	c.OK("msg send bank-1 small" + c.bank)
	c.OK("quota set Topic:bank-* --stored-bytes 1KB --yes" + c.root)
	c.OK("topic purge bank-1 --yes" + c.bank)
	require.Regexp(t, `bank-1 +user +1 +8 +0 +1.\d KiB`, c.OK("topic ls --wide"+c.bank), "hidden messages count as bytes only")
	require.Regexp(t, `quota Topic:bank-\* exceeded: Topic:bank-\* stores 1.\d KiB of 1 KiB.*--stored-bytes`, c.Failure("msg send bank-1 more" + c.bank)["error"])
	c.OK("msg send shop-1 " + body + c.shop)
	require.Regexp(t, `Topic:bank-\* +a .* 1.\d KiB/1 KiB +1/4 +8/20`, c.OK("quota ls"+c.bank))

	require.Contains(t, c.OK("cluster health"+c.root), "have used 90 % or more: Topic:bank-*")
	c.OK("quota set Topic:bank-* --stored-bytes 1000GB" + c.root)
	c.OK("msg send bank-1 more" + c.bank)
	require.Contains(t, c.OK("cluster health"+c.root), "the quotas allow 1000 GiB")
}

func TestNameServerLogsWhoChangedAClusterSetting(t *testing.T) {
	t.Parallel()
	c := startTeams(t)
	c.OK("cluster config set fileReservedTime=100" + c.root)
	c.OK("cluster config set fileReservedTime=1 --yes" + c.root)
	require.Regexp(t, `user="User:root with the cluster key".* resource=Cluster:DefaultCluster old="fileReservedTime=100" new="fileReservedTime=1"`, c.log.String())
}
