// Package clustersettings has the broker settings that a cluster shares: their document in the NameServers' key-value config, the
// rules by which a broker accepts and keeps them, and what it reports about them. See docs/adr/0046-cluster-settings.md.
package clustersettings

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/internal/inventory"
)

// Namespace has the documents, by cluster name.
const Namespace = "QUORATE_CONFIG"

const (
	keyBytesMax   = 128
	valueBytesMax = 1024
	// documentBytesMax is the limit of a key-value entry.
	documentBytesMax = 64 << 10
	// revisionMax is far beyond any clock, and JavaScript still reads it exactly.
	revisionMax = 1 << 53
)

// Values are settings by key.
type Values map[string]string

// Document is a cluster's settings. The zero value stands for a cluster that never had any.
type Document struct {
	Revision int64  `json:"revision"`
	Values   Values `json:"values"`
}

// Parse reads a key-value entry. It accepts keys that this release does not know.
func Parse(text string) (d Document, err error) {
	if len(text) > documentBytesMax {
		return Document{}, fmt.Errorf("the settings are longer than %d bytes", documentBytesMax)
	}
	if err = fastjson.Unmarshal([]byte(text), &d); err == nil {
		err = d.Check()
	}
	if err != nil {
		return Document{}, err
	}
	return d, nil
}

// Check applies the limits of a document.
func (d Document) Check() error {
	switch {
	case d.Revision <= 0 || d.Revision >= revisionMax:
		return fmt.Errorf("the revision %d is out of range", d.Revision)
	case d.Values == nil:
		return errors.New("the field values is missing")
	case len(d.Encode()) > documentBytesMax:
		return fmt.Errorf("the settings are longer than %d bytes; unset some keys", documentBytesMax)
	}
	return d.Values.Check()
}

// Check admits only what a line of broker.conf can hold as it is, because a rollback copies the values there.
func (v Values) Check() error {
	unusual := func(r rune) bool {
		return r != '.' && (r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r))
	}
	unprintable := func(r rune) bool { return r == '\\' || r == utf8.RuneError || !unicode.IsPrint(r) }
	for _, key := range slices.Sorted(maps.Keys(v)) {
		switch value := v[key]; {
		case key == "" || len(key) > keyBytesMax || strings.ContainsFunc(key, unusual):
			return fmt.Errorf("%.64q is not the name of a key; see quorate config reference", key)
		case len(value) > valueBytesMax:
			return fmt.Errorf("the value of %s is longer than %d bytes", key, valueBytesMax)
		case strings.ContainsFunc(value, unprintable) || value != strings.TrimSpace(value):
			return fmt.Errorf("the value of %s has a backslash, a control character or surrounding space; remove it", key)
		}
	}
	return nil
}

// Encode returns the key-value entry.
func (d Document) Encode() string { return string(encode(d)) }

func encode(v any) []byte {
	text, _ := fastjson.Marshal(v) // strings, numbers and maps of them cannot fail
	return text
}

// Compare is a total order, so that all brokers choose the same of two documents with one revision.
func (d Document) Compare(other Document) int {
	if d.Revision != other.Revision || maps.Equal(d.Values, other.Values) {
		return cmp.Compare(d.Revision, other.Revision)
	}
	return bytes.Compare(encode(d), encode(other))
}

// Next returns the successor of d. Its revision is at least the time, so that it also supersedes a change that only stopped
// servers know of, and the document of a restored store.
func (d Document) Next(values Values, now time.Time) Document {
	return Document{Revision: max(d.Revision+1, now.UnixMilli()), Values: values}
}

// Copy is the document at one NameServer. It is zero if the entry is missing or malformed.
type Copy struct {
	Document

	NameServer string
	Malformed  error
}

// Fetch returns the copies of the NameServers that respond. It fails if none does.
func Fetch(ctx context.Context, c inventory.Cluster, cluster string) ([]Copy, error) {
	tables, err := c.Tables(ctx, Namespace)
	if err != nil {
		return nil, fmt.Errorf("cannot read the cluster settings: %w", err)
	}
	copies := make([]Copy, len(tables))
	for i, t := range tables {
		copies[i].NameServer = t.NameServer
		if text, found := t.Entries[cluster]; found {
			copies[i].Document, copies[i].Malformed = Parse(text)
		}
	}
	return copies, nil
}

// Newest returns the highest of d and the copies.
func (d Document) Newest(copies []Copy) Document {
	for _, c := range copies {
		if c.Compare(d) > 0 {
			d = c.Document
		}
	}
	return d
}
