package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/javapeer"
	"github.com/quorate/quorate/test/process"
)

func TestUsersMoveFromRocketMQAndBack(t *testing.T) {
	t.Parallel()
	keys := map[string]string{
		"authenticationEnabled": "true", "authorizationEnabled": "true",
		"authenticationMetadataProvider":       "org.apache.rocketmq.auth.authentication.provider.LocalAuthenticationMetadataProvider",
		"authorizationMetadataProvider":        "org.apache.rocketmq.auth.authorization.provider.LocalAuthorizationMetadataProvider",
		"initAuthenticationUser":               `{"username":"root","password":"root-secret"}`,
		"innerClientAuthenticationCredentials": `{"accessKey":"inner","secretKey":"inner-secret"}`,
	}
	java, ours := startJava(t, openJava(t, javapeer.V5), keys), startQuorate(t, keys)
	as := func(user string, c *cluster, words string) (string, error) {
		cmd := exec.CommandContext(t.Context(), quorateBinary, append(strings.Fields(words), "-n", c.nameServer)...) //nolint:gosec // our own binary
		cmd.Env = append(os.Environ(), "QUORATE_ACCESS_KEY="+user, "QUORATE_SECRET_KEY="+user+"-secret")
		out, err := process.Run(cmd)
		return string(out), err
	}
	root := func(c *cluster, words string) string {
		out, err := as("root", c, words)
		require.NoError(t, err, words)
		return out
	}
	requireSame := func() {
		for _, list := range []string{"acl user ls", "acl rule ls"} {
			require.Equal(t, root(java, list), root(ours, list))
		}
	}
	eventually(t, "RocketMQ has loaded its ACL classes", func() bool { _, err := as("root", java, "acl user ls"); return err == nil })
	for _, user := range []string{"shop", "leaver", "paused"} {
		root(java, "acl user create "+user+" --password "+user+"-secret")
		root(java, "acl rule set "+user+" Pub,Get Topic:orders Topic:audit* --source-ip 127.0.0.0/8")
	}
	root(java, "acl rule set shop All Group:* --deny --policy Default")
	root(java, "acl user update paused --status disable")

	root(ours, "acl import --from "+java.nameServer)
	requireSame()
	root(ours, "topic create orders")
	_, err := as("shop", ours, "msg send orders hello")
	require.NoError(t, err, "with the imported password")

	root(ours, "acl user delete leaver --yes")
	root(ours, "acl rule delete shop Topic:audit*")
	root(ours, "acl rule delete shop Group:* --policy Default")
	root(ours, "acl user create joiner --type Super --password joiner-secret")
	file := filepath.Join(t.TempDir(), "users.json")
	root(ours, "acl export "+file)
	root(java, "acl import --overwrite --prune "+file)
	requireSame()
	_, err = as("joiner", java, "acl user ls")
	require.NoError(t, err, "with the exported password")
}
