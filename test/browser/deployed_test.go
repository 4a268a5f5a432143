//go:build deploy

package browser

import (
	"os"
	"testing"
)

// TestDeployedConsole is run by test/deploy, on the host whose console the deployment guide has started.
func TestDeployedConsole(t *testing.T) {
	p := openConsole(t, &cluster{url: "http://127.0.0.1:8082/"})
	p.fill("User", "admin")
	p.fill("Password", "wrong")
	p.click("Log in")
	p.sees("[role=alert]", "Login failed")
	p.logIn("admin", os.Getenv("ADMIN_PASSWORD"))
	p.click("Topics")
	p.sees("a", "^orders$")
}
