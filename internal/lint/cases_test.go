package lint

import (
	"go/ast"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// testName is how docs/testing/cases.md names a test: package path, a dot, the function.
var testName = regexp.MustCompile("`([a-z0-9_/]+)\\.((?:Test|Fuzz|Benchmark)[A-Za-z0-9_]+)`")

// TestTablesNameTestsThatExist keeps the tables of docs true: each row names tests that there are, or says what it waits for.
func TestTablesNameTestsThatExist(t *testing.T) {
	tests := map[string]string{} // package path to the text of its tests
	for doc, least := range map[string]struct{ rows, names int }{
		"cases.md": {90, 150}, "ha-behaviours.md": {45, 60}, "fault-matrix.md": {35, 60},
	} {
		rows, names := checkTable(t, doc, tests)
		if rows < least.rows || names < least.names {
			t.Errorf("%s: only %d rows with %d tests found: did its format change?", doc, rows, names)
		}
	}
}

// TestInvariantsNameTestsThatExist: the page names them without their package.
func TestInvariantsNameTestsThatExist(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "docs", "testing", "invariants.md"))
	if err != nil {
		t.Fatal(err)
	}
	tests := map[string]bool{}
	for _, s := range sources(t) {
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && strings.HasSuffix(s.rel, "_test.go") {
				tests[f.Name.Name] = true
			}
		}
	}
	found := regexp.MustCompile("`(Test[A-Za-z0-9_]+)`").FindAllStringSubmatch(string(text), -1)
	for _, m := range found {
		if !tests[m[1]] {
			t.Errorf("there is no %s", m[1])
		}
	}
	if len(found) < 60 {
		t.Errorf("only %d tests found: did the format change?", len(found))
	}
}

func checkTable(t *testing.T, doc string, tests map[string]string) (rows, names int) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, "docs", "testing", doc))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), "|")
		if len(cells) != 3 || strings.HasPrefix(cells[0], "-") || strings.TrimSpace(cells[2]) == "Tests" {
			continue
		}
		rows++
		where := strings.TrimSpace(cells[2])
		found := testName.FindAllStringSubmatch(where, -1)
		if len(found) == 0 && !strings.HasPrefix(where, "not implemented: ") {
			t.Errorf("%s: %s: neither a test nor a reason", doc, strings.TrimSpace(cells[0]))
		}
		for _, m := range found {
			names++
			if _, ok := tests[m[1]]; !ok {
				tests[m[1]] = textOfTests(t, m[1])
			}
			if !strings.Contains(tests[m[1]], "\nfunc "+m[2]+"(") {
				t.Errorf("%s: %s: there is no %s.%s", doc, strings.TrimSpace(cells[0]), m[1], m[2])
			}
		}
	}
	return rows, names
}

// The rows of the fault matrix that none may leave: those that whole processes show, those that the simulator of groups under
// Controllers shows, and others.
var (
	processRows = []int{
		1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 18, 19, 20, 21, 22, 23, 24, 26, 27, 28, 29, 30, 31, 32, 33, 34, 35, 36, 37, 38, 39, 40, 41, 44, 45,
		46, 47, 48, 49, 50, 51, 52, 53, 54, 55, 56, 57, 58, 59, 60, 61, 62, 63, 64, 68, 69, 70, 71, 73, 76, 77, 78, 79, 84, 85, 88,
	}
	simulatedRows = []int{
		1, 2, 3, 4, 6, 7, 8, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 25, 26, 27, 28, 29, 30, 31, 32, 33, 34, 35, 36, 38, 40, 43, 44, 46, 47, 53, 54, 55,
		59, 61, 62, 64, 65, 66, 67, 68, 69, 70, 71, 72, 73, 74, 75, 76, 81, 89,
	}
	otherRows = []int{42, 80, 87}
	// unmeasured are those of processRows that harm files or a static group: for how long nobody can send is no question of theirs.
	unmeasured = []int{48, 49, 50, 51, 52, 57, 58, 59, 60, 79, 85}
)

// rowsInBrackets is how the table of figures in docs/testing/fault-matrix.md names rows.
var rowsInBrackets = regexp.MustCompile(`\((\d+(?:, \d+)*)[):]`)

