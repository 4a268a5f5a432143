package buildinfo

import (
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestVersionAndCommitComeFromLinkerOrBuildInfo(t *testing.T) {
	installed := &debug.BuildInfo{Main: debug.Module{Path: module, Version: "v0.0.0-20260102030405-0123456789ab"}}
	require.Equal(t, installed.Main.Version, versionOf("", installed))
	require.Equal(t, "0123456789ab", commitOf("", installed))
	require.Equal(t, "1.2.0", versionOf("1.2.0", installed))
	require.Equal(t, "abc", commitOf("abc", installed))

	checkout := &debug.BuildInfo{Main: debug.Module{Path: module, Version: "(devel)"}, Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: "def"}}}
	require.Equal(t, "0.1.0-dev", versionOf("", checkout))
	require.Equal(t, "def", commitOf("", checkout))
	require.Empty(t, commitOf("", nil))

	embedded := &debug.BuildInfo{Main: debug.Module{Path: "app", Version: "v9.0.0"}, Deps: []*debug.Module{&installed.Main}, Settings: checkout.Settings}
	require.Equal(t, installed.Main.Version, versionOf("", embedded))
	require.Equal(t, "0123456789ab", commitOf("", embedded))
}
