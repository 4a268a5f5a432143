package consoleapi

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/console"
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
	v.await("GET /quotas", `"resource":"Topic:orders","sendRate":1,.*"brokers":\["a","b"\].*"refused":1\}`)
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
