// Package keydoc holds the prose about configuration keys. Types, ranges and defaults come from the configuration structs;
// `quorate config explain` and `quorate config reference` join the two. A new key needs a line in keys.txt.
package keydoc

import (
	_ "embed" // for the texts
	"strings"
)

// table has lines of "key | scope | unit | meaning" under "# section" headings. A duration's unit is in its struct tag.
//
//go:embed keys.txt
var table string

// Reference is the text/template of docs/configuration.md.
//
//go:embed reference.tmpl
var Reference string

// Entry describes one key.
type Entry struct{ Section, Key, Scope, Unit, Meaning string }

// Scopes. Cluster is for the broker keys that `quorate cluster config set` may change. Every other key has Host: identity, addresses,
// paths, file sizes, secrets and security, and the keys of the other servers.
const (
	Cluster = "cluster"
	Host    = "host"
)

// All returns the entries in the order of the reference.
func All() []Entry {
	var all []Entry
	section := ""
	for line := range strings.Lines(table) {
		if title, ok := strings.CutPrefix(line, "# "); ok {
			section = strings.TrimSpace(title)
		} else if cells := strings.SplitN(line, "|", 4); len(cells) == 4 {
			for i := range cells {
				cells[i] = strings.TrimSpace(cells[i])
			}
			all = append(all, Entry{section, cells[0], cells[1], cells[2], cells[3]})
		}
	}
	return all
}

// Quantity returns what the key's number counts, such as "hours" or "bytes". It is "" if the unit is in a struct tag, or if the
// number counts nothing, as a port does.
func (e Entry) Quantity() string {
	if e.Unit == "port" || e.Unit == "rank" || e.Unit == "bit mask" {
		return ""
	}
	return e.Unit
}

// Find returns the entry of a key, or the zero value.
func Find(key string) Entry {
	for _, e := range All() {
		if e.Key == key {
			return e
		}
	}
	return Entry{}
}
