package answers

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// absent is the format of a field that Quorate's response lacks.
const absent = "absent"

// difference is one field of one case. Its members are the first four columns of the table of differences.
type difference struct{ name, path, rocketMQ, quorate string }

// Check compares Quorate's answers with a recording. It fails for each difference that the table under a heading of a Markdown page
// lacks, and for each entry of that table that matches no difference.
//
// The table's first columns are the case, the field, RocketMQ's format and Quorate's. Each cell lists one or more `patterns`, in which
// "*" matches any text. A format cell without a pattern matches every format.
func Check(t *testing.T, quorate Set, recording, page, heading string) {
	t.Helper()
	rocketMQ, err := Read(recording)
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	for _, problem := range problems(rocketMQ, quorate, table(string(text), heading)) {
		t.Error(problem)
	}
}

func problems(rocketMQ, quorate Set, rows []row) (all []string) {
	for _, name := range slices.Sorted(maps.Keys(rocketMQ)) {
		if quorate[name] == nil {
			all = append(all, fmt.Sprintf("%s is recorded but was not sent; run the test with -record", name))
		}
	}
	reported := map[difference]bool{}
	for _, name := range slices.Sorted(maps.Keys(quorate)) {
		want := rocketMQ[name]
		if want == nil {
			want = rocketMQ[withoutForm(name)]
		}
		if want == nil {
			all = append(all, fmt.Sprintf("%s is not recorded; run the test with -record", name))
		}
		for _, d := range compare(name, want, quorate[name]) {
			plain := d
			plain.name = withoutForm(name)
			if !reported[plain] && !slices.ContainsFunc(rows, func(r row) bool { return r.covers(d) }) {
				reported[d] = true
				all = append(all, fmt.Sprintf("fix or list this difference: | `%s` | `%s` | `%s` | `%s` |", d.name, d.path, d.rocketMQ, d.quorate))
			}
		}
	}
	for _, r := range rows {
		for _, p := range slices.Concat(r[:]...) {
			if !p.used {
				all = append(all, fmt.Sprintf("`%s` in the row of `%s` matches no difference; remove it from the table", p.text, r[0][0].text))
			}
		}
	}
	return all
}

// compare returns the fields of want that got lacks or has in another format. It omits the members of a field that it returns.
func compare(name string, want, got Shape) (all []difference) {
	paths := slices.Sorted(maps.Keys(want))
	if want[Code] != nil && !slices.Equal(want[Code], got[Code]) {
		paths = []string{Code}
	}
	for _, path := range paths {
		if slices.ContainsFunc(all, func(d difference) bool {
			return strings.HasPrefix(path, d.path+".") || strings.HasPrefix(path, d.path+"[")
		}) {
			continue
		}
		formats := got[path]
		if formats == nil {
			formats = []string{absent}
		}
		for _, format := range formats {
			if !slices.ContainsFunc(want[path], func(w string) bool { return accepts(w, format) }) {
				all = append(all, difference{name, path, strings.Join(want[path], " or "), format})
			}
		}
	}
	return all
}

// accepts reports whether a reader of one format can read another. Free text may look like a number, and an empty text shows no format.
func accepts(want, got string) bool {
	if want == got {
		return true
	}
	if got == absent || strings.HasPrefix(want, `"`) != strings.HasPrefix(got, `"`) {
		return false
	}
	want, got = strings.Trim(want, `"`), strings.Trim(got, `"`)
	return want == "empty" || want == "text" && got != "empty"
}

type pattern struct {
	text string
	expr *regexp.Regexp
	used bool
}

// row holds the patterns of a table row, by column.
type row [4][]*pattern

// covers reports whether the row lists a difference, and marks the patterns that do.
func (r row) covers(d difference) bool {
	var matched []*pattern
	for column, values := range [][]string{{d.name, withoutForm(d.name)}, {d.path}, {d.rocketMQ}, {d.quorate}} {
		i := slices.IndexFunc(r[column], func(p *pattern) bool { return slices.ContainsFunc(values, p.expr.MatchString) })
		if i >= 0 {
			matched = append(matched, r[column][i])
		} else if len(r[column]) > 0 {
			return false
		}
	}
	for _, p := range matched {
		p.used = true
	}
	return true
}

var codeSpan = regexp.MustCompile("`([^`]+)`")

// table returns the rows between a heading and the next one that name a case and a field.
func table(page, heading string) (rows []row) {
	_, section, _ := strings.Cut(page, "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	for line := range strings.Lines(section) {
		var r row
		cells := strings.Split(line, "|")
		if len(cells) <= len(r) {
			continue
		}
		for column := range r {
			for _, span := range codeSpan.FindAllStringSubmatch(cells[column+1], -1) {
				expr := "^" + strings.ReplaceAll(regexp.QuoteMeta(span[1]), `\*`, ".*") + "$"
				r[column] = append(r[column], &pattern{text: span[1], expr: regexp.MustCompile(expr)})
			}
		}
		if len(r[0]) > 0 && len(r[1]) > 0 {
			rows = append(rows, r)
		}
	}
	return rows
}
