package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/cmd/quorate/internal/terminal"
)

// fields is a JSON object. Keys are snake_case, times are RFC 3339, and absent values are null.
type fields map[string]any

// checkOutput rejects an unknown -o before the command changes anything. A command with its own -o validates it itself.
func checkOutput(cmd *cobra.Command, _ []string) error {
	format := cmd.Root().PersistentFlags().Lookup("output").Value.String()
	if format != "table" && format != "json" {
		return usagef("unknown output format %q: use table or json", format)
	}
	return nil
}

// wantsJSON reports whether -o json, or the --json of some commands, was given.
func wantsJSON(cmd *cobra.Command) bool {
	output, alias := cmd.Flag("output"), cmd.Flag("json")
	return output != nil && output.Value.String() == "json" || alias != nil && alias.Value.String() == "true"
}

// printJSON writes v as an indented JSON document.
func printJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// printJSONLine writes v on one line, so that repeated calls produce JSON Lines.
func printJSONLine(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// emit prints one result: v with -o json, otherwise the formatted text and a newline.
func emit(cmd *cobra.Command, v any, format string, args ...any) error {
	if wantsJSON(cmd) {
		return printJSONLine(cmd.OutOrStdout(), v)
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), format+"\n", args...)
	return err
}

// say prints a result that is only text. With -o json it is {"message": text}.
func say(cmd *cobra.Command, format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	return emit(cmd, fields{"message": text}, "%s", text)
}

// note prints a remark to standard error, where it does not disturb the result. With -o json it is {"message": text}.
func note(cmd *cobra.Command, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if wantsJSON(cmd) {
		_ = printJSONLine(cmd.ErrOrStderr(), fields{"message": text}) // there is nowhere left to report this error
		return
	}
	fmt.Fprintln(cmd.ErrOrStderr(), terminal.Line(text))
}

// results prints the outcomes of a command with several steps: each as a line of text at once, or all as one JSON array.
type results struct {
	cmd     *cobra.Command
	objects []fields
}

// withResults runs fn. The outcomes that fn added are printed even if it then fails.
func withResults(cmd *cobra.Command, fn func(*results) error) error {
	r := &results{cmd: cmd, objects: []fields{}}
	err := fn(r)
	if wantsJSON(cmd) && (err == nil || len(r.objects) > 0) {
		return errors.Join(err, printJSON(cmd.OutOrStdout(), r.objects))
	}
	return err
}

func (r *results) add(object fields, format string, args ...any) error {
	if wantsJSON(r.cmd) {
		r.objects = append(r.objects, object)
		return nil
	}
	return say(r.cmd, format, args...)
}

// printProperties prints the key=value lines that write produces. With -o json they become one object of strings.
func printProperties(cmd *cobra.Command, write func(io.Writer) error) error {
	if !wantsJSON(cmd) {
		return write(cmd.OutOrStdout())
	}
	var text strings.Builder
	if err := write(&text); err != nil {
		return err
	}
	return printJSON(cmd.OutOrStdout(), admin.ParseConfig(text.String()))
}

// orNull returns nil for the zero value, which JSON shows as null.
func orNull[T comparable](v T) any {
	var zero T
	if v == zero {
		return nil
	}
	return v
}

// rfc3339 formats milliseconds since the epoch for JSON; an unset time is null.
func rfc3339(ms int64) any {
	if ms <= 0 {
		return nil
	}
	return time.UnixMilli(ms).Format("2006-01-02T15:04:05.000Z07:00")
}

// numberOrNull returns text as a JSON number, or nil if it is not one.
func numberOrNull(text string) any {
	if _, err := strconv.ParseFloat(text, 64); err != nil || !json.Valid([]byte(text)) {
		return nil
	}
	return json.Number(text)
}
