//go:build deploy

package deploy

import (
	"strings"
	"time"
)

// applications is a load that is connected to a secured cluster, as the deployment guide describes.
type applications struct {
	*load

	site        site
	password    string
	verifiedTLS []string // options of the Java remoting client
}

// createLoadMetadata adds what the load needs to the topic, group and user of "Connect applications".
const createLoadMetadata = `for topic in payments reminders; do quorate topic create $topic --queues 2; done
	quorate topic create pickups --queues 2 --attributes +message.type=DELAY
	quorate topic create shipments --queues 2 --attributes +message.type=FIFO
	for group in audit notifier courier; do quorate group create $group; done
	quorate group create shipping --orderly
	quorate group reset audit --topic payments --to start --yes
	quorate acl rule set billing Pub,Sub Topic:payments Topic:reminders Topic:pickups Topic:shipments \
		Group:audit Group:notifier Group:courier Group:shipping`

// verifiedTLS returns the options with which the Java remoting client verifies servers.
func verifiedTLS(ca string) []string {
	return []string{"-Dtls.enable=true", "-Dtls.test.mode.enable=false", "-Dtls.client.authServer=true", "-Dtls.client.trustCertPath=" + ca}
}

// startLive waits until the load sends and consumes. The topic "payments" has no consumer yet.
func (l *load) startLive(tls []string, remoting, grpc, password string) {
	l.start("RemotingLoad", tls, remoting, "billing", password, "live")
	l.start("GrpcLoad", nil, grpc, "billing", password)
	l.requireProgress("the start")
	l.await("consumers do not start", func(key string, h *history) string {
		if strings.Contains(key, "ordered") && len(h.consumed) == 0 {
			return "nothing consumed"
		}
		return ""
	})
}

// startApplications starts the load on the proxies of the site's first three hosts. The topic "payments" builds up a backlog until
// consumeBacklog is called.
func startApplications(s site, clients *load) applications {
	admin := s.hosts["mq1"]
	_, password, _ := strings.Cut(s.follow(shellBlocks(s.t, applicationsPage, "Connect applications")...), "with password ")
	admin.sh(createLoadMetadata)
	a := applications{load: clients, site: s, password: strings.Fields(password)[0], verifiedTLS: verifiedTLS(admin.dir + "/quorate-cluster/admin/ca.crt")}
	a.startLive(a.verifiedTLS, "mq1:8080;mq2:8080;mq3:8080", "198.18.0.10:8081;198.18.0.11:8081;198.18.0.12:8081", a.password)
	return a
}

// during runs blocks of the manual, requires that all producers continue afterwards, and returns the output.
func (a applications) during(step string, blocks ...string) string {
	a.t.Helper()
	began := time.Now()
	output := a.site.follow(blocks...)
	a.requireProgress(step)
	a.t.Logf("%s, %s:\n%s", step, time.Since(began).Round(time.Second), output)
	return output
}

// consumeBacklog starts the consumer of "payments". It needs the current list of proxies, as the manual says: the Java client can fail
// to start if it picks a dead address.
func (a applications) consumeBacklog(proxies string) {
	a.t.Helper()
	a.start("RemotingLoad", a.verifiedTLS, proxies, "billing", a.password, "backlog")
	a.await("the backlog is not consumed", func(_ string, h *history) string {
		if len(h.consumed) == 0 {
			return "nothing consumed"
		}
		return ""
	})
}
