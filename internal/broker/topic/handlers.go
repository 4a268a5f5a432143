package topic

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/base/watermark"
	"github.com/quorate/quorate/internal/broker/core/changelog"
	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/core/meter"
	"github.com/quorate/quorate/internal/broker/core/paging"
	"github.com/quorate/quorate/internal/broker/core/share"
	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/protocol/static"
	"github.com/quorate/quorate/internal/protocol/topicsize"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/audit"
	"github.com/quorate/quorate/internal/store/topicbytes"
)

// Queues knows what the store holds of a topic (visible.Store).
type Queues interface {
	ReadQueueBounds(topic string, queueID int32) (minOffset, maxOffset int64, err error)
	KnownQueueBounds(topic string, queueID int32) (minOffset, maxOffset int64, current bool)
	StoreTime(topic string, queueID int32, offset int64) (int64, error)
	DeleteTopic(topic string) error
	CleanUnusedTopics(keep map[string]bool) (int, error)
	Appended() *watermark.Watermark
}

// Progress forgets the consumer offsets of a topic (offset.Table).
type Progress interface {
	RemoveTopic(topic string)
	// Persist makes the removal durable.
	Persist() error
}

// Announcer waits, no longer than is good for an operator, until the NameServers know a change of the table
// (register.Registrar).
type Announcer interface {
	Await(ctx context.Context, change int64)
}

// Replicas waits until whoever could be the next master has a change of the table, and fails where one does not get it: the
// change is made here all the same.
type Replicas interface {
	Tell(ctx context.Context) error
}

// Handlers serve the requests about topics.
type Handlers struct {
	Table      *Table
	Queues     Queues
	Bytes      *topicbytes.Counter
	Progress   Progress
	Announcer  Announcer
	Replicas   Replicas
	Meter      *meter.Table
	BrokerName string
	// Dependents is optional.
	Dependents Dependents
	// Log carries out deletions; nil: they change this broker alone, at once.
	Log DeletionLog
	// Backlogs is optional.
	Backlogs Backlogs
	// Retentions is optional.
	Retentions Retentions
	Master     Master
}

// Master is what a replica knows about its master.
type Master interface {
	// MasterDeletes reports whether its deletions reach the replica through the CommitLog. A deletion at the replica then takes only the
	// topic's configuration, which the master restores if it keeps the topic.
	MasterDeletes() bool
}

// Retentions learns of an operator's updates, whose attributes are signed changes. Its error fails a request that has taken effect.
type Retentions interface {
	TopicsUpdated(ctx context.Context, requested []Config) error
}

// replicate ends an update.
func (h *Handlers) replicate(ctx context.Context, requested []Config) error {
	h.Announcer.Await(ctx, h.Table.changes.Load())
	if err := h.Replicas.Tell(ctx); err != nil || h.Retentions == nil {
		return err
	}
	return h.Retentions.TopicsUpdated(ctx, requested)
}

// Dependents is state that is deleted with its topic.
type Dependents interface {
	// DeleteTopic calls remove for the topic and for each topic that belongs to it.
	DeleteTopic(name string, remove func(name string) error) error
}

// Delete removes a topic with its messages, consumer offsets and dependents.
func (h *Handlers) Delete(name string) error {
	if h.Dependents == nil {
		return h.delete(name)
	}
	return h.Dependents.DeleteTopic(name, h.delete)
}

// Routes of the requests about topics.
func (h *Handlers) Routes() []remoting.Route {
	return []remoting.Route{
		remoting.Handle(remoting.Admin, h.update),
		remoting.Handle(remoting.Admin, h.updateList),
		remoting.Handle(remoting.Admin, h.remove),
		remoting.Handle(remoting.Admin, h.all),
		remoting.Handle(remoting.Query, h.one),
		remoting.Handle(remoting.Admin, h.stats),
		remoting.Handle(remoting.Admin, h.sizes),
		remoting.Handle(remoting.Admin, h.system),
		remoting.Handle(remoting.Admin, h.cleanUnused),
	}
}

