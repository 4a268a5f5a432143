package helmhook

import (
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/inventory"
)

// checkShrinking refuses to take pods from a StatefulSet while one that would remain is down. sizes has the new sizes by component.
func checkShrinking(now objects, sizes map[string]int) error {
	for _, s := range now.sets {
		size := sizes[s.Metadata.component()]
		if size >= s.Spec.Replicas {
			continue
		}
		for i := range size {
			if state, reason := now.pod(s.podName(i)).state(); state != ready {
				return fmt.Errorf("nothing was changed: %s cannot shrink to %d pods while %s is down: %s", s.Metadata.Name, size, s.podName(i), reason)
			}
		}
	}
	return nil
}

// removedGroups returns the replica groups that the new release lacks. It goes by their Services, because a StatefulSet is absent
// while its volumes are being enlarged.
func removedGroups(now objects, sizes map[string]int) (names []string) {
	for _, s := range now.services {
		if sizes[s.Metadata.component()] == 0 && slices.ContainsFunc(s.Spec.Ports, func(p port) bool { return p.Name == "replication" }) {
			names = append(names, s.Metadata.component())
		}
	}
	return names
}

// checkRetired refuses the removal of a replica group that the cluster still counts on. groups and err are from inventory.Read.
func checkRetired(removed []string, groups inventory.Groups, err error) error {
	// NameServers that have just started may know no group at all.
	if err == nil && !slices.ContainsFunc(groups.Sorted(), func(g inventory.Group) bool { return g.State() != inventory.Down }) {
		err = errors.New("no broker is registered")
	}
	for _, name := range removed {
		if err != nil {
			return fmt.Errorf("nothing was changed: broker.groups lacks %s, and it is unknown whether that group is retired: %w", name, err)
		}
		if _, known := groups[name]; known {
			return fmt.Errorf("nothing was changed: broker.groups lacks %s, and its messages would become unreadable. Pass the release's values file, "+
				"or first run quorate node retire %[1]s. If the group is permanently lost, run quorate node forget %[1]s", name)
		}
	}
	return nil
}
