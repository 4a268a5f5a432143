package resources

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/quorate/quorate/internal/admin/settingschange"
	"github.com/quorate/quorate/internal/cluster/clustersettings"
)

// settingsKey is the section of the cluster settings. Each of its keys is a resource of its own.
const settingsKey = "settings"

type setting struct {
	value string
	at    position
}

// parseSettings accepts any key, because the brokers may run a later release. They check it before the first change.
func (p *parser) parseSettings(n *yaml.Node) {
	for _, kv := range p.mapping(n, settingsKey, nil) {
		if other, twice := p.files.settings[kv.key]; twice {
			p.failf(kv.line, "the setting %.64q is also at %s; remove one", kv.key, other.at)
		} else if value, ok := p.text(kv, false); ok {
			p.files.settings[kv.key] = setting{value, position{p.from.name, kv.line}}
		}
	}
}

func (p *Plan) planSettings(ctx context.Context) error {
	if len(p.files.settings) == 0 && (!p.listOthers || p.ownShareOnly) {
		return nil
	}
	status, err := p.Status(ctx)
	if err != nil {
		return fmt.Errorf("cannot read the cluster settings: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(status.Values)) {
		if _, listed := p.files.settings[name]; !listed && p.listOthers {
			p.Unlisted = append(p.Unlisted, Resource{Kind: "setting", Name: name, Brokers: []string{}})
		}
	}
	change := settingschange.Change{Set: clustersettings.Values{}}
	for _, name := range slices.Sorted(maps.Keys(p.files.settings)) {
		if from, stored := status.Values[name]; !stored || from != p.files.settings[name].value {
			change.Set[name] = p.files.settings[name].value
			p.Differences = append(p.Differences, Difference{Resource{"setting", name, []string{}}, !stored, []Field{{"value", from, change.Set[name]}}})
		}
	}
	if len(change.Set) == 0 {
		return nil
	}
	checked, err := p.Check(ctx, change)
	if errors.Is(err, settingschange.ErrRefused) {
		p.failures = append(p.failures, p.locateRefusal(ctx, change, err)...)
		return nil
	} else if err != nil {
		return err
	}
	p.Risks = append(p.Risks, checked.Risks...)
	if len(checked.Restart) > 0 {
		p.Notes = append(p.Notes, "the brokers must restart to apply "+strings.Join(checked.Restart, ", ")+"; see quorate cluster roll")
	}
	p.applySettings = func(ctx context.Context) error {
		_, err := p.Cluster.Apply(ctx, change, func(now settingschange.Plan) error {
			if len(now.Risks) > 0 && !slices.Equal(now.Risks, checked.Risks) {
				return errors.New("the risks of the settings have changed since they were shown")
			}
			return nil
		})
		return err
	}
	return nil
}

// locateRefusal finds the lines of the keys that the brokers refuse. It checks each key alone, unless they refuse only the combination.
func (p *Plan) locateRefusal(ctx context.Context, change settingschange.Change, refusal error) (failures []error) {
	describe := func(name string, err error) error {
		text := strings.TrimSpace(strings.TrimPrefix(err.Error(), settingschange.ErrRefused.Error()+":"))
		return fmt.Errorf("%s: %s", p.files.settings[name].at, text)
	}
	keys := change.Keys()
	for _, name := range keys[:min(len(keys), 10*failuresMax)] {
		if _, err := p.Check(ctx, settingschange.Change{Set: clustersettings.Values{name: change.Set[name]}}); errors.Is(err, settingschange.ErrRefused) {
			failures = append(failures, describe(name, err))
		}
	}
	if len(failures) == 0 {
		return []error{describe(keys[0], refusal)}
	}
	return failures
}
