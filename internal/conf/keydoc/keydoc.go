// Package keydoc holds the prose about configuration keys. Types, ranges and defaults come from the configuration structs;
// `quorate config explain` and `quorate config reference` join the two. A new key needs a line in keys.txt.
package keydoc

import (
	_ "embed" // for the texts
	"strings"
)

// table has lines of "key | unit | meaning" under "# section" headings. A duration's unit is in its struct tag.
//
//go:embed keys.txt
var table string

// Reference is the text/template of docs/configuration.md.
//
//go:embed reference.tmpl
var Reference string

// Entry describes one key.
type Entry struct{ Section, Key, Unit, Meaning string }

// All returns the entries in the order of the reference.
func All() []Entry {
	var all []Entry
	section := ""
	for line := range strings.Lines(table) {
		if title, ok := strings.CutPrefix(line, "# "); ok {
			section = strings.TrimSpace(title)
		} else if cells := strings.SplitN(line, "|", 3); len(cells) == 3 {
			all = append(all, Entry{section, strings.TrimSpace(cells[0]), strings.TrimSpace(cells[1]), strings.TrimSpace(cells[2])})
		}
	}
	return all
}
