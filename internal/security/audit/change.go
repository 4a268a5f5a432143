package audit

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/conf"
	"github.com/quorate/quorate/internal/protocol"
)

// settingsBytesMax bounds the old and the new values of one line. It holds the offsets of about 500 queues.
const settingsBytesMax = 8 << 10

// Request is an administrative request in progress. A gate makes it the remoting.Call.Caller, and logs it with the response.
type Request struct {
	Entry

	// Quiet omits the line of a request that reports no change, such as a dry run.
	Quiet   bool
	changes []change
}

type change struct{ resource, before, after string }

// Changed reports a resource's settings before and after a request, given its remoting.Call.Caller. They are structs or maps with a JSON
// form and without secrets, or nil if the resource does not exist. Equal settings are not reported.
func Changed(caller any, resource string, before, after any) {
	r, audited := caller.(*Request)
	if !audited {
		return
	}
	if from, to := Difference(before, after); from != to {
		r.changes = append(r.changes, change{resource, from, to})
	}
}

// Difference describes the settings that differ, with their old and their new values. Both are empty if none does.
func Difference(before, after any) (from, to string) {
	old, next := settingsOf(before), settingsOf(after)
	if old == nil && next == nil {
		return "", ""
	}
	return describe(old, next), describe(next, old)
}

// Identified names the user of a request, if a check after the gate has established it.
func Identified(caller any, user string) {
	if r, audited := caller.(*Request); audited {
		r.User = user
	}
}

// WatchConfig returns a function that reports how a server's configuration has changed since. text prints it, with stars for secrets.
func WatchConfig[T string | []byte](caller any, resource string, text func() (T, error)) (report func()) {
	read := func() any {
		printed, err := text()
		values, invalid := conf.Parse("configuration", []byte(printed))
		if err := cmp.Or(err, invalid); err != nil {
			return map[string]string{"unreadable": err.Error()}
		}
		return values.Texts()
	}
	before := read()
	return func() { Changed(caller, resource, before, read()) }
}

// Finish writes a line for each resource that the request has changed, or one for the request as a whole.
func (l *Log) Finish(r *Request, result protocol.ResponseCode) {
	if len(r.changes) == 0 && !r.Quiet {
		l.Change(r.Entry, result)
	}
	for _, c := range r.changes {
		e := r.Entry
		e.Resource = c.resource
		l.write(slog.LevelInfo, changeMessage, e, slog.String("old", c.before), slog.String("new", c.after), slog.String("result", result.String()))
	}
}

// settingsOf returns the JSON fields of v that are not empty, with dots between the keys of nested objects. It is nil for null.
func settingsOf(v any) map[string]string {
	var tree any
	text, err := fastjson.Marshal(v)
	if err == nil {
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		err = decoder.Decode(&tree)
	}
	if err != nil {
		return map[string]string{"unreadable": err.Error()}
	}
	if tree == nil {
		return nil
	}
	settings := map[string]string{}
	flatten(settings, "", tree)
	return settings
}

func flatten(into map[string]string, path string, v any) {
	if object, ok := v.(map[string]any); ok {
		for key, value := range object {
			flatten(into, strings.TrimPrefix(path+"."+key, "."), value)
		}
	} else if v != nil && v != "" {
		into[path] = fmt.Sprint(v)
	}
}

// describe lists the settings that differ from the other ones.
func describe(settings, other map[string]string) string {
	if settings == nil {
		return "(absent)"
	}
	keys := map[string]string{}
	maps.Copy(keys, other)
	maps.Copy(keys, settings)
	var list []string
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if value, set := settings[key]; value != other[key] && set {
			list = append(list, key+"="+value)
		} else if !set {
			list = append(list, key+"=(unset)")
		}
	}
	return clipTo(strings.Join(list, ", "), settingsBytesMax)
}
