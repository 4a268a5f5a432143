// Package buildinfo reports the version and commit of Quorate, from linker flags or from what the go command recorded.
package buildinfo

import (
	"regexp"
	"runtime/debug"
	"strings"
)

const module = "github.com/quorate/quorate"

// Set by the linker.
var version, commit string

// pseudoVersion matches the end of the module version that Go gives an untagged commit.
var pseudoVersion = regexp.MustCompile(`\d{14}-([0-9a-f]{12})(\+dirty)?$`)

// Version is the version of this binary.
func Version() string {
	info, _ := debug.ReadBuildInfo() // nil if there is none
	return versionOf(version, info)
}

// Commit is the commit that this binary was built from, or "" if the build did not record it.
func Commit() string {
	info, _ := debug.ReadBuildInfo() // nil if there is none
	return commitOf(commit, info)
}

// versionOf prefers the linker's version. Without one, as after go install, it takes the module's.
func versionOf(linked string, info *debug.BuildInfo) string {
	if linked != "" {
		return linked
	}
	if info != nil {
		for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) { // a dependency when embedded
			if m.Path == module && strings.HasPrefix(m.Version, "v") {
				return m.Version
			}
		}
	}
	return "0.1.0-dev"
}

func commitOf(linked string, info *debug.BuildInfo) string {
	if linked != "" || info == nil {
		return linked
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && info.Main.Path == module {
			return s.Value
		}
	}
	if m := pseudoVersion.FindStringSubmatch(versionOf("", info)); m != nil {
		return m[1]
	}
	return ""
}
