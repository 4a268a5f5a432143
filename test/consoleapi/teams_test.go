package consoleapi

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/message"
)

func addUser(root visitor, name string, actions []string, resources ...string) visitor {
	root.ok("POST /users", object{"name": name, "password": "canary-" + name})
	for _, resource := range resources {
		root.ok("PUT /users/"+name+"/rules", object{"resource": resource, "actions": actions, "decision": "Allow"})
	}
	return root.as(name, "canary-"+name)
}

func TestTeamUsesEveryApplicationPageAndSeesNoOtherTeam(t *testing.T) {
	t.Parallel()
	anonymous, _ := startSecured(t)
	root := anonymous.as("root", "canary-root")
	var shop visitor
	var sent object
	for _, team := range []string{"bank", "shop"} {
		shop = addUser(root, team, []string{"All"}, "Topic:"+team+"-*", "Group:"+team+"-*")
		root.ok("PUT /quotas", object{"resource": "Topic:" + team + "-*", "storedBytes": 1 << 20})
		for _, topic := range []string{team + "-orders", team + "-trace", "%DLQ%" + team + "-billing"} {
			shop.ok("POST /topics", object{"name": topic, "queues": 1})
		}
		shop.ok("POST /groups", newGroup(team+"-billing"))
		shop.ok("POST /topics/%25DLQ%25"+team+"-billing/messages", object{"body": "dead"})
		sent = shop.ok("POST /topics/"+team+"-orders/messages", object{"body": "hello", "keys": "k"})
		shop.await("GET /topics/"+team+"-orders/messages", "hello")
		shop.ok("POST /groups/"+team+"-billing/reset", object{"topic": team + "-orders", "offsets": []object{{"broker": "a", "queue": 0, "offset": 0}}})
	}
	_, offset, err := message.ParseOffsetID(sent["offsetId"].(string))
	require.NoError(t, err)
	fill := strings.NewReplacer("{topic}", "shop-orders", "{group}", "shop-billing", "{broker}", "a", "{logOffset}", fmt.Sprint(offset))
	ofCluster := []string{"nodes", "ha", "retirements", "tiers", "mirrors", "cluster-settings", "delay-levels", "users", "rules"}
	for _, route := range root.routes() {
		method, path, _ := strings.Cut(route, " /")
		if section, _, _ := strings.Cut(path, "/"); method != http.MethodGet || slices.Contains(ofCluster, section) || strings.HasSuffix(path, "/client") {
			continue
		}
		query := "?topic=shop-orders&broker=a&queue=0&offset=0&id=k&traceTopic=shop-trace"
		switch {
		case strings.HasSuffix(path, "/reset"):
			query += "&to=latest"
		case path == "messages", path == "trace":
			query += "&q=k"
		}
		r := shop.do(fill.Replace(route)+query, nil)
		require.Equal(t, http.StatusOK, r.status, "%s: %s", route, r.text)
		require.NotRegexp(t, `bank|"kind":"denied"|no permission`, r.text, route)
	}
	require.Equal(t, []any{"shop-orders", "shop-trace"}, column(shop.ok("GET /topics", nil)["items"], "name"))
	require.Equal(t, []any{"Topic:shop-*"}, column(shop.ok("GET /quotas", nil)["items"], "resource"))
	require.Equal(t, object{"ownShareOnly": true, "denied": []any{}}, shop.ok("GET /rights?resource=Topic:shop-orders", nil))
	require.Empty(t, shop.ok("GET /rights?resource=Topic", nil)["denied"])
	require.Contains(t, shop.ok("GET /rights", nil)["denied"], "Update")
	shop.ok("POST /topics/shop-orders/purge", nil)
	shop.ok("DELETE /groups/shop-billing", nil)
	shop.ok("DELETE /topics/shop-orders", nil)

	reader := addUser(root, "reader", []string{"Get", "List"}, "*")
	require.Equal(t, object{"ownShareOnly": false, "denied": []any{"Create"}}, reader.ok("GET /rights?resource=Group", nil))
	reader.expect(http.StatusForbidden, "GET /dlq/bank-billing/export.csv", nil)
	require.NotRegexp(t, `denied`, reader.do("GET /overview", nil).text)
}

func TestAuditListHasTheValuesAndNoDryRun(t *testing.T) {
	t.Parallel()
	anonymous, _ := startSecured(t)
	root := anonymous.as("root", "canary-root")
	last := func() string {
		e := root.ok("GET /audit", nil)["items"].([]any)[0].(object)
		return fmt.Sprint(e["action"], ": ", e["old"], " -> ", e["new"])
	}
	root.ok("POST /topics", object{"name": "orders", "queues": 1})
	root.ok("PUT /topics/orders", object{"allBrokers": true, "readQueues": 2})
	require.Equal(t, "Update topic: readQueueNums=1 -> readQueueNums=2", last())
	root.ok("POST /cluster-settings/check", setting("fileReservedTime", "100"))
	require.Contains(t, last(), "Update topic")
	root.ok("PUT /cluster-settings", setting("fileReservedTime", "100"))
	require.Equal(t, "Change cluster settings: fileReservedTime=(unset) -> fileReservedTime=100", last())

	require.Contains(t, root.do("PUT /quotas", object{"resource": "Topic:ordres", "sendRate": 1}).text, "does not exist yet")
	root.ok("POST /topics/orders/messages", object{"body": "x"})
	root.await("GET /topics/orders/messages", `"x"`)
	root.expect(http.StatusConflict, "PUT /quotas", object{"resource": "Topic:orders", "storedBytes": 1})
	root.ok("PUT /quotas", object{"resource": "Topic:orders", "storedBytes": 1, "acceptRisks": true})
	require.Contains(t, last(), "storedBytes=1")

	root.ok("POST /users", object{"name": "..", "password": "canary-dots"})
	require.Contains(t, root.do("PUT /users/..%20/rules", object{"resource": "Cluster:other", "actions": []string{"Get"}, "decision": "Allow"}).text, "no cluster other")
	require.Equal(t, "Save rule: rule Cluster:other=(unset) -> rule Cluster:other=Allow [Get]", last())
	root.ok("DELETE /users/..%20", nil)
	require.Regexp(t, `Delete user: .*userStatus=enable.* -> \(absent\)`, last())
}
