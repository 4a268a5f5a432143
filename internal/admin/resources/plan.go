package resources

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/admin/metachange"
	"github.com/quorate/quorate/internal/admin/settingschange"
)

// Resource names a topic, group, user, quota or setting.
type Resource struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Brokers lists the replica groups concerned. It is empty for all of them.
	Brokers []string `json:"brokers"`
}

// Difference is a resource that the files describe otherwise than the cluster has it.
type Difference struct {
	Resource

	// Create means that the resource is missing. Fields then has the keys that differ from the defaults.
	Create bool    `json:"create"`
	Fields []Field `json:"changes"`
}

// Plan is what applying some files would change.
type Plan struct {
	*survey

	Differences []Difference
	// Unlisted has the resources that the files lack, if NewPlan was asked for them.
	Unlisted []Resource
	// Risks need the operator's consent: a change hides, deletes or reorders messages, stops clients or removes rights.
	Risks []string
	// Notes name settings that have no effect, or none yet.
	Notes []string

	files      *Files
	listOthers bool
	failures   []error
	// stored has "KIND NAME" for each resource that some replica group has.
	stored map[string]bool
	done   map[string]bool
	// callers has the user that each master takes the caller for.
	callers map[string]string

	applySettings func(context.Context) error
	steps         []func(context.Context, master) error
}

// NewPlan compares the files with a cluster, and changes nothing. It reads only the kinds of resources that the files name, unless
// listOthers is set. A replica group that cannot be read is no error here; Missed reports it.
func NewPlan(ctx context.Context, c settingschange.Cluster, files *Files, listOthers bool) (*Plan, error) {
	s, err := newSurvey(ctx, c)
	if err != nil {
		return nil, err
	}
	if listOthers {
		s.noteOwnShare(ctx)
	}
	p := &Plan{survey: s, files: files, listOthers: listOthers, stored: map[string]bool{}, done: map[string]bool{}, callers: map[string]string{}}
	if err := p.planSettings(ctx); err != nil {
		return nil, err
	}
	for _, section := range files.sections {
		if err := section.plan(ctx, p); err != nil {
			return nil, err
		}
	}
	if len(p.failures) > 0 {
		return nil, joinFailures(p.failures)
	}
	return p, nil
}

// Missed returns an admin.ErrIncomplete that names each replica group that could not be read or changed, or nil.
func (p *Plan) Missed() error {
	if err := p.incomplete(); err != nil {
		return fmt.Errorf("%w\n%w: once the cause is removed, repeat the command to finish", err, admin.ErrIncomplete)
	}
	return nil
}

// Apply makes the changes: first the settings, then at each master the topics, groups, users and quotas. A failure at one master does
// not stop the others. Each change is complete in itself, so a new plan continues after any failure.
func (p *Plan) Apply(ctx context.Context) (err error) {
	if p.applySettings != nil {
		if err = p.applySettings(ctx); err != nil && !errors.Is(err, admin.ErrIncomplete) {
			return fmt.Errorf("cannot store the cluster settings, so no other resource was changed: %w", err)
		}
	}
	p.each(func(m master) error {
		for _, step := range p.steps {
			if err := step(ctx, m); err != nil {
				return err
			}
		}
		return nil
	})
	return errors.Join(err, p.Missed())
}

// once reports whether this is the first call with that text.
func (p *Plan) once(text string) bool {
	first := !p.done[text]
	p.done[text] = true
	return first
}

func (p *Plan) addRisks(subject string, risks ...string) {
	for _, risk := range risks {
		if risk = subject + ": " + risk; p.once(risk) {
			p.Risks = append(p.Risks, risk)
		}
	}
}

func (l *list[T]) plan(ctx context.Context, p *Plan) error {
	if len(l.entries) == 0 && !p.listOthers {
		return nil
	}
	stored, err := l.readAll(ctx, p.survey, len(l.entries) == 0)
	if err != nil {
		return err
	}
	masters := p.reachable()
	l.noteStored(p, masters, stored)
	byAddr := map[string][]metachange.Change[T]{}
	for _, e := range l.entries {
		changes, err := l.planEntry(p, e, masters, stored)
		if err == nil && len(changes) > 0 {
			err = l.review(ctx, p, e, changes)
		}
		if errors.Is(err, ErrInvalid) {
			p.failures = append(p.failures, fmt.Errorf("%s: %s %s: %w", e.at, l.noun, e.name, err))
		} else if err != nil {
			return fmt.Errorf("nothing was changed: cannot check %s %s: %w", l.noun, e.name, err)
		}
		for _, c := range changes {
			byAddr[c.Addr] = append(byAddr[c.Addr], c)
		}
	}
	p.steps = append(p.steps, func(ctx context.Context, m master) error {
		if len(byAddr[m.addr]) == 0 {
			return nil
		}
		return l.put(ctx, p, m, byAddr[m.addr])
	})
	return nil
}

// noteStored fills Plan.stored and Plan.Unlisted.
func (l *list[T]) noteStored(p *Plan, masters []master, stored map[string]map[string]T) {
	others := map[string][]string{}
	for _, m := range masters {
		for name := range stored[m.name] {
			p.stored[l.noun+" "+name] = true
			if p.listOthers && !slices.ContainsFunc(l.byName[name], func(i int) bool { return l.entries[i].covers(m.name) }) {
				others[name] = append(others[name], m.name)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(others)) {
		p.Unlisted = append(p.Unlisted, Resource{l.noun, name, p.where(others[name])})
	}
}

// planEntry returns the entry's change at each master that needs one. Masters with equal changes share one Difference.
func (l *list[T]) planEntry(p *Plan, e entry[T], masters []master, stored map[string]map[string]T) (changes []metachange.Change[T], _ error) {
	if i := slices.IndexFunc(e.brokers, func(name string) bool { return !p.isBroker(name) }); i >= 0 {
		return nil, invalid(p.unknownBroker(e.brokers[i]))
	}
	var differences []Difference
	for _, m := range masters {
		if !e.covers(m.name) {
			continue
		}
		have, exists := stored[m.name][e.name]
		base := have
		if !exists {
			base, _ = l.fresh(e.name) // the parser has checked the name
		}
		c, err := l.compare(base, e.value)
		if err != nil {
			return nil, err
		}
		if c.uncompared && p.once("hidden passwords") {
			p.Notes = append(p.Notes, "the passwords of existing users are neither compared nor changed; that needs a superuser's credentials or the cluster key")
		}
		after, fields := c.after, c.fields
		if exists && len(fields) == 0 {
			continue
		}
		changes = append(changes, metachange.Change[T]{Addr: m.addr, Before: have, After: after})
		i := slices.IndexFunc(differences, func(d Difference) bool { return d.Create != exists && slices.Equal(d.Fields, fields) })
		if i < 0 {
			i, differences = len(differences), append(differences, Difference{Resource{Kind: l.noun, Name: e.name}, !exists, append([]Field{}, fields...)})
		}
		differences[i].Brokers = append(differences[i].Brokers, m.name)
	}
	for _, d := range differences {
		d.Brokers = p.where(d.Brokers)
		p.Differences = append(p.Differences, d)
	}
	return changes, nil
}
