package compat

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/javapeer"
)

var liteAdminCommands = []adminCommand{
	{line: "updateSubGroup -c DefaultCluster -g others --attributes +lite.bind.topic=chat", want: []string{`\+lite.bind.topic=chat`}},
	{line: "getBrokerLiteInfo -c DefaultCluster -d", want: []string{`#Current LMQ`, `Topic Meta: \{"chat":-1\}`, `Group Meta: .*"agents"`}},
	{line: "getParentTopicInfo -p chat", want: []string{`broker-a\s+-1\s+2\s+2\s+\[.*agents`}},
	{line: "getLiteTopicInfo -p chat -l ann -s", want: []string{`broker-a\s+0\s+2\s+\d{4}-.*true\s+1`, `\[client-1@agents\]`}},
	{line: "getLiteClientInfo -p chat -g agents -c client-1 -s", want: []string{`broker-a\s+1\s`, `Lite Topics: \[%LMQ%\$chat\$ann\]`}},
	{line: "getLiteGroupInfo -p chat -g agents", want: []string{`Total Lag Count: [23]`, `1\s+ann\s+2\s`}},
	{line: "getLiteGroupInfo -p chat -g agents -l ann", want: []string{`broker-a\s+2\s+0\s+2\s`}},
	{line: "triggerLiteDispatch -p chat -g agents", want: []string{`broker-a\s+dispatched`}},
	{line: "topicStatus -t %LMQ%$chat$ann -c chat", want: []string{`broker-a\s+0\s+0\s+2\s`}},
	{line: "consumerProgress -g agents -t %LMQ%$chat$ann -c chat", want: []string{`Consume Diff Total: 2`}},
}

// TestMQAdminLiteCommands runs RocketMQ's commands, and requires the same output from ours.
func TestMQAdminLiteCommands(t *testing.T) {
	t.Parallel()
	peer := javaProgram(t, javapeer.V5, "Admin")
	r := startLiteAndPriority(t)
	for _, name := range []string{"ann", "bob", "ann"} {
		r.must("msg", "send", "chat", "hello", "--lite", name)
	}
	r.must("msg", "tail", "chat", "--lite", "ann", "--from", "start", "--count", "2")
	a, err := invoke(t.Context(), r.broker, 200071, nil, []byte(`{"subscriptionSet":[{"action":"PARTIAL_ADD","clientId":"client-1",`+
		`"group":"agents","topic":"chat","liteTopicSet":["ann"],"offsetOption":{"type":"POLICY","value":1}}]}`))
	require.NoError(t, err)
	require.Zero(t, a.Code, a.Remark)

	stdin := strings.Repeat("topicList -n "+r.nameServer+"\n", adminWarmUp)
	for _, c := range liteAdminCommands {
		stdin += c.line + " -n " + r.nameServer + "\n"
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	out, err := peer.Run(ctx, t.TempDir(), "Admin", nil, strings.ReplaceAll(stdin, " ", "\t"))
	require.NoError(t, err)
	printed := splitAdmin(out)
	for i, c := range liteAdminCommands {
		t.Run(c.line, func(t *testing.T) {
			original := printed[i+adminWarmUp]
			for _, want := range c.want {
				require.Regexp(t, want, original)
			}
			ours, err := r.command(append([]string{"admin"}, strings.Fields(c.line)...)...)
			require.NoError(t, err)
			sorted := strings.NewReplacer("[others, agents]", "[agents, others]", `["others","agents"]`, `["agents","others"]`) // Java's sets
			require.Equal(t, adminShape(sorted.Replace(original)), adminShape(ours))
		})
	}
}
