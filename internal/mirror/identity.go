package mirror

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/mirror/mirrored"
	"github.com/quorate/quorate/protocol"
)

// RocketMQ's stores have no identity, and addresses may change. These checks therefore refuse a source only on two signs together.

func (s *source) addrs() []string { return slices.Sorted(maps.Values(s.data.Load().BrokerAddrs)) }

// moved reports whether the source has none of its earlier addresses.
func (s *source) moved(before protocol.MirrorSource) bool {
	return len(before.Addrs) > 0 && !slices.ContainsFunc(s.addrs(), func(addr string) bool { return slices.Contains(before.Addrs, addr) })
}

// recognize refuses a source that has moved or has an older topic table, if it also lacks every topic whose messages were copied.
// Where it has one, the comparison of the queues decides.
func (c *copier) recognize(ctx context.Context, before protocol.MirrorSource, catalog catalog) error {
	if len(c.from.routes) > 0 || !c.from.moved(before) && catalog.version >= before.TopicVersion {
		return nil
	}
	table, err := c.to.admin.TopicTable(ctx, c.to.master())
	if err != nil {
		return err
	}
	lacking := ""
	for _, name := range slices.Sorted(maps.Keys(table.TopicConfigTable)) {
		if !mirrored.Ordinary(name) {
			continue
		}
		t := table.TopicConfigTable[name]
		ends, err := c.to.ends(ctx, name, max(t.ReadQueueNums, t.WriteQueueNums))
		if err != nil {
			return err
		}
		if slices.ContainsFunc(ends, func(e protocol.MirrorEnd) bool { return e.End > 0 }) {
			if _, found := catalog.topics[name]; found {
				return nil
			}
			lacking = name
		}
	}
	if lacking == "" {
		return nil
	}
	return refusef("the source is another cluster than %s, or has lost its stores: it has none of the copied topics, such as %s; "+
		"check --from, promote the target, or delete those topics at the target", strings.Join(before.Addrs, ";"), lacking)
}

// recognizeClosed refuses a source that has moved, if it also shows no sign of the cut-over that the target has recorded.
func (m *move) recognizeClosed(ctx context.Context) error {
	if m.status.Cutover == nil || !m.from.moved(m.status.Source) {
		return nil
	}
	config, err := m.from.config(ctx)
	if err != nil || config["brokerPermission"] == readOnly {
		return err
	}
	return refusef("the cut-over began with the source %s, not %s; check --from. If that source has new addresses, set brokerPermission=%s there",
		strings.Join(m.status.Source.Addrs, ";"), m.from.master(), readOnly)
}
