package consoleapi

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/console"
)

func TestConsumerOffsetLeadsToTheNextMessage(t *testing.T) {
	t.Parallel()
	v := startConsole(t, startBrokers(t, nil, "a"), console.ServerConfig{})
	v.ok("POST /groups", newGroup("billing"))
	v.ok("POST /topics", object{"name": "orders", "queues": 1})
	for _, body := range []string{"consumed", "poison", "waiting"} {
		v.ok("POST /topics/orders/messages", object{"body": body})
	}
	v.await("GET /topics/orders", `"max":3`)
	v.ok("POST /groups/billing/reset", object{"topic": "orders", "offsets": []object{{"broker": "a", "queue": 0, "offset": 1}}})
	const next = "GET /topics/orders/next-message?"
	offset := column(v.ok("GET /groups/billing", nil)["queues"], "offset")[0]
	require.Equal(t, "poison", v.ok(fmt.Sprint(next, "broker=a&queue=0&offset=", offset), nil)["preview"])
	for _, missing := range []string{"broker=a&offset=3", "broker=a&offset=9223372036854775807", "broker=a&queue=1", "broker=b"} {
		v.expect(http.StatusNotFound, next+missing, nil)
	}
}
