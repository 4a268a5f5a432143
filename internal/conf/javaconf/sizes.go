package javaconf

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/conf"
)

// fileKinds are the files of a store whose size is configurable.
var fileKinds = []struct {
	dir   string
	depth int // levels of subdirectories above the files
	keys  []string
	size  func(values []int64) int64 // nil: the value of the only key
}{
	{"commitlog", 0, []string{"mappedFileSizeCommitLog"}, nil},
	{"consumequeue", 2, []string{"mappedFileSizeConsumeQueue"}, nil},
	{"timerlog", 0, []string{"mappedFileSizeTimerLog"}, nil},
	{"index", 0, []string{"maxHashSlotNum", "maxIndexNum"}, func(n []int64) int64 { return 40 + 4*n[0] + 20*n[1] }},
}

// FollowStore replaces a file size with RocketMQ's value if RocketMQ ignores its line and the store's files have that size.
// It takes the values and warnings that Interpret produced, and returns the updated warnings.
func (r Reader) FollowStore(v conf.Values, warnings []Warning) []Warning {
	for _, kind := range fileKinds {
		var java []int64
		var ignored []setting
		for _, key := range kind.keys {
			text := r.effective(v, key)
			s, bound := r.setting(key, v[key])
			if bound && s.Source != nil && s.java() != text && s.java() == s.javaDefault {
				text, ignored = s.javaDefault, append(ignored, s)
			}
			n, _ := strconv.ParseInt(text, 10, 64) // conf.Bind rejects a malformed value
			java = append(java, n)
		}
		size := java[0]
		if kind.size != nil {
			size = kind.size(java)
		}
		if len(ignored) == 0 || !slices.Equal(fileSizes(r.storeDirs(v, kind.dir), kind.depth), []int64{size}) {
			continue
		}
		for _, s := range ignored {
			reason := "the store's files were created with the default size, which cannot be changed, so remove this line (" + s.difference() + ")"
			warnings = slices.DeleteFunc(warnings, func(w Warning) bool { return w.Key == s.field.Key })
			warnings = append(warnings, s.warning(reading{text: s.javaDefault, reason: reason}))
			s.Text = s.javaDefault
			v[s.field.Key] = s.Value
		}
	}
	return warnings
}

// storeDirs are the places where a directory of the store may be.
func (r Reader) storeDirs(v conf.Values, name string) []string {
	list := r.effective(v, "storePathCommitLog")
	if name != "commitlog" || list == "" {
		return []string{filepath.Join(r.effective(v, "storePathRootDir"), name)}
	}
	dirs := []string{list}
	for dir := range strings.SplitSeq(list+","+r.effective(v, "readOnlyCommitLogStorePaths"), ",") {
		dirs = append(dirs, dir, strings.TrimSpace(dir))
	}
	return dirs
}

// fileSizes returns the distinct sizes of the non-empty numbered files in the first directory that has any. It skips what it
// cannot read, because the store reports that when it opens.
func fileSizes(dirs []string, depth int) []int64 {
	for _, dir := range dirs {
		var sizes []int64
		entries, _ := os.ReadDir(dir)
		for _, e := range entries {
			path := filepath.Join(dir, e.Name())
			if depth > 0 {
				if sizes = fileSizes([]string{path}, depth-1); len(sizes) > 0 {
					break
				}
			} else if info, err := os.Stat(path); err == nil && info.Size() > 0 && strings.Trim(e.Name(), "0123456789") == "" {
				sizes = append(sizes, info.Size())
			}
		}
		if len(sizes) > 0 {
			slices.Sort(sizes)
			return slices.Compact(sizes)
		}
	}
	return nil
}
