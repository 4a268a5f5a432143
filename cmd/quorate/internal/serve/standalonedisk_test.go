package serve

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStandaloneDiskLimitsYieldToTheUser(t *testing.T) {
	for words, want := range map[string]string{
		"": "false", "--nodes 3": "false", "--memory": "",
		"--set cleanFileForciblyEnable=true": "true", "--nodes 3 --set cleanFileForciblyEnable=true": "true",
	} {
		var f standaloneFlags
		cmd := f.command()
		require.NoError(t, cmd.ParseFlags(strings.Fields(words)))
		cfg, err := f.config(cmd)
		require.NoError(t, err)
		for _, b := range cfg.Brokers {
			require.Equal(t, want, b.Settings["cleanFileForciblyEnable"], words)
		}
	}
}
