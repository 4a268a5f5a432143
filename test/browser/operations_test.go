package browser

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/client"
)

func TestOperations(t *testing.T) {
	t.Parallel()
	p := openConsole(t, startStandalone(t, 3))
	p.awaitInSync(p, 3)
	p.createTopic(p, "orders", 2)
	p.task(t, "switchover", switchover)
	p.task(t, "versions", versions)
	p.task(t, "consumer group", consumerGroup)
	p.task(t, "resent marks", resentMarks)
	p.task(t, "recall", recallTimer)
	p.task(t, "alarms", alarmsAndAge)
	p.task(t, "retirement", retirementProgress)
	p.task(t, "quotas", quotas)
	p.task(t, "backup", backupAndRetention)
}

// reviewInChinese checks the current page in the other language, and returns to the overview.
func (p page) reviewInChinese(name, selector, pattern string) {
	path := eval[string](p.tab, "location.pathname + location.search")
	p.prefer("language", "zh")
	p.visit(path)
	p.sees(selector, pattern)
	p.capture("zh", name)
	p.prefer("language", "en")
}

// amend changes the responses of one route until the next visit, for states that take long to reach.
func (p page) amend(route, fields string) {
	eval[bool](p.tab, fmt.Sprintf(`((real) => (window.fetch = async (url, init) => {
		const response = await real(url, init);
		return url.startsWith("/api/v1" + %q) ? Response.json({ ...(await response.json()), ...%s }) : response;
	}, true))(window.fetch)`, route, fields))
}

func switchover(p page) {
	p.visit("/ha")
	p.counts(".controllers li", 3)
	eventually(p, func() error { _, err := p.admin.Drain(p.Context(), p.awaitInSync(p, 3)); return err })
	p.awaitInSync(p, 3)
	p.sees("table[aria-label=Events] tr", `Switchover #\d Planned switchover or stop: #\d replaced #\d as master`)
	p.sees(".stats", "SyncStateSet 1, 2, 3")
	// On a busy machine, a lease may lapse apart from the switchover. The page rightly lists that.
	text := eval[string](p.tab, `document.body.innerText.replace(/.*no response from a Controller.*/g, "")`)
	require.NotRegexp(p, "Became master|Writes resumed|authority", text)
	p.review("ha-standalone")
	p.click("Show the steps of switchovers")
	p.sees("table[aria-label=Events] tr", "Became master|Joined the SyncStateSet")
	p.sees("table[aria-label=Events] tr", `(master|SyncStateSet) epoch \d`)
	require.NotRegexp(p, `(?i)epoch \d`, eval[string](p.tab, `document.body.innerText.replace(/(master|SyncStateSet) epoch/gi, "")`))
	p.reviewInChinese("ha-standalone", "tr", `主从切换 #\d 计划内主从切换`)
}

func versions(p page) {
	p.visit("/nodes")
	for _, kind := range []string{"broker-a", "Controller", "NameServer"} {
		p.sees("table[aria-label=Nodes] tr", "^"+kind+` .* Quorate \S+`)
	}
	p.amend("/nodes", `{ total: 1, items: [{ kind: "proxy", name: "", id: 0, address: "127.0.0.1:1", state: "up", term: 0, version: "", zone: "",
		drainable: false, diskRatio: null, lagBytes: null }] }`)
	p.sees("tr", `^Proxy Up 127\.0\.0\.1:1 Unknown$`)
}

func consumerGroup(p page) {
	p.visit("/groups")
	p.click("Create group")
	p.fill("Name", "shipping")
	p.click("Consume in order, as FIFO gRPC consumers require")
	p.review("group-create")
	p.confirm("Create")
	p.sees("h1", "^shipping$")
	p.click("Edit")
	p.fill("Retries before the dead-letter queue", "3")
	p.confirm("Save")
	config, err := p.admin.GroupConfig(p.Context(), p.master(p), "shipping")
	require.NoError(p, err)
	require.True(p, config.ConsumeMessageOrderly)
	require.EqualValues(p, 3, config.RetryMaxTimes)

	for id := range int32(2) {
		for range 3 {
			_, err := p.admin.SendToQueue(p.Context(), p.master(p), queueOf("orders", id), 0, nil, []byte("x"))
			require.NoError(p, err)
		}
		require.NoError(p, p.client.Commit(p.Context(), "shipping", queueOf("orders", id), 0))
	}
	p.sees(".stats > div", "^Lag 6$")
	p.click("Reset offsets")
	p.fill("Queue", "broker-a / 1")
	p.click("Offset")
	p.fill("Offset", "1")
	p.sees(".stats", "skipped 1 Messages repeated 0$")
	p.review("group-reset-queue")
	p.confirm("Reset offsets")
	p.sees(".stats > div", "^Lag 5$")
	p.review("group-actions")

	p.click("Delete")
	p.fill("Type the group’s name to confirm", "shipping")
	p.confirm("Delete")
	p.sees("h1", "^Consumer groups$")
}

func resentMarks(p page) {
	for i := range 3 {
		p.deadLetter(p, "mailer", client.Message{Topic: "orders", Keys: []string{fmt.Sprint("order-", i)}, Body: []byte("mailbox full")})
	}
	p.awaitResponse(p, "/api/v1/topics/%25DLQ%25mailer/messages?limit=100", "order-2.*order-1.*order-0")
	p.visit("/dlq/mailer")
	p.click("Select order-1")
	p.click("Resend")
	p.confirm("Resend")
	p.visit("/dlq/mailer")
	p.sees("tr", "^Resent .*order-1")
	p.sees(".stats", "^Not resent 2 Resent 1$")
	p.review("dlq-resent")
	p.click("Select all on this page that were not resent")
	p.click("Resend")
	p.sees("h2", "2 selected")
	p.confirm("Resend")
	p.sees(".stats", "^Not resent 0 Resent 3$")
}

