package broker

// DerivedStateNames returns the names in derivedStates.
func DerivedStateNames() (names []string) {
	for _, d := range new(Broker).derivedStates() {
		names = append(names, d.name)
	}
	return names
}

// Needed is the CommitLog offset after which replication lets no empty replica start.
func (b *Broker) Needed() int64 { return followedLog{b.store, b}.Needed() }
