package resources

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/admin/settingschange"
	"github.com/quorate/quorate/internal/cluster/operation"
)

// Export returns a cluster's resources as a file, without system topics, default values and passwords. It fails unless it can read
// every replica group, because the file would otherwise limit the resources to the others.
func Export(ctx context.Context, c settingschange.Cluster) ([]byte, error) {
	s, err := newSurvey(ctx, c)
	if err != nil {
		return nil, err
	}
	s.noteOwnShare(ctx)
	root := &yaml.Node{Kind: yaml.MappingNode}
	add := func(name string, n *yaml.Node) {
		if len(n.Content) > 0 {
			root.Content = append(root.Content, textNode(name), n)
		}
	}
	for _, section := range newFiles().sections {
		n, err := section.export(ctx, s)
		if err != nil {
			return nil, err
		}
		add(section.name(), n)
	}
	if err := s.incomplete(); err != nil {
		return nil, fmt.Errorf("%w\nthe export would be %w, so nothing was written", err, admin.ErrIncomplete)
	}
	if !s.ownShareOnly {
		status, err := s.Status(ctx)
		if err != nil {
			return nil, fmt.Errorf("cannot read the cluster settings: %w", err)
		}
		add(settingsKey, textMapping(status.Values))
	}
	if len(s.static) > 0 {
		operation.Warnf(ctx, "static topics are not exported: %s", strings.Join(slices.Sorted(maps.Keys(s.static)), ", "))
	}
	return encode(root)
}

func encode(root *yaml.Node) ([]byte, error) {
	var text bytes.Buffer
	e := yaml.NewEncoder(&text)
	e.SetIndent(2)
	err := errors.Join(e.Encode(root), e.Close())
	return text.Bytes(), err
}

func (l *list[T]) export(ctx context.Context, s *survey) (*yaml.Node, error) {
	stored, err := l.readAll(ctx, s, true)
	return l.write(s.brokers, stored), err
}

// write has one entry for each name and each set of replica groups that agree about it.
func (k kind[T]) write(brokers []string, stored map[string]map[string]T) *yaml.Node {
	type variant struct {
		keys    []*yaml.Node
		brokers []string
	}
	variants := map[string][]variant{}
	for _, broker := range brokers {
		for name, value := range stored[broker] {
			fresh, err := k.fresh(name)
			if err != nil { // brokers make names that no file can have
				continue
			}
			keys := writeKeys(k.keys, value, fresh)
			i := slices.IndexFunc(variants[name], func(v variant) bool { return reflect.DeepEqual(v.keys, keys) })
			if i < 0 {
				i, variants[name] = len(variants[name]), append(variants[name], variant{keys: keys})
			}
			variants[name][i].brokers = append(variants[name][i].brokers, broker)
		}
	}
	list := &yaml.Node{Kind: yaml.SequenceNode}
	for _, name := range slices.Sorted(maps.Keys(variants)) {
		for _, v := range variants[name] {
			content := []*yaml.Node{textNode(k.nameKey), textNode(name)}
			if len(v.brokers) < len(brokers) {
				content = append(content, textNode(brokerKey), listNode(v.brokers))
			}
			list.Content = append(list.Content, &yaml.Node{Kind: yaml.MappingNode, Content: append(content, v.keys...)})
		}
	}
	return list
}

// writeKeys returns the names and values of the keys that differ from their defaults.
func writeKeys[T any](keys []key[T], value, fresh T) (content []*yaml.Node) {
	for _, k := range keys {
		var n *yaml.Node
		switch {
		case k.nested != nil:
			if n = k.nested.write(value); len(n.Content) == 0 {
				continue
			}
		case k.get == nil, k.schema == nil, k.applies != nil && !k.applies(value), k.get(value) == k.defaultFor(value, fresh):
			continue
		case k.list && strings.Contains(k.get(value), ","):
			n = listNode(splitList(k.get(value)))
		case k.schema["type"] == "string":
			n = textNode(k.get(value))
		default:
			n = plainNode(k.get(value))
		}
		content = append(content, textNode(k.name), n)
	}
	return content
}

func (k key[T]) defaultFor(value, fresh T) string {
	if k.implied != nil {
		return k.implied(value)
	}
	return k.get(fresh)
}

// textNode is quoted if YAML would take it for something else.
func textNode(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
}

// plainNode is a number or a boolean if the text is one.
func plainNode(text string) *yaml.Node {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && strconv.FormatInt(n, 10) == text || text == "true" || text == "false" {
		return &yaml.Node{Kind: yaml.ScalarNode, Value: text}
	}
	return textNode(text)
}

func listNode(items []string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, item := range items {
		n.Content = append(n.Content, textNode(item))
	}
	return n
}

func textMapping(values map[string]string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		n.Content = append(n.Content, textNode(name), plainNode(values[name]))
	}
	return n
}
