package views

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/admin"
)

// ExportJSON returns a group's dead letters as JSON Lines, with exact bodies in base64.
func (v *View) ExportJSON(ctx context.Context, in *GroupRef) (Download, error) {
	queues, err := v.admin.DeadLetterQueues(ctx, in.Group)
	return func(w io.Writer) error {
		out := json.NewEncoder(w)
		return v.eachDeadLetter(ctx, queues, func(d admin.DeadLetter) error {
			return out.Encode(struct {
				Message

				Properties map[string]string `json:"properties"`
				Body       []byte            `json:"body"`
			}{summarize(d.Received), d.Properties, d.Body})
		})
	}, err
}

// ExportCSV returns a group's dead letters for a spreadsheet.
func (v *View) ExportCSV(ctx context.Context, in *GroupRef) (Download, error) {
	queues, err := v.admin.DeadLetterQueues(ctx, in.Group)
	return func(w io.Writer) error {
		// Without the byte order mark, Excel does not read the file as UTF-8. It waits for the first read, which may be denied.
		header := "\ufeffid,stored,topic,tag,keys,retries,encoding,body\r\n"
		err := v.eachDeadLetter(ctx, queues, func(d admin.DeadLetter) error {
			encoding, body := "text", string(d.Body)
			if !utf8.Valid(d.Body) {
				encoding, body = "base64", base64.StdEncoding.EncodeToString(d.Body)
			}
			_, err := io.WriteString(w, header+csvRow(cmp.Or(d.UniqueKey, d.OffsetID), d.Stored.UTC().Format(time.RFC3339Nano), d.OriginalTopic(),
				d.Tags, strings.Join(d.Keys, " "), fmt.Sprint(d.ReconsumeTimes), encoding, body))
			header = ""
			return err
		})
		if err == nil {
			_, err = io.WriteString(w, header)
		}
		return err
	}, err
}

// csvRow puts an apostrophe before cells that a spreadsheet would run as formulas. Unlike encoding/csv it quotes every cell, so
// that a spreadsheet that also splits at semicolons or tabs finds no new cell inside one.
func csvRow(cells ...string) string {
	for i, cell := range cells {
		if strings.IndexAny(strings.TrimSpace(cell), "=+-@＝＋－＠") == 0 {
			cell = "'" + cell
		}
		cells[i] = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
	}
	return strings.Join(cells, ",") + "\r\n"
}

func (v *View) eachDeadLetter(ctx context.Context, queues []admin.DeadLetterQueue, fn func(admin.DeadLetter) error) error {
	for _, q := range queues {
		if err := v.admin.ReadDeadLetters(ctx, q, fn); err != nil {
			return err
		}
	}
	return nil
}
