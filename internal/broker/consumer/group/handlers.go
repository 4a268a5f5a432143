package group

import (
	"cmp"
	"context"
	"maps"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/broker/core/changelog"
	"github.com/quorate/quorate/internal/broker/core/meter"
	"github.com/quorate/quorate/internal/broker/core/paging"
	"github.com/quorate/quorate/internal/broker/core/share"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/audit"
)

// Progress forgets the consumer offsets of a group (offset.Table).
type Progress interface {
	RemoveGroup(group string)
	RemoveSubscription(group, topic string)
	// Persist makes the removals durable.
	Persist() error
}

// Replicas waits until whoever could be the next master has a change of the table (topic.Replicas).
type Replicas interface {
	Tell(ctx context.Context) error
}

// Handlers serve the requests about subscription groups.
type Handlers struct {
	Table      *Table
	Progress   Progress
	Replicas   Replicas
	Meter      *meter.Table
	Dependents Dependents
	// Log carries out deletions; nil: they change this broker alone, at once.
	Log DeletionLog
}

// Dependents is state that is deleted with its group.
type Dependents interface {
	// DeleteGroup is called while the group's consumer offsets still exist. offsets says whether they are deleted too.
	DeleteGroup(ctx context.Context, name string, offsets bool) error
}

// Routes of the requests about subscription groups.
func (h *Handlers) Routes() []remoting.Route {
	return []remoting.Route{
		remoting.Handle(remoting.Admin, h.update),
		remoting.Handle(remoting.Admin, h.updateList),
		remoting.Handle(remoting.Admin, h.remove),
		remoting.Handle(remoting.Admin, h.all),
		remoting.Handle(remoting.Query, h.one),
		remoting.Handle(remoting.Admin, h.forbidden),
	}
}

func (h *Handlers) update(ctx context.Context, call remoting.Call[protocol.UpdateAndCreateSubscriptionGroupRequest]) (_ *remoting.Reply, failed error) {
	defer func() { h.Meter.GroupChanged(time.Since(call.Received), failed) }()
	c := Default("")
	if err := call.JSON("subscription group", protocol.InvalidParameter, &c); err != nil {
		return nil, err
	}
	return h.put(ctx, call.Caller(), []Config{c})
}

type listBody struct {
	Groups []fastjson.Raw `json:"groupConfigList"`
}

func (h *Handlers) updateList(
	ctx context.Context, call remoting.Call[protocol.UpdateAndCreateSubscriptionGroupListRequest],
) (_ *remoting.Reply, failed error) {
	defer func() { h.Meter.GroupChanged(time.Since(call.Received), failed) }()
	var b listBody
	if err := call.JSON("subscription groups", protocol.InvalidParameter, &b); err != nil {
		return nil, err
	}
	if len(b.Groups) > listGroupsMax {
		return nil, protocol.Errorf(protocol.InvalidParameter, "the request lists %d consumer groups, at most %d are allowed", len(b.Groups), listGroupsMax)
	}
	cs := make([]Config, len(b.Groups))
	for i, text := range b.Groups {
		var err error
		if cs[i], err = read(text); err != nil {
			return nil, protocol.Errorf(protocol.InvalidParameter, "subscription groups: %v", err)
		}
	}
	return h.put(ctx, call.Caller(), cs)
}

func (h *Handlers) put(ctx context.Context, caller any, cs []Config) (*remoting.Reply, error) {
	before := make([]*Config, len(cs))
	for i := range cs {
		before[i] = h.Table.get(cs[i].Name)
		if strings.HasPrefix(cs[i].Name, names.LMQPrefix) && h.Table.Snapshot().Groups[cs[i].Name] == nil {
			return nil, protocol.Errorf(protocol.InvalidParameter, "the prefix %%LMQ%% is reserved for the groups of LMQs, which need no entry; use another name")
		}
		if err := check(&cs[i]); err != nil {
			return nil, protocol.Errorf(protocol.InvalidParameter, "%v", err)
		}
		if h.Log != nil {
			if err := h.Log.AwaitGroup(ctx, cs[i].Name); err != nil {
				return nil, err
			}
		}
	}
	if err := h.Table.PutAll(cs); err != nil {
		return nil, err
	}
	for i, old := range before {
		audit.Changed(caller, "Group:"+cs[i].Name, old, h.Table.get(cs[i].Name))
	}
	return &remoting.Reply{}, h.Replicas.Tell(ctx)
}

