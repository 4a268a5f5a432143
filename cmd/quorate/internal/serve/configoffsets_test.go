package serve

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/cmd/quorate/internal/clitest"
	"github.com/quorate/quorate/store/checkpoint"
)

func TestLintFindsAnEditedOffsetFileThatKeepsItsChecksum(t *testing.T) {
	const name = "consumerOffset.json"
	sealed := string(checkpoint.Seal(name, []byte(`{"offsetTable":{"T@g":{0:10}}}`)))
	code, _ := lintFile(t, clitest.TextFile(t, name, sealed))
	require.Equal(t, cli.ExitOK, code)
	code, report := lintFile(t, clitest.TextFile(t, name, strings.Replace(sealed, "0:10", "0:30", 1)))
	require.Equal(t, cli.ExitFailed, code)
	require.Contains(t, report.Problems[0], checkpoint.ChecksumField)
}