// TestEveryFaultOfAGroupHasAFigure: it was measured for how long it leaves producers without an acknowledgement.
func TestEveryFaultOfAGroupHasAFigure(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "docs", "testing", "fault-matrix.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(text), "| Fault | Unavailable |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	measured := map[string]bool{}
	for _, m := range rowsInBrackets.FindAllStringSubmatch(table, -1) {
		for row := range strings.SplitSeq(m[1], ", ") {
			measured[row] = true
		}
	}
	for _, row := range processRows {
		if !measured[strconv.Itoa(row)] && !slices.Contains(unmeasured, row) {
			t.Errorf("row %d has no figure", row)
		}
	}
}

// nemesisName is how docs/testing/fault-matrix.md names a fault that the simulator injects.
var nemesisName = regexp.MustCompile(`nemesis "([^"]+)"`)

func TestNamedFaultsAreInjected(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "docs", "testing", "fault-matrix.md"))
	if err != nil {
		t.Fatal(err)
	}
	var source []byte
	for _, name := range []string{"nemesis.go", "aimed.go"} {
		part, err := os.ReadFile(filepath.Join(root, "test", "sim", "failover", name))
		if err != nil {
			t.Fatal(err)
		}
		source = append(source, part...)
	}
	found := nemesisName.FindAllStringSubmatch(string(text), -1)
	for _, m := range found {
		if name := `{"` + m[1] + `", `; !strings.Contains(string(source), name+"func(") && !strings.Contains(string(source), name+"arm(") {
			t.Errorf("the simulator has no nemesis %q", m[1])
		}
	}
	if len(found) < 40 {
		t.Errorf("only %d named faults found: did the format change?", len(found))
	}
}

func TestNoFaultIsForgotten(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "docs", "testing", "fault-matrix.md"))
	if err != nil {
		t.Fatal(err)
	}
	tests := map[string]string{}
	faults, _, _ := strings.Cut(string(text), "| Fault | Unavailable |\n")
	for line := range strings.Lines(faults) {
		first, rest, isRow := strings.Cut(strings.TrimPrefix(line, "|"), "|")
		if !isRow {
			continue
		}
		for row := range strings.SplitSeq(first, ",") {
			tests[strings.TrimSpace(row)] = rest
		}
	}
	for _, c := range []struct {
		rows []int
		by   *regexp.Regexp
	}{
		{processRows, regexp.MustCompile("`test/(chaos|compat)\\.")},
		{simulatedRows, regexp.MustCompile("`test/sim/failover\\.")},
		{otherRows, regexp.MustCompile("`")},
	} {
		for _, row := range c.rows {
			if !c.by.MatchString(tests[strconv.Itoa(row)]) {
				t.Errorf("row %d names no test like %v", row, c.by)
			}
		}
	}
}

// TestEveryKindOfEventIsDocumented: scripts match them.
func TestEveryKindOfEventIsDocumented(t *testing.T) {
	source, err := os.ReadFile(filepath.Join(root, "broker", "event", "event.go"))
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(filepath.Join(root, "docs", "operations", "monitoring.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, kinds, _ := strings.Cut(string(source), "// Kinds of events.")
	kinds, _, _ = strings.Cut(kinds, "\n)")
	found := regexp.MustCompile(`= "([a-z-]+)"`).FindAllStringSubmatch(kinds, -1)
	if len(found) < 15 {
		t.Errorf("only %d kinds found: did the format change?", len(found))
	}
	for _, kind := range found {
		if !strings.Contains(string(page), "`"+kind[1]+"`") {
			t.Errorf("docs/operations/monitoring.md does not name the event %s", kind[1])
		}
	}
}

func textOfTests(t *testing.T, dir string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(root, filepath.FromSlash(dir), "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		b.Write(text)
	}
	return b.String()
}

// TestServersStartNoProcess is case 161: nothing in the binary can put a value on a command line. A drill starts servers of
// its own; their settings go over a pipe, and their command line is a constant.
func TestServersStartNoProcess(t *testing.T) {
	for _, s := range sources(t) {
		if strings.HasSuffix(s.rel, "_test.go") || strings.HasPrefix(s.rel, "test/") || s.rel == "cmd/quorate/drill/child.go" {
			continue
		}
		for _, i := range s.file.Imports {
			if i.Path.Value == `"os/exec"` || i.Path.Value == `"plugin"` {
				t.Errorf("%s imports %s", s.rel, i.Path.Value)
			}
		}
	}
}