func (h *Handlers) update(ctx context.Context, call remoting.Call[protocol.CreateTopicRequest]) (_ *remoting.Reply, failed error) {
	r := call.Header
	defer func() { h.Meter.TopicChanged(h.Table.System(r.Topic), time.Since(call.Received), failed) }()
	c := Config{
		Name: r.Topic, ReadQueues: r.ReadQueueNums, WriteQueues: r.WriteQueueNums, Perm: r.Perm, FilterType: r.TopicFilterType, Order: r.Order,
	}
	if r.TopicSysFlag != nil {
		c.SysFlag = *r.TopicSysFlag
	}
	changes, err := parseAttributes(r.Attributes)
	if err != nil {
		return nil, protocol.Errorf(protocol.InvalidParameter, "%v", err)
	}
	c.Attributes = changes
	if err := h.request(ctx, call.Caller(), call.Command, []Config{c}); err != nil {
		return nil, err
	}
	return &remoting.Reply{}, h.replicate(ctx, []Config{c})
}

// request carries out and logs the updates of a request.
func (h *Handlers) request(ctx context.Context, caller any, cmd *protocol.Command, cs []Config) error {
	before := map[string]*Config{}
	for i := range cs {
		before[cs[i].Name] = h.Table.Get(cs[i].Name)
	}
	if err := h.wish(ctx, cs, hidesUnread(cmd), h.Table.admit); err != nil {
		return err
	}
	for name, old := range before {
		audit.Changed(caller, "Topic:"+name, old, h.Table.Get(name))
	}
	return nil
}

// wish is Table.wish, after the deletions that are in progress. Unless hideUnread is set, it keeps unread messages readable.
func (h *Handlers) wish(ctx context.Context, cs []Config, hideUnread bool, admit func(*edit) error) error {
	var shrinks []shrink
	for i := range cs {
		if h.Log != nil {
			if err := h.Log.AwaitTopic(ctx, cs[i].Name); err != nil {
				return err
			}
			if err := h.checkMaxAge(&cs[i]); err != nil {
				return err
			}
		}
		if old := h.Table.Get(cs[i].Name); old != nil && cs[i].ReadQueues < old.ReadQueues && h.Backlogs != nil && !hideUnread {
			shrinks = append(shrinks, shrink{before: old, after: &cs[i]})
		}
	}
	if err := h.checkShrinks(shrinks); err != nil {
		return err
	}
	if err := h.Table.wish(cs, admit); err != nil {
		return err
	}
	return h.undoLateShrinks(ctx, shrinks)
}

// wish creates or updates topics for an operator, all or none. Their attributes are signed changes.
func (t *Table) wish(cs []Config, admit func(*edit) error) error {
	return t.change(func(e *edit) error {
		for _, c := range cs {
			if err := t.check(&c); err != nil {
				return protocol.Errorf(protocol.InvalidParameter, "%v", err)
			}
			have := e.topics.Get(c.Name)
			var current map[string]string
			if have != nil {
				current = have.Attributes
			}
			if c.Mapping = nil; have != nil { // only request 513 changes it
				c.Mapping = have.Mapping
			}
			attributes, err := alterAttributes(have == nil, current, c.Attributes)
			if err != nil {
				return protocol.Errorf(protocol.InvalidParameter, "%v", err)
			}
			c.Attributes = attributes
			if err := c.checkStatic(); err != nil {
				return err
			}
			e.put(normal(c))
		}
		return admit(e)
	})
}

// check holds a topic that an operator asks for against the rules of names and numbers.
func (t *Table) check(c *Config) error {
	name := c.Name
	if strings.HasPrefix(name, RetryPrefix) { // a mirror copies the topics of enableRetryTopicV2
		name = strings.Replace(name, "+", "_", 1)
	}
	if err := CheckName(name); err != nil {
		return err
	}
	if t.live.Load().GuardSystem && t.System(c.Name) {
		return fmt.Errorf("the topic[%s] is conflict with system topic", c.Name)
	}
	if strings.HasPrefix(c.Name, lmqPrefix) && t.Get(c.Name) == nil {
		return fmt.Errorf("the prefix %s is reserved for LMQs, which need no topic; use another name", lmqPrefix)
	}
	if c.FilterType != "" && c.FilterType != SingleTag && c.FilterType != MultiTag {
		return fmt.Errorf("topicFilterType must be %s or %s, not %q", SingleTag, MultiTag, c.FilterType)
	}
	if c.ReadQueues < 0 || c.WriteQueues < 0 || c.ReadQueues > QueuesMax || c.WriteQueues > QueuesMax {
		return fmt.Errorf("queue numbers must be from 0 to %d", QueuesMax)
	}
	if !t.live.Load().MixedType && c.Attributes["+"+attrMessageType] == "MIXED" {
		return errors.New("MIXED message type is not supported")
	}
	if c.Perm < 0 || c.Perm > 7 {
		return fmt.Errorf("perm must be from 0 to 7, not %d", c.Perm)
	}
	return nil
}

