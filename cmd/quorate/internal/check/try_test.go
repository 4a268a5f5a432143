package check

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/embed/quoratetest"
)

func TestAFailureSaysOnceWhichAddressWasUsed(t *testing.T) {
	if code, _, stderr := command(t, "try", "-n", "127.0.0.1:1"); code != cli.ExitFailed || strings.Count(stderr, "(NameServer ") != 1 {
		t.Errorf("exit %d\n%s", code, stderr)
	}
}

func TestTryProvesWhatItSays(t *testing.T) {
	t.Parallel()
	n := quoratetest.Start(t)
	code, stdout, stderr := command(t, "try", "-n", n.NameServers()[0])
	for _, want := range []string{"none missing, no duplicates, in order per queue", "delayed by 1 s", "rolled-back message not delivered", "Everything works."} {
		if code != cli.ExitOK || !strings.Contains(stdout, want) {
			t.Fatalf("exit %d, want %q in\n%s%s", code, want, stdout, stderr)
		}
	}
	require.NotRegexp(t, `C\+\+|C#|Rust`, stdout, "no test runs these clients")
}

func TestTrySkipsDisabledFeatures(t *testing.T) {
	t.Parallel()
	c := newSession(t, quoratetest.Start(t, quoratetest.With(map[string]string{"enablePropertyFilter": "false", "recallMessageEnable": "false"})))
	result := c.Object("try")
	require.Subset(t, result, cli.Fields{"ok": true, "pop": true})
	require.Equal(t, []string{"recall", "sql92"}, cli.SortedKeys(result["skipped"].(map[string]any)))
}
