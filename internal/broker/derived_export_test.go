package broker

import (
	"maps"
	"slices"
)

// DerivedStateNames returns the names in derivedStates.
func DerivedStateNames() (names []string) {
	for _, d := range new(Broker).derivedStates() {
		names = append(names, d.name)
	}
	return names
}

// BackedUpFileNames returns the files in config/ that a backup has.
func BackedUpFileNames() (names []string) {
	for _, f := range new(Broker).backedUpFiles() {
		names = append(names, f.name)
	}
	return names
}

// Needed is the CommitLog offset after which replication lets no empty replica start.
func (b *Broker) Needed() int64 { return followedLog{b.store, b}.Needed() }

func (b *Broker) PurgedTopics() []string { return slices.Sorted(maps.Keys(b.topics.Snapshot().Purged)) }
