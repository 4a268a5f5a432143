package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/javapeer"
	"github.com/quorate/quorate/test/process"
)

// RocketMQ 4 has no requests for lists of topics and groups, and RocketMQ 5 fails those for users unless it has a store for them.
func TestResourceFilesWorkOnRocketMQ(t *testing.T) {
	needsProduct(t)
	t.Parallel()
	const resources = "topics:\n  - name: orders\n    queues: 3\ngroups:\n  - name: billing\n    broadcast: false\n"
	for _, version := range []string{javapeer.V4, javapeer.V5} {
		c := startNameServer(t)
		stop := startMirrorSource(t, version, c.nameServer, nil)
		file := filepath.Join(t.TempDir(), "resources.yaml")
		require.NoError(t, os.WriteFile(file, []byte(resources), 0o600))
		run := func(words ...string) *exec.Cmd {
			return exec.CommandContext(t.Context(), quorateBinary, append(words, "-n", c.nameServer)...) //nolint:gosec // our own binary
		}
		eventually(t, "the broker has registered", func() bool {
			_, err := process.Run(run("cluster", "apply", file, "--dry-run"))
			return err == nil
		})
		c.quorate(t, "cluster", "apply", file)
		c.quorate(t, "cluster", "apply", file, "--exit-code")
		exported, err := run("cluster", "export").Output()
		require.NoError(t, err, version)
		require.Equal(t, resources, string(exported), version)
		stop()
	}
}
