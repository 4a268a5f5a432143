package consoleapi

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/embed"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// startSecured returns a console that holds the key of a cluster with access control.
func startSecured(t *testing.T) (visitor, *embed.Node) {
	member := remoting.DefaultTLSSettings()
	member.ClusterKeyFile = filepath.Join(t.TempDir(), "cluster.key")
	require.NoError(t, os.WriteFile(member.ClusterKeyFile, []byte(strings.Repeat("0123456789abcdef", 4)), 0o600))
	n := startNodes(t, embed.Config{
		NameServers: []embed.NameServer{{Settings: map[string]string{"clusterKeyFile": member.ClusterKeyFile}}},
		Controllers: []embed.Controller{{Memory: true, Settings: map[string]string{"clusterKeyFile": member.ClusterKeyFile, "controllerLeaseDurationMillis": "60000", "controllerLeaseMarginMillis": "10000"}}},
		Brokers: []embed.Broker{{Name: "a", Memory: true, Settings: map[string]string{
			"clusterKeyFile": member.ClusterKeyFile, "authenticationEnabled": "true", "authorizationEnabled": "true",
			"initAuthenticationUser": `{"username":"root","password":"canary-root"}`, "enableControllerMode": "true",
		}}},
	})
	secure, err := member.Client()
	require.NoError(t, err)
	return startConsole(t, n, console.ServerConfig{Connection: remoting.ClientConfig{TLS: secure}}), n
}

func TestLoginWhereServersRequireTLS(t *testing.T) {
	t.Parallel()
	member := remoting.DefaultTLSSettings()
	member.ClusterKeyFile = filepath.Join(t.TempDir(), "cluster.key")
	require.NoError(t, os.WriteFile(member.ClusterKeyFile, []byte(strings.Repeat("0123456789abcdef", 4)), 0o600))
	keys := map[string]string{"clusterKeyFile": member.ClusterKeyFile, "tls.server.mode": "enforcing", "tls.test.mode.enable": "true"}
	acl := map[string]string{"authenticationEnabled": "true", "authorizationEnabled": "true", "initAuthenticationUser": `{"username":"root","password":"canary-root"}`}
	maps.Copy(acl, keys)
	n := startNodes(t, embed.Config{NameServers: []embed.NameServer{{Settings: keys}}, Brokers: []embed.Broker{{Name: "a", Memory: true, Settings: acl}}})
	secure, err := member.Client()
	require.NoError(t, err)

	anonymous := startConsole(t, n, console.ServerConfig{Connection: remoting.ClientConfig{TLS: secure}})
	anonymous.expect(http.StatusUnauthorized, "POST /session", object{"user": "root", "password": "wrong"})
	anonymous.as("root", "canary-root").ok("POST /users", object{"name": "intern", "password": "canary-intern"})
	anonymous.as("intern", "canary-intern").expect(http.StatusForbidden, "POST /topics", object{"name": "orders", "queues": 1})

	plaintext := startConsole(t, n, console.ServerConfig{AllowedHosts: []string{"mq.example.com"}})
	require.Contains(t, plaintext.do("POST /session", object{"user": "root", "password": "canary-root"}).text, "if the servers require TLS")
}

func TestEveryRouteUsesTheVisitorsRights(t *testing.T) {
	t.Parallel()
	anonymous, n := startSecured(t)
	anonymous.expect(http.StatusUnauthorized, "GET /topics", nil)
	anonymous.expect(http.StatusUnauthorized, "POST /session", object{"user": "root", "password": "wrong"})
	root := anonymous.as("root", "canary-root")
	for _, user := range []string{"intern", "other"} {
		root.ok("POST /users", object{"name": user, "password": "canary-" + user})
	}
	for _, topic := range []string{"orders", "%DLQ%billing", "%RETRY%billing", "RMQ_SYS_TRACE_TOPIC_2"} {
		root.ok("POST /topics", object{"name": topic, "queues": 1})
	}
	sent := root.ok("POST /topics/orders/messages", object{"body": "confidential", "keys": "k"})
	root.ok("POST /topics/%25DLQ%25billing/messages", object{"body": "confidential"})
	root.await("GET /topics/orders/messages", "confidential")
	_, offset, err := message.ParseOffsetID(sent["offsetId"].(string))
	require.NoError(t, err)

	fill := strings.NewReplacer("{topic}", "orders", "{group}", "billing", "{address}", n.Brokers()[0], "{broker}", "a", "{logOffset}", fmt.Sprint(offset), "{user}", "other")
	const query = "?q=k&topic=orders&broker=a&to=0&id=c&action=Pub&resource=Topic:orders&traceTopic=RMQ_SYS_TRACE_TOPIC_2"
	positions := []object{{"broker": "a", "queue": 0, "offset": 0}}
	bodies := map[string]any{
		"PUT /quotas":                    object{"resource": "Topic:orders", "sendRate": 1},
		"PUT /cluster-settings":          setting("fileReservedTime", "100"),
		"POST /cluster-settings/check":   setting("fileReservedTime", "100"),
		"POST /groups":                   newGroup("new"),
		"PUT /groups/{group}":            groupSettings(true, 1),
		"POST /timers/recall":            object{"recallHandle": protocol.RecallHandle{Topic: "orders", BrokerName: "a", UniqueKey: "k"}.String()},
		"POST /topics":                   object{"name": "new"},
		"PUT /topics/{topic}":            object{"broker": "a", "readQueues": 2, "writeQueues": 2, "readable": true, "writable": true},
		"POST /topics/{topic}/messages":  object{"body": "x"},
		"POST /groups/{group}/reset":     object{"topic": "orders", "offsets": positions},
		"POST /dlq/{group}/resend":       object{"messages": positions},
		"PUT /nodes/{address}/log-level": object{"level": "debug"},
		"POST /users":                    object{"name": "new", "password": "new-secret"},
		"PUT /users/{user}":              object{"enabled": false},
		"PUT /users/{user}/rules":        object{"resource": "Topic:orders", "actions": []string{"Pub"}, "decision": "Allow"},
	}
	intern := anonymous.as("intern", "canary-intern")
	for _, route := range root.routes() {
		call := fill.Replace(route) + query
		if strings.HasSuffix(route, "/reset") {
			call = strings.Replace(call, "to=0", "to=latest", 1)
		}
		if !strings.HasPrefix(route, "GET") {
			intern.expect(http.StatusForbidden, call, bodies[route])
			continue
		}
		require.NotContains(t, root.do(call, nil).text, "canary", route) // also fills the cache
		r := intern.do(call, nil)
		require.NotContains(t, r.text, "confidential", route)
		if r.status == http.StatusOK && !strings.Contains(r.text, `"kind":"denied"`) { // a list of the visitor's own share
			require.NotRegexp(t, `orders|billing|other|root|fileReservedTime`, r.text, route)
		}
	}
	require.NotContains(t, root.do("GET /users", nil).text+root.do("GET /audit", nil).text, "canary")
	require.Equal(t, []any{"intern"}, slices.Compact(column(intern.ok("GET /audit", nil)["items"], "user")))

	root.ok("PUT /users/intern/rules", bodies["PUT /users/{user}/rules"])
	intern.ok("POST /topics/orders/messages", object{"body": "x"})
	root.ok("DELETE /users/intern/rules?resource=Topic:orders", nil)
	intern.expect(http.StatusForbidden, "POST /topics/orders/messages", object{"body": "x"})
	root.ok("PUT /users/intern", object{"enabled": false})
	intern.expect(http.StatusUnauthorized, "GET /topics", nil)
	root.ok("DELETE /topics/orders", nil) // the NameServer accepts this only with the cluster key
}