func recallTimer(p page) {
	p.send(p, client.Message{Topic: "orders", Keys: []string{"order-7"}, Body: []byte("remind the customer"), Delay: time.Hour})
	p.visit("/delayed")
	p.sees("tr", "order-7 remind the customer")
	p.review("delayed-recall")
	p.click("Recall")
	p.confirm("Recall")
	p.sees(".empty", "No pending timers")
}

func alarmsAndAge(p page) {
	p.visit("/")
	p.amend("/overview", `{ alarms: [], notices: [], nodes: [{ kind: "controller", name: "n1", address: "mq2:9877", state: "down", lagBytes: null, diskRatio: null }] }`)
	p.sees(".banner", "^Nodes that are down: 1 Controller n1 mq2:9877")
	p.counts(".banner.good", 0)
	p.amend("/overview", `{ staleMillis: 12000, stuck: [{ group: "billing", topic: "orders", broker: "broker-a", queue: 1, lag: 40, ageMillis: 24 * 60000 }] }`)
	p.sees(".banner", "billing: orders, queue broker-a / 1: .* waited 24 min")
	p.sees(".banner", "^This data is 12 s old")
	p.review("overview-stuck")
	eval[bool](p.tab, `window.fetch = () => Promise.reject(new Error()), true`)
	p.sees(".banner", `^Cannot refresh.* Last updated \d+ seconds ago`)
}

func retirementProgress(p page) {
	p.visit("/nodes")
	p.amend("/retirements", `{ items: [{ broker: "broker-a", state: "retiring", since: Date.now() - 90000, paused: ["orders"],
		waits: [{ broker: "broker-a", kind: "lag", topic: "orders", group: "billing", count: 120, text: "" }, { broker: "broker-a", kind: "timers", topic: "", group: "", count: 1, text: "" }],
		leftBehind: [{ broker: "broker-a", kind: "dead-letters", topic: "", group: "mailer", count: 3, text: "" }] }] }`)
	p.sees(".banner", "paused: orders")
	p.sees("tr", "^broker-a Unconsumed messages orders billing 120$")
	p.review("nodes-retirement")
}

func quotas(p page) {
	p.visit("/quotas")
	p.click("Set quota")
	p.fill("Name", "orders")
	p.fill("Messages sent per second", "500")
	p.fill("Bytes received per second", "1048576")
	p.review("quota-set")
	p.confirm("Save")
	p.sees("tr", "^Topic:orders 500/s 1 MiB/s – 0 s 0 broker-a")
	p.click("Edit")
	p.fill("Messages sent per second", "50")
	p.confirm("Save")
	p.sees("tr", "^Topic:orders 50/s 1 MiB/s")
	p.review("quotas")
	p.reviewInChinese("quotas", "th", "^拒绝次数$")
	p.visit("/quotas")
	p.click("Delete")
	p.confirm("Delete")
	p.sees(".empty", "No quotas yet")
}

func backupAndRetention(p page) {
	p.visit("/topics/orders")
	p.click("Route & settings")
	p.click("Edit")
	p.fill("Retention in hours", "720")
	p.click("Save")
	p.sees("dialog .banner", "^Nothing was changed yet.*the retention of 30d")
	p.review("topic-retention")
	p.confirm("Save")
	p.sees("tr", `\d+ d \(fileReservedTime\) .*reserve.time=720`)

	const tiers = `{ items: [
		{ broker: "broker-a", state: "ok", url: "s3://backups/mq", backup: true, backupTime: Date.now() - 4000, unarchivedBytes: 0, objects: 1200, bytes: 2 ** 40, error: "" },
		{ broker: "broker-b", state: "failing", url: "s3://backups/mq", backup: true, backupTime: Date.now() - 900000, unarchivedBytes: 2 ** 31, objects: 9, bytes: 2 ** 32, error: "access denied" }] }`
	p.visit("/nodes")
	p.sees("tr", "^broker-a Off tieredStoreUrl is not set")
	p.amend("/tiers", tiers)
	p.sees("tr", "^broker-b Failing s3://backups/mq ?access denied 15 minutes ago 2 GiB 9 4 GiB$")
	p.review("nodes-backup")
	p.reviewInChinese("nodes-backup", "th", "^备份时间点$")
	p.amend("/tiers", tiers)
	p.sees(".banner", "archive of broker-b is failing")

	p.visit("/nodes")
	p.amend("/mirrors", `{ items: [
		{ broker: "broker-a", state: "following", roundTime: 0, lagMessages: 120, skipped: 0, pending: 7, problems: [] },
		{ broker: "broker-b", state: "diverged", roundTime: Date.now() - 900000, lagMessages: 3, skipped: 0, pending: 0, problems: ["queue <b>T</b>/0"] }] }`)
	p.sees("tr", "^broker-a Copying First copy 120 0 7")
	p.sees("tr", "^broker-b Diverged 15 minutes ago 3 0 0 queue <b>T</b>/0$")
	p.review("nodes-mirror")
}
