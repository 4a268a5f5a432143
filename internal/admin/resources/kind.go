// Package resources keeps a cluster's topics, consumer groups, users, quotas and cluster settings in YAML files: it exports them, and
// plans and applies the differences. docs/operations/resources.md describes the files.
//
// Each kind of resource has one table of keys. The parser, the export, the comparison and the JSON Schema all follow that table.
package resources

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/quorate/quorate/internal/admin/metachange"
	"github.com/quorate/quorate/internal/conf/units"
)

// object is a part of the JSON Schema.
type object = map[string]any

// key is one key of an entry, whose value is a T. A key has either set or nested.
type key[T any] struct {
	name, help string
	// schema is nil for a key that is compared, but never stands in a file. Its values are secret, and empty if an entry names none.
	schema object
	// get returns the value in the form that an export has. It is nil for a key that is only read.
	get func(T) string
	// set accepts what get returns. It must not write to a map that another T may share.
	set func(*T, string) error
	// list lets the file give several values. set gets them separated by commas.
	list bool
	// applies is false while another key describes the value; nil means always.
	applies func(T) bool
	// implied returns a default that depends on other keys; optional.
	implied func(T) string
	nested  *nested[T]
}

// nested is a value with several items, such as a user's rules.
type nested[T any] struct {
	read  func(p *parser, n *yaml.Node, into *T)
	write func(T) *yaml.Node
	// items describes each item, by a name that identifies it.
	items  func(T) map[string]string
	assign func(to *T, from T)
}

// kind is a kind of resource that each replica group stores.
type kind[T any] struct {
	section, noun, help string
	// ofCluster means that only a caller with rights on the cluster can read the resources.
	ofCluster bool
	// nameKey identifies an entry.
	nameKey    string
	nameSchema object
	keys       []key[T]
	// fresh returns the defaults for a name, or why a file cannot have that name.
	fresh func(name string) (T, error)
	// finish checks an entry whose keys are all set, and reads the files that it names. It is optional.
	finish func(*T, source) error

	// read returns what a master has, without what the brokers create for themselves.
	read func(context.Context, *survey, master) (map[string]T, error)
	// review refuses the changes of one entry, or adds their risks and notes to the plan.
	review func(context.Context, *Plan, entry[T], []metachange.Change[T]) error
	// put makes changes at one master.
	put func(context.Context, *Plan, master, []metachange.Change[T]) error
}

// entry is a resource as a file names it.
type entry[T any] struct {
	name string
	// brokers is empty for all replica groups.
	brokers []string
	value   T
	at      position
}

func (e entry[T]) covers(broker string) bool {
	return len(e.brokers) == 0 || slices.Contains(e.brokers, broker)
}

// list has the entries of one kind.
type list[T any] struct {
	kind[T]

	entries []entry[T]
	byName  map[string][]int // indexes of entries
}

// section is a list of any kind.
type section interface {
	name() string
	count() int
	parse(p *parser, n *yaml.Node)
	schema() object
	export(ctx context.Context, s *survey) (*yaml.Node, error)
	plan(ctx context.Context, p *Plan) error
}

func (l *list[T]) name() string { return l.section }
func (l *list[T]) count() int   { return len(l.entries) }

// Field is a key whose value differs. From is empty if the key or item is new, and To if the item is removed.
type Field struct {
	Key  string `json:"key"`
	From string `json:"from"`
	To   string `json:"to"`
}

// comparison is the result of compare.
type comparison[T any] struct {
	after  T
	fields []Field
	// uncompared means that the entry names a secret, and the broker does not show the stored one.
	uncompared bool
}

// compare returns have with the values of want, and the keys that differ. What no key describes stays as it is.
func (k kind[T]) compare(have, want T) (d comparison[T], err error) {
	d.after = have
	for _, key := range k.keys {
		switch {
		case key.nested != nil:
			from, to, both := key.nested.items(have), key.nested.items(want), map[string]string{}
			maps.Copy(both, from)
			maps.Copy(both, to)
			for _, item := range slices.Sorted(maps.Keys(both)) {
				if from[item] != to[item] {
					d.fields = append(d.fields, Field{item, from[item], to[item]})
				}
			}
			key.nested.assign(&d.after, want)
		case key.get == nil, key.applies != nil && !key.applies(want), key.get(have) == key.get(want):
		case key.schema == nil && key.get(want) == "":
		case key.schema == nil && !key.applies(have):
			d.uncompared = true
		case key.schema == nil:
			d.fields, err = append(d.fields, Field{key.name, "", "(not shown)"}), errors.Join(err, key.set(&d.after, key.get(want)))
		default:
			d.fields, err = append(d.fields, Field{key.name, key.get(have), key.get(want)}), errors.Join(err, key.set(&d.after, key.get(want)))
		}
	}
	return d, err
}

func numberKey[T any](name, help string, low, high int32, field func(*T) *int32) key[T] {
	return key[T]{
		name: name, help: help, schema: object{"type": "integer", "minimum": low, "maximum": high},
		get: func(v T) string { return strconv.Itoa(int(*field(&v))) },
		set: func(v *T, text string) error {
			n, err := units.ParseInteger(text)
			if err != nil || n < int64(low) || n > int64(high) {
				return fmt.Errorf("use a whole number from %d to %d", low, high)
			}
			*field(v) = int32(n)
			return nil
		},
	}
}

func switchKey[T any](name, help string, get func(T) bool, set func(*T, bool)) key[T] {
	return key[T]{
		name: name, help: help, schema: object{"type": "boolean"},
		get: func(v T) string { return strconv.FormatBool(get(v)) },
		set: func(v *T, text string) error {
			on, known := map[string]bool{"true": true, "yes": true, "on": true, "false": false, "no": false, "off": false}[strings.ToLower(text)]
			if !known {
				return errors.New("use true or false")
			}
			set(v, on)
			return nil
		},
	}
}

func boolKey[T any](name, help string, field func(*T) *bool) key[T] {
	return switchKey(name, help, func(v T) bool { return *field(&v) }, func(v *T, on bool) { *field(v) = on })
}

// choiceKey accepts the choices in any case.
func choiceKey[T any](name, help string, field func(*T) *string, choices ...string) key[T] {
	return key[T]{
		name: name, help: help, schema: object{"enum": choices},
		get: func(v T) string { return *field(&v) },
		set: func(v *T, text string) error {
			i := slices.IndexFunc(choices, func(choice string) bool { return strings.EqualFold(choice, text) })
			if i < 0 {
				return errors.New("use " + strings.Join(choices, " or "))
			}
			*field(v) = choices[i]
			return nil
		},
	}
}

func (k key[T]) when(applies func(T) bool) key[T] {
	k.applies = applies
	return k
}

// withAttribute returns a copy of attributes. An empty value removes the key.
func withAttribute(attributes map[string]string, key, value string) map[string]string {
	next := map[string]string{}
	maps.Copy(next, attributes)
	if next[key] = value; value == "" {
		delete(next, key)
	}
	return next
}

// listSchema describes one text, or a list of them.
func listSchema() object {
	return object{"type": []string{"string", "array"}, "items": object{"type": "string"}}
}

func splitList(text string) (items []string) {
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}
