package answers

import (
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

func TestFormat(t *testing.T) {
	for text, want := range map[string]string{
		"": "empty", "true": "boolean", "-12": "integer", "1.5E-4": "decimal", "12.3 GiB": "size", "0 B": "size", "12.3 GB": "text",
		"127.0.0.1:80": "address", "0.0 1.5": "decimal decimal", strings.Repeat("7F", 16): "hex", "broker-1": "text", "ip": "text",
	} {
		if got := Format(text); got != want {
			t.Errorf("Format(%q) = %q, want %q", text, got, want)
		}
	}
}

func shapeOf(t *testing.T, code, body string) Shape {
	t.Helper()
	s := Shape{Code: {code}}
	if err := s.AddJSON("body", []byte(body), "table"); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestRecordingKeepsShapesAndOmitsEqualForms(t *testing.T) {
	shape := shapeOf(t, "OK", `{"table":{"a":1,"b":2.5},"ids":{0:"127.0.0.1:1"},"queues":{{"id":1}:[true]},"none":null}`)
	want := Shape{
		Code: {"OK"}, "body": {"object"}, "body.table": {"object"}, "body.table.key": {`"text"`}, "body.table.*": {"decimal", "integer"},
		"body.ids": {"object"}, "body.ids.key": {"integer"}, "body.ids.*": {`"address"`}, "body.queues": {"object"},
		"body.queues.key": {"object"}, "body.queues.key.id": {"integer"}, "body.queues.*": {"list"}, "body.queues.*[]": {"boolean"},
	}
	file := filepath.Join(t.TempDir(), "recording")
	if err := (Set{"A": shape, "A @same": shape, "A @other": {Code: {"NO"}}}).Write(file); err != nil {
		t.Fatal(err)
	}
	if got, err := Read(file); err != nil || !reflect.DeepEqual(got, Set{"A": want, "A @other": {Code: {"NO"}}}) {
		t.Fatal(got, err)
	}
}

func TestOnlyListedDifferencesPass(t *testing.T) {
	const recorded = `{"n":1,"o":{"a":"x"}}`
	for name, c := range map[string]struct{ code, body, row, problem string }{
		"added field":    {"OK", `{"n":2,"o":{"a":"7"},"more":1}`, "", ""},
		"other code":     {"NO", `{}`, "", "| `code` | `OK` | `NO` |"},
		"quoted number":  {"OK", `{"n":"1","o":{"a":"x"}}`, "", "| `body.n` | `integer` | `\"integer\"` |"},
		"missing object": {"OK", `{"n":1}`, "", "| `body.o` | `object` | `absent` |"},
		"listed":         {"OK", `{"n":1}`, "| `A*` | `body.o` | present | `absent` | why |", ""},
		"stale field":    {"OK", `{"n":1}`, "| `A` | `body.o`, `body.n` | present | `absent` | why |", "`body.n` in the row of `A`"},
	} {
		got := shapeOf(t, c.code, c.body)
		rows := table("## Listed\n"+c.row+"\n## Other\n| `A` | `*` | any | any | why |\n", "Listed")
		all := problems(Set{"A": shapeOf(t, "OK", recorded)}, Set{"A": got, "A @form": got}, rows)
		if len(all) != min(len(c.problem), 1) || !strings.Contains(strings.Join(all, ""), c.problem) {
			t.Errorf("%s: got %q, want %q", name, all, c.problem)
		}
	}
	if all := problems(Set{"old": {}}, Set{"new": {}}, nil); len(all) != 2 {
		t.Errorf("a case that is not recorded and one that is not sent: %q", all)
	}
}

func FuzzAddJSON(f *testing.F) {
	f.Add(`{"a":[1,{"b":"\n"}],{"c":1}:{0:null}}`)
	f.Fuzz(func(t *testing.T, text string) {
		shape := Shape{}
		if err := shape.AddJSON("body", []byte(text)); err == nil && len(compare("A", shape, shape)) > 0 {
			t.Error("a shape differs from itself")
		}
	})
}