type listBody struct {
	Topics []Config `json:"topicConfigList"`
}

// updateList is UPDATE_AND_CREATE_TOPIC_LIST: all or none. Attributes in the list are signed, as in a single request.
func (h *Handlers) updateList(ctx context.Context, call remoting.Call[protocol.CreateTopicListRequest]) (_ *remoting.Reply, failed error) {
	var b listBody
	defer func() {
		system := slices.ContainsFunc(b.Topics, func(c Config) bool { return h.Table.System(c.Name) })
		h.Meter.TopicChanged(system, time.Since(call.Received), failed)
	}()
	if err := call.JSON("topic list", protocol.InvalidParameter, &b); err != nil {
		return nil, err
	}
	for i := range b.Topics {
		b.Topics[i].Attributes = signed(b.Topics[i].Attributes)
	}
	if err := h.request(ctx, call.Caller(), call.Command, b.Topics); err != nil {
		return nil, err
	}
	return &remoting.Reply{}, h.replicate(ctx, b.Topics)
}

// signed gives attributes that a tool copied from a table the sign of an addition.
func signed(attributes map[string]string) map[string]string {
	out := make(map[string]string, len(attributes))
	for k, v := range attributes {
		if !strings.HasPrefix(k, "+") && !strings.HasPrefix(k, "-") {
			k = "+" + k
		}
		if len(k) > 1 {
			out[k] = v
		}
	}
	return out
}

// remove is DELETE_TOPIC_IN_BROKER: the topic first, so that nobody writes to it any more, then what belongs to it.
func (h *Handlers) remove(ctx context.Context, call remoting.Call[protocol.DeleteTopicRequest]) (*remoting.Reply, error) {
	name := strings.TrimSpace(call.Header.Topic)
	if name == "" {
		return nil, protocol.Errorf(protocol.InvalidParameter, "the specified topic is blank")
	}
	if h.Table.live.Load().GuardSystem && h.Table.System(name) {
		return nil, protocol.Errorf(protocol.InvalidParameter, "the topic[%s] is conflict with system topic", name)
	}
	if err := CheckName(name); err != nil && h.Table.Readable(name) == nil {
		return nil, protocol.Errorf(protocol.InvalidParameter, "%v", err)
	}
	var err error
	before := h.Table.Get(name)
	switch {
	case h.Log != nil:
		err = h.Log.DeleteTopic(ctx, name)
	case h.Master.MasterDeletes():
		err = h.Table.change(func(e *edit) error {
			e.topics.Delete(name)
			return nil
		})
	default:
		err = h.Delete(name)
	}
	if err != nil {
		return nil, err
	}
	audit.Changed(call.Caller(), "Topic:"+name, before, nil)
	h.Announcer.Await(ctx, h.Table.changes.Load())
	return &remoting.Reply{}, h.Replicas.Tell(ctx)
}

type tableBody struct {
	DataVersion    protocol.DataVersion       `json:"dataVersion"`
	MappingVersion protocol.DataVersion       `json:"mappingDataVersion"`
	Topics         map[string]*Config         `json:"topicConfigTable"`
	MappingDetails map[string]*static.Mapping `json:"topicQueueMappingDetailMap"`
	MappingInfos   map[string]string          `json:"topicQueueMappingInfoMap"`
	Deleted        map[string]int64           `json:"deletedTopics,omitempty"` // ours: see Table.Delete
	Purged         map[string]hiding.Purge    `json:"purgedTopics,omitempty"`  // ours, for replicas
	Span           *changelog.Span            `json:"quorateSpan"`
}