func (h *Handlers) remove(ctx context.Context, call remoting.Call[protocol.DeleteSubscriptionGroupRequest]) (*remoting.Reply, error) {
	name := call.Header.GroupName
	before := h.Table.get(name)
	defer func() { audit.Changed(call.Caller(), "Group:"+name, before, h.Table.get(name)) }()
	if h.Log != nil {
		if err := h.Log.DeleteGroup(ctx, name, call.Header.CleanOffset); err != nil {
			return nil, err
		}
		return &remoting.Reply{}, h.Replicas.Tell(ctx)
	}
	if err := h.Table.Delete(name, call.Header.CleanOffset); err != nil {
		return nil, err
	}
	if err := h.Dependents.DeleteGroup(ctx, name, call.Header.CleanOffset); err != nil {
		return nil, err
	}
	if call.Header.CleanOffset {
		h.Progress.RemoveGroup(name)
		if err := h.Progress.Persist(); err != nil {
			return nil, err
		}
	}
	h.Meter.ForgetGroup(name)
	return &remoting.Reply{}, h.Replicas.Tell(ctx)
}

// all is GET_ALL_SUBSCRIPTIONGROUP_CONFIG, in pages by name when the caller asks for them.
func (h *Handlers) all(_ context.Context, call remoting.Call[protocol.GetAllSubscriptionGroupRequest]) (*remoting.Reply, error) {
	own, limited := share.Of(call.Caller())
	if cursor := call.Command.Ext.Get(changelog.ExtCursor); cursor != "" && !limited {
		d := h.Table.page(cursor)
		return d.Span.Reply(d)
	}
	v := h.Table.view()
	if all := v.Snapshot; limited {
		part := &Snapshot{Version: all.Version, Groups: share.Pick(all.Groups, own.Group), Forbidden: share.Pick(all.Forbidden, own.Group)}
		v = paging.NewView(part, part.Groups)
	}
	s := v.Snapshot
	groups, forbidden := s.Groups, s.Forbidden
	if r, live := call.Header, h.Table.live.Load(); r.GroupSeq != nil && live.SplitMetadata {
		var err error
		groups, err = paging.Page(groups, s.Version, live.SplitSize, paging.Ask{
			From: *r.GroupSeq, Max: r.MaxGroupNum, Version: r.DataVersion, Size: s.size, Names: v.Names(),
		})
		if err != nil {
			return nil, err
		}
		forbidden = maps.Clone(forbidden)
		maps.DeleteFunc(forbidden, func(name string, _ map[string]int32) bool { return s.Groups[name] != nil && groups[name] == nil })
	}
	return paging.Reply(document{DataVersion: s.Version, Forbidden: forbidden, Groups: groups, Deleted: s.Deleted},
		&protocol.GetAllSubscriptionGroupResponse{TotalGroupNum: int32(len(s.Groups))})
}

func (h *Handlers) one(_ context.Context, call remoting.Call[protocol.GetSubscriptionGroupConfigRequest]) (*remoting.Reply, error) {
	if r := call.Header; r.NoCreate == nil || !*r.NoCreate {
		if err := h.Table.ensure([]string{r.Group}); err != nil {
			return nil, err
		}
	}
	c := h.Table.Lookup([]byte(call.Header.Group))
	if c == nil {
		return nil, protocol.Errorf(protocol.SubscriptionGroupNotExist, "subscription group not exist, %s", call.Header.Group)
	}
	return paging.Reply(c, nil)
}

// forbidden is UPDATE_AND_GET_GROUP_FORBIDDEN: without readable it only answers.
func (h *Handlers) forbidden(ctx context.Context, call remoting.Call[protocol.UpdateGroupForbiddenRequest]) (*remoting.Reply, error) {
	r := call.Header
	if r.Readable != nil {
		if err := cmp.Or(topic.CheckExisting(r.Group), topic.CheckExisting(r.Topic)); err != nil && !*r.Readable {
			return nil, protocol.Errorf(protocol.InvalidParameter, "consumer group or topic: %v", err)
		}
		key, was := "readable."+r.Topic, !h.Table.ReadForbidden([]byte(r.Group), []byte(r.Topic))
		if err := h.Table.SetReadForbidden(r.Group, r.Topic, !*r.Readable); err != nil {
			return nil, err
		}
		audit.Changed(call.Caller(), "Group:"+r.Group, map[string]bool{key: was}, map[string]bool{key: *r.Readable})
		if err := h.Replicas.Tell(ctx); err != nil {
			return nil, err
		}
	}
	readable := !h.Table.ReadForbidden([]byte(r.Group), []byte(r.Topic))
	return paging.Reply(protocol.GroupForbidden{Group: r.Group, Topic: r.Topic, Readable: &readable}, nil)
}
