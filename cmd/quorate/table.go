package main

import (
	"fmt"
	"maps"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/cmd/quorate/internal/terminal"
)

// table prints rows under a header. With -o json it prints an array of objects whose keys are the column names in snake_case,
// so renaming a column breaks scripts.
type table struct {
	header []string
	rows   []*tableRow
}

type tableRow struct {
	cells []any
	typed fields
}

// timeCell is a time in milliseconds since the epoch. It is shown in local time; JSON also gets <column>_rfc3339.
type timeCell int64

func (c timeCell) String() string { return millis(int64(c)) }

func newTable(header ...string) *table { return &table{header: header} }

// add appends a row. A nil cell is "-" in text and null in JSON.
func (t *table) add(cells ...any) *tableRow {
	row := &tableRow{cells: cells}
	t.rows = append(t.rows, row)
	return row
}

func (t *table) empty() bool { return len(t.rows) == 0 }

// with sets fields that appear only in JSON: the typed values of cells that are formatted for people.
func (r *tableRow) with(typed fields) { r.typed = typed }

func (t *table) print(cmd *cobra.Command) error {
	if wantsJSON(cmd) {
		return printJSON(cmd.OutOrStdout(), t.objects())
	}
	w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 2, ' ', 0)
	if _, err := fmt.Fprintln(w, strings.ToUpper(strings.Join(t.header, "\t"))); err != nil {
		return err
	}
	for _, row := range t.rows {
		cells := make([]string, len(row.cells))
		for i, cell := range row.cells {
			if cell == nil {
				cell = "-"
			}
			cells[i] = terminal.Line(fmt.Sprint(cell))
		}
		if _, err := fmt.Fprintln(w, strings.Join(cells, "\t")); err != nil {
			return err
		}
	}
	return w.Flush()
}

func (t *table) objects() []fields {
	objects := make([]fields, 0, len(t.rows))
	for _, row := range t.rows {
		object := fields{}
		for i, cell := range row.cells {
			key := strings.ToLower(strings.ReplaceAll(t.header[i], " ", "_"))
			object[key] = cell
			if at, ok := cell.(timeCell); ok {
				object[key], object[key+"_rfc3339"] = at.String(), rfc3339(int64(at))
			}
		}
		maps.Copy(object, row.typed)
		objects = append(objects, object)
	}
	return objects
}
