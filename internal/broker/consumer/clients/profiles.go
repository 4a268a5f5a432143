package clients

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker/core/share"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/cluster/membership"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// pageBytesMax ends a page of QUORATE_LIST_MEMBERS. It counts the registry's memory, which exceeds the size in JSON.
const pageBytesMax = 4 << 20

// profile is the content of a heartbeat. The members that sent the same content share one, and only its count changes.
type profile struct {
	membership.Profile

	key     string // equal for equal profiles
	members int
}

// profileOf describes one consumer group of a heartbeat. An abbreviated heartbeat keeps the subscriptions of last, which may be nil.
func profileOf(c *protocol.ConsumerData, namespace string, abbreviated bool, last *profile) *profile {
	p := &profile{Profile: membership.Profile{
		ConsumeType: c.ConsumeType, MessageModel: c.MessageModel, FromWhere: c.ConsumeFromWhere, Namespace: namespace, Abbreviated: abbreviated,
	}}
	if !abbreviated {
		p.Subscriptions = membership.Subscriptions(c.SubscriptionDataSet, topic.Retry(c.GroupName))
	} else if last != nil {
		p.Subscriptions, p.Abbreviated = last.Subscriptions, last.Abbreviated
	}
	parts := append(make([]string, 0, 5+4*len(p.Subscriptions)), p.ConsumeType, p.MessageModel, p.FromWhere, namespace, strconv.FormatBool(p.Abbreviated))
	for _, s := range p.Subscriptions {
		parts = append(parts, s.Topic, s.Type, strconv.Itoa(len(s.Expression)), s.Expression) // only an expression can contain the separator
	}
	p.key = strings.Join(parts, "\n")
	return p
}

// bytes is the memory of a profile: its key, the same text in its fields, and a member's versions. Every member is charged for it.
func (p *profile) bytes() int64 { return int64(2*len(p.key) + 56*len(p.Subscriptions)) }

// adopt counts one more member with a profile, and returns the shared copy.
func (g *consumers) adopt(p *profile) *profile {
	if shared := g.profiles[p.key]; shared != nil {
		p = shared
	}
	g.profiles[p.key] = p
	p.members++
	return p
}

func (g *consumers) release(p *profile) {
	if p.members--; p.members == 0 {
		delete(g.profiles, p.key)
	}
}

// conflicts reports whether a member has other subscriptions than p.
func (g *consumers) conflicts(p *profile) bool {
	for _, other := range g.profiles {
		if other != p && !other.Abbreviated && !slices.Equal(other.Subscriptions, p.Subscriptions) {
			return true
		}
	}
	return false
}

// processOf returns membership.Connection.Process. A Go client sends the same heartbeat through every proxy, and the versions of
// its subscriptions are times in nanoseconds.
func processOf(m *Member, c *protocol.ConsumerData) (version int64) {
	if m.proxied && m.Language == protocol.Go {
		for i := range c.SubscriptionDataSet {
			version = max(version, c.SubscriptionDataSet[i].SubVersion)
		}
	}
	return version
}

// Note records what a request reveals about a member of a consumer group. It ignores other connections.
func (r *Registry) Note(connID uint64, group string, u membership.Usage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.consumers[group]; g != nil && g.members[connID] != nil {
		g.members[connID].usage = g.members[connID].usage.With(u)
	}
}

// AnySubscribes reports whether a member of a consumer group subscribes to a topic. Subscription knows only the last heartbeat.
func (r *Registry) AnySubscribes(group, name string) bool {
	if r.Subscription([]byte(group), []byte(name)) != nil {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.consumers[group]; g != nil {
		for _, p := range g.profiles {
			if p.Subscribes(name) || name == topic.Retry(group) && p.ConsumeType == protocol.ConsumePassively && p.MessageModel == protocol.Clustering {
				return true
			}
		}
	}
	return false
}

// describe returns a consumer group without its queues, and the memory that it takes, which is 0 if it is offline.
func (r *Registry) describe(name string) (d membership.Group, bytes int64) {
	d.Name = name
	if c := r.groups.Lookup([]byte(name)); c != nil {
		d.RetryMax = c.RetryMaxTimes
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.consumers[name]
	if g == nil {
		return d, 0
	}
	index := make(map[*profile]int, len(g.profiles))
	for _, m := range g.members {
		i, listed := index[m.profile]
		if !listed {
			i, index[m.profile] = len(d.Profiles), len(d.Profiles)
			d.Profiles = append(d.Profiles, m.profile.Profile)
			d.Profiles[i].Connections = make([]membership.Connection, 0, m.profile.members)
		}
		d.Profiles[i].Connections = append(d.Profiles[i].Connections, membership.Connection{
			ID: m.ClientID, Addr: m.Conn.RemoteAddr().String(), Language: m.Language, Version: m.Version, GRPC: m.grpc,
			Joined: m.joined, Heard: m.LastUpdate, Process: m.process, Usage: m.usage,
		})
		bytes += m.bytes
	}
	return d, bytes + g.bytes
}

// withQueues adds this broker's readable queues of the subscribed topics.
func (r *Registry) withQueues(d membership.Group) *membership.Group {
	d.Queues = map[string]int{}
	for _, p := range d.Profiles {
		for _, s := range p.Subscriptions {
			if c := r.topics.Get(s.Topic); c != nil && c.Mapping == nil && c.Perm&topic.PermRead != 0 {
				d.Queues[s.Topic] = int(c.ReadQueues)
			}
		}
	}
	return &d
}

// listMembers is QUORATE_LIST_MEMBERS.
func (r *Registry) listMembers(_ context.Context, call remoting.Call[protocol.ListMembersRequest]) (*remoting.Reply, error) {
	var page membership.Page
	own, _ := share.Of(call.Caller())
	size := int64(0)
	for _, name := range r.ConsumerGroups() {
		if name <= call.Header.After || !own.Group(name) {
			continue
		}
		if page.More = size >= pageBytesMax; page.More {
			break
		}
		if d, bytes := r.describe(name); bytes > 0 {
			page.Groups, size = append(page.Groups, *r.withQueues(d)), size+bytes
		}
	}
	return jsonReply(page)
}

// review finds the problems of the groups that have changed or sent a heartbeat since the last review, and logs those that are new.
func (r *Registry) review() {
	r.mu.Lock()
	due := r.unreviewed
	r.unreviewed = map[string]bool{}
	r.mu.Unlock()
	for name := range due {
		d, _ := r.describe(name)
		problems := d.Problems(nil)
		r.mu.Lock()
		var before []membership.Kind
		if g := r.consumers[name]; g != nil {
			before, g.problems = g.problems, membership.Kinds(problems)
		}
		r.mu.Unlock()
		for _, p := range problems {
			if !slices.Contains(before, p.Kind) {
				r.logger.Warn("consumer group has a problem", "group", name, "kind", p.Kind, "cause", p.Cause, "consequence", p.Consequence, "remedy", p.Remedy)
			}
		}
	}
}

// Problems returns the kinds of a consumer group's problems as of the last review, which runs every 10 s.
func (r *Registry) Problems(group string) []membership.Kind {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.consumers[group]; g != nil {
		return g.problems
	}
	return nil
}

// namespaceOf returns the namespace of a heartbeat, if it may stand in lists.
func namespaceOf(cmd *protocol.Command) string {
	if namespace := cmd.Ext.Get(protocol.FieldNamespace); plainText(namespace, loggedBytesMax) {
		return namespace
	}
	return ""
}
