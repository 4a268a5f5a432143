// Package answers compares Quorate's responses with recorded ones of RocketMQ, for any protocol. A response is reduced to its Shape:
// codes, field names and value formats. The remaining differences must be exactly those that docs/reference/differences.md lists.
package answers

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Code is the path of a response's code. If two codes differ, the other fields are not compared.
const Code = "code"

// Shape maps the path of each field of a response to the sorted formats of its values. Elements of a list share one path.
type Shape map[string][]string

// Add notes a format at a path. A value that must be equal in both products, such as a code, is its own format.
func (s Shape) Add(path, format string) {
	if i, found := slices.BinarySearch(s[path], format); !found {
		s[path] = slices.Insert(s[path], i, format)
	}
}

// tokens are the values that Template names, the most specific first.
var tokens = []struct {
	name    string
	pattern *regexp.Regexp
}{
	{"address", regexp.MustCompile(`\b\d+\.\d+\.\d+\.\d+:\d+\b`)},
	{"ip", regexp.MustCompile(`\b\d+\.\d+\.\d+\.\d+\b`)},
	{"hex", regexp.MustCompile(`\b[0-9A-F]{32,}\b`)},
	{"size", regexp.MustCompile(`\b\d+(\.\d [KMGTPE]i| )B\b`)},
	{"decimal", regexp.MustCompile(`-?\b\d+\.\d+(E-?\d+)?\b`)},
	{"integer", regexp.MustCompile(`-?\b\d+\b`)},
}

// Template replaces the numbers, sizes, addresses and ids in a text with the names of their formats, and keeps the words.
func Template(text string) string {
	for _, token := range tokens {
		text = token.pattern.ReplaceAllString(text, token.name)
	}
	return text
}

var onlyTokens = regexp.MustCompile(`^(address|ip|hex|size|decimal|integer|[ ,;:])+$`)

// Format names the format of a text: "empty", "boolean", its Template if that has no other words, or else "text".
func Format(text string) string {
	switch template := Template(text); {
	case text == "":
		return "empty"
	case text == "true" || text == "false":
		return "boolean"
	case template != text && onlyTokens.MatchString(template):
		return template
	}
	return "text"
}

// AddJSON adds a JSON document below a path. The format of a string is in quotes, and null counts as absent. The keys of an object
// whose own name is in tables are data: its values share the path "name.*", and its keys "name.key". So do keys that are numbers or
// objects, which RocketMQ may write without quotes.
func (s Shape) AddJSON(path string, data []byte, tables ...string) error {
	w := walker{shape: s, rest: string(data), tables: tables}
	if err := w.value(path); err != nil {
		return err
	}
	if strings.TrimSpace(w.rest) != "" {
		return fmt.Errorf("%s: %.40q follows the JSON value", path, w.rest)
	}
	return nil
}

type walker struct {
	shape  Shape
	rest   string
	tables []string
}

var scalar = regexp.MustCompile(`^("([^"\\]|\\.)*"|-?\d[\d.eE+-]*|true|false|null)`)

func (w *walker) skip(prefix string) (found bool) {
	w.rest, found = strings.CutPrefix(strings.TrimSpace(w.rest), prefix)
	return found
}

func (w *walker) value(path string) error {
	switch {
	case w.skip("{"):
		w.shape.Add(path, "object")
		return w.elements(path, "}", func() error { return w.member(path) })
	case w.skip("["):
		w.shape.Add(path, "list")
		return w.elements(path, "]", func() error { return w.value(path + "[]") })
	}
	text, quoted, err := w.scalar(path)
	switch {
	case err != nil:
		return err
	case quoted:
		w.shape.Add(path, `"`+Format(text)+`"`)
	case text != "null":
		w.shape.Add(path, Format(text))
	}
	return nil
}

func (w *walker) elements(path, end string, element func() error) error {
	for first := true; !w.skip(end); first = false {
		if !first && !w.skip(",") {
			return fmt.Errorf("%s: expected a comma at %.40q", path, w.rest)
		}
		if err := element(); err != nil {
			return err
		}
	}
	return nil
}

var dataKey = regexp.MustCompile(`^\s*([^"\s]|"-?\d+")`)

func (w *walker) member(path string) (err error) {
	name := "*"
	if slices.Contains(w.tables, path[strings.LastIndex(path, ".")+1:]) || dataKey.MatchString(w.rest) {
		err = w.value(path + ".key")
	} else {
		name, _, err = w.scalar(path)
	}
	if err != nil {
		return err
	}
	if !w.skip(":") {
		return fmt.Errorf("%s: expected a colon at %.40q", path, w.rest)
	}
	return w.value(path + "." + name)
}

func (w *walker) scalar(path string) (text string, quoted bool, err error) {
	w.rest = strings.TrimSpace(w.rest)
	token := scalar.FindString(w.rest)
	if token == "" {
		return "", false, fmt.Errorf("%s: expected a JSON value at %.40q", path, w.rest)
	}
	w.rest = w.rest[len(token):]
	if token[0] != '"' {
		return token, false, nil
	}
	err = json.Unmarshal([]byte(token), &text)
	return text, true, err
}
