package route

// Doubt notes that another NameServer has deleted a topic. The topic may have been created again since, so each replica group keeps
// its queues until its master's next complete registration lacks them.
func (t *Table) Doubt(topic string) {
	for name := range t.topics[topic] {
		if g := t.groups[name]; g != nil {
			g.doubt(topic)
		}
	}
}

// Withdraw removes a replica group from the routes of the topics that its master has deleted.
func (t *Table) Withdraw(group string, topics []string) {
	for _, topic := range topics {
		t.dropQueues(topic, group)
	}
}

// DoubtGroup makes the next complete registration of a replica group's master remove the routes that it lacks.
func (t *Table) DoubtGroup(name string) {
	g := t.groups[name]
	if g == nil {
		return
	}
	for topic, queues := range t.topics {
		if _, has := queues[name]; has {
			g.doubt(topic)
		}
	}
}

func (g *group) doubt(topic string) {
	if g.doubted == nil {
		g.doubted = map[string]bool{}
	}
	g.doubted[topic] = false
}

// Doubts reports whether the broker is a master that should register all its topics.
func (t *Table) Doubts(cluster, addr string) bool {
	m := t.members[memberKey{cluster, addr}]
	return m != nil && m.id == MasterID && t.groups[m.name] != nil && len(t.groups[m.name].doubted) > 0
}

// resolveDoubts takes a master's registration. RocketMQ's brokers do not mark the registration of a single topic as partial.
func (t *Table) resolveDoubts(g *group, r Registration) {
	whole := !r.Partial && len(r.Topics) != 1
	for topic, sinceFirstPart := range g.doubted {
		sinceFirstPart = sinceFirstPart || whole || r.Part == 1
		switch _, listed := r.Topics[topic]; {
		case listed:
			delete(g.doubted, topic)
		case sinceFirstPart && (whole || r.Part > 0 && r.Part == r.Parts):
			delete(g.doubted, topic)
			t.dropQueues(topic, g.name)
		default:
			g.doubted[topic] = sinceFirstPart
		}
	}
}
