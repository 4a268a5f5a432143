package compat

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/javapeer"
	"github.com/quorate/quorate/test/process"
)

func TestSecuredClusterServesUnchangedClients(t *testing.T) {
	needsProduct(t)
	t.Parallel()
	c := newSecuredCluster(t, firstKey)
	c.add("namesrv", c.freeAddr(), nil)
	c.addControllers(1)
	for _, name := range []string{"broker-a", "broker-b"} {
		s := c.add("broker", c.freeAddr(), map[string]string{
			"brokerName": name, "transactionTimeOut": "3000", "transactionCheckInterval": "1000", "transactionCheckMax": "100",
		})
		c.grant(s.addr, "app", "Topic:App*", "Group:App*", "Topic:DefaultCluster_REPLY_TOPIC")
	}
	c.add("proxy", c.freeAddr(), map[string]string{"authenticationEnabled": "true", "authorizationEnabled": "true"})
	t.Cleanup(func() {
		for _, servers := range c.servers {
			require.NotContains(t, servers[0].Output(), "port is open")
		}
	})
	c.createTopics(c.addrs("broker"), "Private", "Retired")
	home := t.TempDir()
	c.write(filepath.Join(home, "conf"), "tools.yml", rootToolsFile)
	t.Run("mqadmin", func(t *testing.T) {
		t.Parallel()
		c.compareSignedAdmins(t, home)
	})
	for _, entry := range []string{"namesrv", "proxy"} {
		for _, topic := range []string{"App5" + entry, "App4" + entry} {
			c.createTopics(c.addrs("broker"), topic, "%RETRY%"+topic+"-concurrent")
		}
		c.createTopics(c.addrs("broker")[:1], "AppGo"+entry, "%RETRY%AppGo"+entry, "PrivateGo")
		signed := []string{"-DaccessKey=app", "-DsecretKey=canary-app", "-DforbiddenTopic=Private"}
		for name, run := range map[string]func(*testing.T){
			"Java 5.5": func(t *testing.T) { proxiedJava(t, c.through(entry), javapeer.V5, "App5"+entry, signed...) },
			"Java 4.9": func(t *testing.T) { proxiedJava(t, c.through(entry), javapeer.V4, "App4"+entry, signed...) },
			"Go":       func(t *testing.T) { signedGo(t, c.through(entry), "AppGo"+entry) },
		} {
			t.Run(name+" via "+entry, func(t *testing.T) {
				t.Parallel()
				run(t)
			})
		}
	}
}

func signedGo(t *testing.T, c *cluster, topic string) {
	for _, refused := range []primitive.Credentials{{}, {AccessKey: "app", SecretKey: "wrong"}} {
		_, err := newProducer(t, c, producer.WithCredentials(refused)).SendSync(t.Context(), newMessage(topic, "refused"))
		require.ErrorContains(t, err, "CODE: 16")
	}
	p, in := newProducer(t, c, producer.WithCredentials(credentialsFor("app"))), new(inbox)
	_, err := p.SendSync(t.Context(), newMessage("PrivateGo", "refused"))
	require.ErrorContains(t, err, "CODE: 16")
	send(t, p, newMessage(topic, "single"))
	send(t, p, newMessage(topic, "batch-1"), newMessage(topic, "batch-2"))
	startConsumer(t, c, topic, "*", func(ctx context.Context, ms ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		if c, _ := primitive.GetConcurrentlyCtx(ctx); ms[0].ReconsumeTimes == 0 {
			c.DelayLevelWhenNextConsume = 1
			return consumer.ConsumeRetryLater, nil
		}
		return collect(in)(ctx, ms...)
	}, consumer.WithGroupName(topic), consumer.WithCredentials(credentialsFor("app")))
	eventually(t, "all messages are redelivered", func() bool { return len(in.distinct()) >= 3 })
	require.ElementsMatch(t, []string{"single", "batch-1", "batch-2"}, in.distinct())
}

// signedAdminScript has commands and a pattern of their output. It can be repeated.
var signedAdminScript = [][2]string{
	{"createUser -b {a} -u carol -p first -t Normal", "success"},
	{"updateUser -b {a} -u carol -p second", "success"},
	{"getUser -b {a} -u carol", `carol +second +Normal +enable`},
	{"createAcl -b {a} -s User:carol -r Topic:orders,Group:billing -a Pub,Sub -i 127.0.0.0/8 -d Allow", "success"},
	{"updateAcl -b {a} -s User:carol -r Topic:orders -a Pub -d Deny", "success"},
	{"getAcl -b {a} -s User:carol", `Topic:orders +\[Pub\].*Deny`},
	{"copyUser -f {a} -t {b} -u carol", "success"},
	{"copyAcl -f {a} -t {b} -s User:carol", "success"},
	{"listUser -b {b} -f car", `carol +second`},
	{"listAcl -b {b} -s carol", `Group:billing +\[Pub, Sub\] +\[127.0.0.0/8\] +Allow`},
	{"deleteAcl -c DefaultCluster -s User:carol -r Topic:orders", "success"},
	{"deleteUser -c DefaultCluster -u carol", "success"},
	{"listUser -b {b} -f car", `^\s*$`},
	{"updateKvConfig -s space -k key -v value", "success"},
	{"deleteKvConfig -s space -k key", "success"},
	{"deleteTopic -c DefaultCluster -t Retired", `from NameServer success`},
	{"updateControllerConfig -a {controller} -k notifyBrokerRoleChanged -v true", "success"},
}

// compareSignedAdmins runs the script with RocketMQ's mqadmin and with ours. Both take their credentials from tools.yml.
func (c *securedCluster) compareSignedAdmins(t *testing.T, home string) {
	peer := javaProgram(t, javapeer.V5, "Admin")
	fill := strings.NewReplacer("{a}", c.addrs("broker")[0], "{b}", c.addrs("broker")[1], "{controller}", c.addrs("controller")[0])
	var commands [][]string
	var stdin strings.Builder
	stdin.WriteString(strings.Repeat("topicList\t-n\t"+c.addrs("namesrv")[0]+"\n", adminWarmUp))
	for _, entry := range []string{"namesrv", "proxy"} {
		for _, step := range signedAdminScript {
			words := append(strings.Fields(fill.Replace(step[0])), "-n", c.addrs(entry)[0])
			commands = append(commands, words)
			stdin.WriteString(strings.Join(words, "\t") + "\n")
		}
	}
	out, err := peer.Run(t.Context(), home, "Admin", []string{"-Drocketmq.home.dir=" + home}, stdin.String())
	require.NoError(t, err)
	printed := splitAdmin(out)
	lines := func(text string) []string { return slices.Sorted(strings.Lines(strings.TrimSpace(text) + "\n")) }
	for i, words := range commands {
		original := printed[i+adminWarmUp]
		require.Regexp(t, signedAdminScript[i%len(signedAdminScript)][1], original, words)
		cmd := exec.CommandContext(t.Context(), quorateBinary, append([]string{"admin"}, words...)...)
		cmd.Env = append(os.Environ(), "ROCKETMQ_HOME="+home)
		ours, err := process.Run(cmd)
		require.NoError(t, err, words)
		require.Equal(t, lines(original), lines(string(ours)), words)
	}
}