// all is GET_ALL_TOPIC_CONFIG, in pages by name when the caller asks for them.
func (h *Handlers) all(_ context.Context, call remoting.Call[protocol.GetAllTopicConfigRequest]) (*remoting.Reply, error) {
	own, limited := share.Of(call.Caller())
	if cursor := call.Command.Ext.Get(changelog.ExtCursor); cursor != "" && !limited {
		return h.page(cursor)
	}
	v := h.Table.view()
	if limited {
		part := &Snapshot{Version: v.Snapshot.Version, Topics: share.Pick(v.Snapshot.Topics, own.Topic)}
		v = paging.NewView(part, part.Topics)
	}
	s := v.Snapshot
	topics := s.Topics
	if r, live := call.Header, h.Table.live.Load(); r.TopicSeq != nil && live.SplitMetadata {
		var err error
		topics, err = paging.Page(topics, s.Version, live.SplitSize, paging.Ask{
			From: *r.TopicSeq, Max: r.MaxTopicNum, Version: r.DataVersion, Size: s.size, Names: v.Names(),
		})
		if err != nil {
			return nil, err
		}
	}
	total := int32(len(s.Topics))
	body := tableBody{DataVersion: s.Version, Topics: topics, MappingDetails: mappingsOf(topics), MappingInfos: map[string]string{}, Deleted: s.Deleted}
	if len(body.MappingDetails) > 0 {
		body.MappingVersion = s.Version
	}
	return paging.Reply(body, &protocol.GetAllTopicConfigResponse{TotalTopicNum: &total})
}

// page responds to a replica.
func (h *Handlers) page(cursor string) (_ *remoting.Reply, err error) {
	var applied int64
	if h.Log != nil {
		if applied, err = h.Log.Applied(); err != nil { // before the table is read
			return nil, err
		}
	}
	s, span := h.Table.page(cursor)
	reply, err := span.Reply(tableBody{DataVersion: s.Version, Topics: s.Topics, Deleted: s.Deleted, Purged: s.Purged, Span: span})
	if err == nil && h.Log != nil {
		reply.Ext = reply.Ext.Add(changelog.ExtApplied, strconv.FormatInt(applied, 10))
	}
	return reply, err
}

func (h *Handlers) one(_ context.Context, call remoting.Call[protocol.GetTopicConfigRequest]) (*remoting.Reply, error) {
	c := h.Table.Get(call.Header.Topic)
	if c == nil {
		return nil, protocol.Errorf(protocol.TopicNotExist, "no topic in this broker. topic: %s", call.Header.Topic)
	}
	if logical := call.Header.Logical; logical == nil || !*logical {
		c = c.withoutMapping()
	}
	return paging.Reply(c, nil)
}

func (h *Handlers) stats(_ context.Context, call remoting.Call[protocol.GetTopicStatsInfoRequest]) (*remoting.Reply, error) {
	name := call.Header.Topic
	c := h.Table.Readable(name)
	if c == nil {
		return nil, protocol.Errorf(protocol.TopicNotExist, "topic[%s] not exist%s", name, names.LMQAdvice(name))
	}
	b := protocol.TopicStatsTable{OffsetTable: fastjson.Map[protocol.MessageQueue, protocol.TopicOffset]{}, TopicPutTps: h.Meter.PutRate(name)}
	for q := range max(c.ReadQueues, c.WriteQueues) {
		low, high, err := logread.QueueBounds(h.Queues, name, q)
		if err != nil {
			return nil, err
		}
		bounds := protocol.TopicOffset{MaxOffset: max(high, 0), MinOffset: max(low, 0)}
		if high > 0 && call.Command.Ext.Get(topicsize.OffsetsOnlyField) != "true" {
			stored, err := h.Queues.StoreTime(name, q, high-1)
			if err != nil {
				return nil, err
			}
			bounds.LastUpdateTimestamp = max(stored, 0)
		}
		b.OffsetTable[protocol.MessageQueue{Topic: name, BrokerName: h.BrokerName, QueueID: q}] = bounds
	}
	if call.Command.Ext.Get(topicsize.Field) == "true" {
		return h.statsWithSize(name, b)
	}
	return paging.Reply(b, nil)
}

func (h *Handlers) system(context.Context, remoting.Call[protocol.GetSystemTopicListFromBrokerRequest]) (*remoting.Reply, error) {
	names := h.Table.SystemNames()
	slices.Sort(names)
	return paging.Reply(protocol.TopicList{TopicList: names}, nil)
}

// cleanUnused is CLEAN_UNUSED_TOPIC: queues of topics that the table does not have go.
func (h *Handlers) cleanUnused(context.Context, remoting.Call[protocol.CleanUnusedTopicRequest]) (*remoting.Reply, error) {
	h.Table.turn <- struct{}{} // a topic created meanwhile would lose its queues
	defer func() { <-h.Table.turn }()
	keep := map[string]bool{}
	for name := range h.Table.Snapshot().Topics {
		keep[name] = true
	}
	for _, name := range h.Table.SystemNames() {
		keep[name] = true
	}
	if _, err := h.Queues.CleanUnusedTopics(keep); err != nil {
		return nil, err
	}
	return &remoting.Reply{}, nil
}
