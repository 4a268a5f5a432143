package browser

import (
	"fmt"
	"strings"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/test/javapeer"
)

// remainingPages covers the pages and actions that no task passes through.
func remainingPages(p page) {
	for _, c := range []struct{ name, path, row string }{
		{"overview", "/", "^billing .* 4[01]$"},
		{"topics", "/topics", "^orders .* 2 46 "},
		{"topic", "/topics/orders", "order-44"},
		{"topic-queues", "/topics/orders?tab=queues", "^broker-a / 0 0 4[01] "},
		{"topic-producers", "/topics/orders?tab=producers", `^127\.0\.0\.1:\d+ `},
		{"trace", "/trace?q=order-3", "^Received billing"},
		{"nodes", "/nodes", "^Controller n0 Up Leader"},
		{"node", "/nodes/" + p.master(p), "^inSyncReplicas .* 2 brokers --set"},
		{"clients", "/clients", "@stuck.* Consumer billing broker-a JAVA " + javapeer.V5 + " Remoting No$"},
		{"settings", "/settings", "Reset offsets .*reports.* Succeeded"},
	} {
		eval[bool](p.tab, fmt.Sprintf(`history.pushState(null, "", %q), true`, c.path)) // keeps axe loaded
		p.sees("tr", c.row)
		p.review(c.name)
	}
	p.clickIn("nav", "Nodes")
	p.click("Proxy")
	p.sees(".banner", "^Proxies do not report")

	p.createTopic(p, "scratch", 2)
	p.visit("/topics/scratch?tab=settings")
	p.click("Edit")
	p.fill("Read queues", "3")
	p.click("Writable")
	p.fill("Maximum age", "90m")
	p.confirm("Save")
	p.sees("tr", " 3 2 Yes No .* 90m ")
	p.review("topic-settings")
	p.click("Purge")
	p.sees("button:disabled", "^Purge$")
	p.fill("Type the topic’s name to confirm", "scratch")
	p.confirm("Purge")
	p.click("Delete")
	p.sees("button:disabled", "^Delete$")
	p.fill("Type the topic’s name to confirm", "scratch")
	p.confirm("Delete")
	p.sees("h1", "^Topics$")
	_, err := p.admin.TopicConfig(p.Context(), p.master(p), "scratch")
	require.True(p, admin.Is(err, protocol.TopicNotExist), "%v", err)

	p.visit("/topics/%25DLQ%25mailer")
	p.sees(".stats", "^Messages 3 ")
	p.do(chromedp.Navigate(p.url + "/topics?context=mistyped"))
	p.sees(`main a[href="/"]`, "^Overview$")
	p.visit("/")
	p.click("Table")
	p.sees("table[aria-label=Throughput] tr", `In [\d.]+/s`)
}

func keyboardAndPreferences(p page) {
	p.visit("/topics")
	p.press(kb.Tab)
	p.sees(":focus", "^Skip to content$")
	p.press(kb.Enter + kb.Tab + kb.Enter)
	p.sees("h2", "^Create topic$")
	p.press(kb.Escape)
	p.sees("main button:focus", "^Create topic$")
	p.press("/" + kb.Backspace + "ORD") // unlike a keyboard, chromedp types the character of a cancelled key event
	p.counts("tbody tr", 1)
	p.until(`location.search === "?q=ORD"`)

	p.resize(phone)
	p.click("Menu")
	p.click("Settings")
	p.resize(desktop)
	p.click("Disable all changes in this browser")
	p.fill("Theme", "dark")
	p.until(`getComputedStyle(document.body).backgroundColor === "rgb(14, 18, 24)"`)
	p.fill("Theme", "system")
	p.fill("Language", "zh")
	p.sees("h1", "^设置$")
	p.visit("/topics")
	p.sees("button:disabled", "^创建主题$")
	if *screenshots != "" {
		for i, path := range strings.Fields("/ /topics /topics/orders /groups /groups/billing /messages?q=order-3 /tail?topic=orders /trace?q=order-3 " +
			"/dlq/mailer /delayed /nodes /ha /clients /quotas /access /settings") {
			p.visit(path)
			p.capture("zh", fmt.Sprintf("%02d", i))
		}
	}
	eval[bool](p.tab, `localStorage.clear(), true`)
	p.prefer("language", "en")
}
