//go:build deploy

package deploy

import (
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
)

// checkConsoleLogin expects a console to show the brokers to another host, but only after a login as admin.
func checkConsoleLogin(browser *host, console, password string) {
	api := "http://" + console + ":8082/api/v1"
	require.Equal(browser.t, "401", browser.sh(`curl -s -o /dev/null -w '%{http_code}' $1/nodes`, api))
	require.Contains(browser.t, browser.sh(`token=$(curl -fsS $1/session | sed 's/.*"token":"\([^"]*\)".*/\1/')
		cookie=$(curl -fsS -D - -o /dev/null $1/session -H "X-Quorate-Token: $token" --json "$2" | sed -n 's/^Set-Cookie: \([^;]*\).*/\1/p')
		curl -fsS -b "$cookie" $1/nodes`, api, `{"user":"admin","password":"`+password+`"}`), "broker-a")
}

// checkConsoleInBrowser logs in to the console of a host as the administrator of its quorate-cluster.
func checkConsoleInBrowser(h *host) {
	browser := h.machine.base
	browser.dir = h.t.TempDir()
	tool(h.t, "go", "test", "-C", "test/browser", "-c", "-vet=off", "-tags", "deploy", "-o", browser.dir+"/browser.test")
	password := h.sh(`sed -n "s/^secretKey: '\(.*\)'/\1/p" quorate-cluster/admin/admin.yml`)
	browser.env = append(slices.Clip(browser.env), "HOME="+browser.dir, "CI=1", "ADMIN_PASSWORD="+strings.TrimSpace(password))
	require.Contains(h.t, browser.sh("./browser.test -test.v -test.run '^TestDeployedConsole$'"), "--- PASS: TestDeployedConsole")
}
