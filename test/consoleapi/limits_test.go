package consoleapi

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/embed"
	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/protocol"
)

func TestQuotasAreSetCountedAndDeleted(t *testing.T) {
	t.Parallel()
	v := startConsole(t, startBrokers(t, map[string]string{"quotaDelayMaxMillis": "1"}, "a", "b"), console.ServerConfig{})
	v.ok("POST /topics", object{"name": "orders"})
	for _, bad := range []object{{"resource": "orders", "sendRate": 1}, {"resource": "Group:billing", "sendRate": 1}, {"resource": "Topic:orders"}} {
		v.expect(http.StatusBadRequest, "PUT /quotas", bad)
	}
	v.ok("PUT /quotas", object{"resource": "Topic:orders", "sendRate": 1})
	for v.do("POST /topics/orders/messages", object{"body": "x"}).status == http.StatusOK {
		require.NoError(t, t.Context().Err())
	}
	v.await("GET /quotas", `"resource":"Topic:orders","sendRate":1,.*"brokers":\["a","b"\].*"refused":1,`)
	v.ok("DELETE /quotas?resource=Topic:orders", nil)
	require.Empty(t, v.ok("GET /quotas", nil)["items"])
}

func TestRetirementNamesWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	n := startBrokers(t, nil, "a", "b")
	v, a := startConsole(t, n, console.ServerConfig{}), adminOf(t, n)
	require.Empty(t, v.ok("GET /retirements", nil)["items"])
	v.ok("POST /topics", object{"name": "orders", "queues": 1, "type": "FIFO"})
	v.ok("POST /topics", object{"name": "reminders", "queues": 1})
	v.ok("POST /topics/reminders/messages", object{"body": "x", "delaySeconds": 3600})
	v.await("GET /timers", `"total":1`)
	plan, err := a.PlanRetire(t.Context(), column(v.ok("GET /timers", nil)["items"], "broker")[0].(string), admin.ScaleOptions{})
	require.NoError(t, err)
	require.NoError(t, a.ApplyScale(t.Context(), plan))
	v.await("GET /retirements", `"state":"retiring","since":\d+,"paused":\["orders"\],"waits":\[.*"kind":"timers"`)
}

func TestRetiredReplicaGroupIsNotReportedAsUnreachable(t *testing.T) {
	t.Parallel()
	n := startBrokers(t, nil, "a")
	retired := startNodes(t, embed.Config{Brokers: []embed.Broker{{Name: "retired", Memory: true, NameServers: n.NameServers()}}})
	stopped := startNodes(t, embed.Config{Brokers: []embed.Broker{{Name: "stopped", Memory: true, NameServers: n.NameServers()}}})
	v, a := startConsole(t, n, console.ServerConfig{}), adminOf(t, n)
	v.await("GET /topics?kind=system", `"name":"retired".*"name":"stopped"`)
	plan, err := a.PlanRetire(t.Context(), "retired", admin.ScaleOptions{})
	require.NoError(t, err)
	require.NoError(t, a.ApplyScale(t.Context(), plan))
	require.Eventually(t, func() bool {
		r, err := a.FinishRetirement(t.Context(), "retired")
		return err == nil && r.State == protocol.ScalingRetired
	}, time.Minute, 50*time.Millisecond)
	require.NoError(t, retired.Stop())
	v.await("GET /ha", `"brokers":\["a","stopped"\]`)
	for _, path := range []string{"overview", "nodes", "ha", "topics", "groups", "clients", "messages?q=k"} {
		v.await("GET /"+path, `"notices":\[\]`)
	}

	require.NoError(t, stopped.Stop())
	v.await("GET /topics", `"notices":\[\{"kind":"unreachable","source":"stopped","message":"[^"]*no longer registered[^"]*"\}\]`)
}
