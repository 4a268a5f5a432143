// Package share restricts a list to the names that its caller may see. The access gate decides who gets a share.
package share

// Share is the part of a broker's topics, consumer groups and users that a caller may see.
type Share interface {
	// Topic and Group report whether the caller may read the resource's settings and statistics.
	Topic(name string) bool
	Group(name string) bool
	// UsesTopic is also true for a topic that the caller may only send to or consume.
	UsesTopic(name string) bool
	// User reports whether the caller is that user.
	User(name string) bool
}

type everything struct{}

func (everything) Topic(string) bool     { return true }
func (everything) Group(string) bool     { return true }
func (everything) UsesTopic(string) bool { return true }
func (everything) User(string) bool      { return true }

// Limited is the remoting.Call.Caller of a list request that the gate has admitted only to a Share.
type Limited struct{ Share }

// Of takes a remoting.Call.Caller. limited is false if the caller may see everything.
func Of(caller any) (_ Share, limited bool) {
	if s, ok := caller.(Limited); ok {
		return s.Share, true
	}
	return everything{}, false
}

// Pick returns the entries whose names are visible.
func Pick[V any](all map[string]V, visible func(name string) bool) map[string]V {
	picked := map[string]V{}
	for name, v := range all {
		if visible(name) {
			picked[name] = v
		}
	}
	return picked
}
