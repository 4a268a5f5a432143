package clients

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/cluster/membership"
	"github.com/quorate/quorate/internal/protocol"
)

// Match says what the registry knows about the sender of a pull.
type Match int

const (
	// NoMember means that no member of the consumer group subscribes to the topic.
	NoMember Match = iota
	// Own means that a heartbeat has announced the subscription with which the sender pulls.
	Own
	// OthersAgree means that no such heartbeat has arrived, and that the members that subscribe to the topic have one filter.
	OthersAgree
	// OthersDiffer is OthersAgree for several filters.
	OthersDiffer
)

// announced is the subscriptions of one member. It is immutable.
type announced struct {
	profile *profile
	// versions are those of the subscriptions, sorted. A client sets a version to the time of the subscription's last change, and
	// Java repeats it in each pull.
	versions []int64
}

func versionsOf(list []protocol.SubscriptionData) []int64 {
	versions := make([]int64, len(list))
	for i := range list {
		versions[i] = list[i].SubVersion
	}
	slices.Sort(versions)
	return versions
}

// covers reports whether the member has not changed a subscription between its heartbeat and a pull with this version.
func (a announced) covers(version int64) bool {
	return len(a.versions) > 0 && version <= a.versions[len(a.versions)-1]
}

func (a announced) has(version int64) bool {
	_, found := slices.BinarySearch(a.versions, version)
	return found
}

// setAnnounced is called under mu. A zero value removes the member.
func (r *Registry) setAnnounced(g *consumers, connID uint64, a announced) {
	r.subscribedMu.Lock()
	defer r.subscribedMu.Unlock()
	if a.profile == nil {
		delete(g.subs.members, connID)
	} else {
		g.subs.members[connID] = a
	}
}

// MemberSubscription returns the subscription of the member that pulls, or nil unless the match is Own. It finds the member by its
// connection, or by the pull's subscription version if a broker has forwarded the pull. It allocates only for a member whose filter
// is not the group's.
func (r *Registry) MemberSubscription(group, name []byte, connID uint64, version int64) (*Subscription, Match) {
	r.subscribedMu.RLock()
	defer r.subscribedMu.RUnlock()
	subs := r.subscribed[string(group)]
	if subs == nil {
		return nil, NoMember
	}
	shared := (*subs.Load())[string(name)]
	if a := subs.members[connID]; a.covers(version) {
		if own, ok := a.profile.subscription(name); ok {
			return subscriptionLike(own, shared), Own
		}
		if shared != nil && strings.HasPrefix(shared.Topic, topic.RetryPrefix) { // profiles omit the group's retry topic
			return shared, Own
		}
	}
	match, first := NoMember, membership.Subscription{}
	for _, a := range subs.members {
		switch own, ok := a.profile.subscription(name); {
		case !ok:
		case version != 0 && a.has(version):
			return subscriptionLike(own, shared), Own
		case match == NoMember:
			match, first = OthersAgree, own
		case own != first:
			match = OthersDiffer
		}
	}
	return nil, match
}

// Pushes reports whether the last heartbeat of a connection has announced a push consumer of the group.
func (r *Registry) Pushes(group []byte, connID uint64) bool {
	r.subscribedMu.RLock()
	defer r.subscribedMu.RUnlock()
	subs := r.subscribed[string(group)]
	return subs != nil && subs.members[connID].profile != nil && subs.members[connID].profile.ConsumeType == protocol.ConsumePassively
}

// subscription searches without converting the name, which would allocate.
func (p *profile) subscription(name []byte) (membership.Subscription, bool) {
	low, high := 0, len(p.Subscriptions)
	for low < high {
		if middle := (low + high) / 2; p.Subscriptions[middle].Topic < string(name) {
			low = middle + 1
		} else {
			high = middle
		}
	}
	if low == len(p.Subscriptions) || p.Subscriptions[low].Topic != string(name) {
		return membership.Subscription{}, false
	}
	return p.Subscriptions[low], true
}

// subscriptionLike returns a member's subscription in the form that pulls use. That is shared, the group's, if the filters are equal.
func subscriptionLike(own membership.Subscription, shared *Subscription) *Subscription {
	if shared != nil && shared.normal == own {
		return shared
	}
	s := &Subscription{Topic: own.Topic, SubString: own.Expression, ExpressionType: own.Type, normal: own}
	if own.Type == protocol.ExpressionTag && !s.AllTags() {
		s.Tags = own.Tags()
	}
	return s
}
