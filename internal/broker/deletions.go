package broker

import (
	"context"
	"errors"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/core/replicagroup"
	"github.com/quorate/quorate/internal/broker/heal/metasync"
	"github.com/quorate/quorate/internal/broker/messaging/pop"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/broker/topic/deletion"
	"github.com/quorate/quorate/internal/protocol"
)

// deletions connects the deletion records of the CommitLog with the metadata that they change.
type deletions struct{ *Broker }

func (b *Broker) openDeletions(host netip.AddrPort) (err error) {
	lowered, err := b.store.LoweredDeletions()
	if err == nil {
		err = b.topics.LowerMarks(lowered, b.store.Appended().Load())
	}
	if err == nil {
		err = b.dropDeletedQueues()
	}
	if err != nil {
		return err
	}
	b.deleting, err = deletion.Open(deletion.Deps{
		Store: b.store, Writer: b.pipeline, Metadata: deletions{b}, Tombstones: b.topics.Tombstones(), Host: host,
		Replica: b.role.Replica, Logger: b.component("deletion"),
	})
	if err != nil {
		return err
	}
	b.pipeline.SetTopics(b.topics)
	b.topics.SetRecreations(b.deleting)
	return nil
}

// dropDeletedQueues removes what a ConsumeQueue rebuild has restored of deleted topics. The store skips their records, but
// does not see the deletions that a crash left in the journal of topics.json.
func (b *Broker) dropDeletedQueues() error {
	if b.topics.LastDeletion() <= b.store.Begin() {
		return nil
	}
	queues := b.store.Topics()
	for name, end := range b.topics.Snapshot().Deleted {
		if end <= b.store.Begin() || end > b.store.Dispatched().Load() {
			continue
		}
		for _, id := range queues[name] {
			later, err := b.store.QueueFrom(name, id, end)
			if err != nil {
				return err
			}
			if low, high := b.store.QueueBounds(name, id); low < high && later == high {
				if err := b.store.DeleteTopicBefore(name, end); err != nil {
					return err
				}
				break
			}
		}
	}
	return nil
}

// resumeDeletions prepares a configured master before it serves.
func (b *Broker) resumeDeletions() error {
	if b.role.Replica() {
		return nil
	}
	err := deletions{b}.prepare()
	if !errors.Is(err, logread.ErrAwaitsRepair) {
		return err
	}
	b.logger.Error("a pending deletion cannot be read; the broker accepts no writes until the record is repaired", "error", err)
	b.deleting.CloseAll()
	return nil
}

// deletionState comes first, so that the other states see the queues that a truncation restores.
func (b *Broker) deletionState() derived {
	d := derived{name: "deletions", files: []backedUpFile{{name: "deletions.json", encode: b.deleting.Encoded}}, runtime: deletions{b}.runtime}
	if l := b.deleting; l != nil {
		d.lead, d.act, d.truncate, d.release, d.promote = l.Lead, l.Lead, l.Truncate, deletions{b}.releases, deletions{b}.prepare
		d.close = l.Close
	}
	return d
}

// prepare precedes a master's first append.
func (b deletions) prepare() error {
	if err := b.groups.LowerMarks(b.store.Appended().Load()); err != nil {
		return err
	}
	if err := b.deleting.Prepare(); err != nil {
		return err
	}
	if b.popping.HasRecords() { // removing POP state takes a term as master
		return nil
	}
	if err := b.deleting.CatchUp(context.Background()); err != nil {
		b.logger.Warn("cannot complete a deletion; retrying in the background", "error", err)
	}
	return nil
}

// releases keeps a record until it is applied, unless the disk is full.
func (b deletions) releases(_ context.Context, end int64, _ bool) (lost int64, err error) {
	if b.store.DiskFull() == nil {
		var holds bool
		if holds, err = b.deleting.Holds(end); holds {
			err = errors.New("it holds a deletion of a topic or group that is not applied yet")
		}
	}
	return 0, err
}

func (b *Broker) topicCopy() *topic.Copy {
	return &topic.Copy{Table: b.topics, Queues: b.store, Progress: b.offsets, Meter: popCleanup{b}}
}

func (b *Broker) groupCopy() *group.Copy {
	return &group.Copy{Table: b.groups, Progress: b.offsets, Meter: popCleanup{b}}
}

// localDeletions reports whether a deletion changes this broker alone. That is how an operator cleans up a configured replica,
// to which a RocketMQ master never passes a deletion.
func (b *Broker) localDeletions() bool { return b.authority == nil && b.role.Replica() }

// MasterDeletes reports whether a Quorate master has led this log. Only such a master gives it an identity.
func (b deletions) MasterDeletes() bool { return b.logGuard.State().ID != "" }

func (b *Broker) topicDeletions() topic.DeletionLog {
	if b.localDeletions() {
		return nil
	}
	return deletions{b}
}

func (b *Broker) groupDeletions() group.DeletionLog {
	if b.localDeletions() {
		return nil
	}
	return deletions{b}
}

// DeleteTopic implements topic.DeletionLog.
func (b deletions) DeleteTopic(ctx context.Context, name string) error {
	if err := b.keepSharedRetries(ctx, name); err != nil {
		return err
	}
	if err := b.light.FlushCommits(); err != nil && b.store.DiskFull() == nil {
		return err
	}
	b.shareReaders(ctx, name)
	groups := b.offsets.Groups(name)
	retries := func() (topics []string) {
		for _, group := range groups {
			topics = append(topics, b.popping.OwnRetryTopics(group, name)...)
		}
		return topics
	}
	if err := b.deleting.Delete(ctx, deletion.Record{Topics: append(retries(), name)}); err != nil {
		return err
	}
	late := retries() // an invisible time may have ended meanwhile
	if len(late) == 0 {
		return nil
	}
	if err := b.deleting.Delete(ctx, deletion.Record{Topics: late}); err != nil {
		b.logger.Warn("cannot delete the retry topics of a deleted topic; delete them by name", "topics", late, "error", err)
	}
	return nil
}

// DeleteGroup implements group.DeletionLog.
func (b deletions) DeleteGroup(ctx context.Context, name string, offsets bool) error {
	if err := topic.CheckExisting(name); err != nil {
		if b.groups.Lookup([]byte(name)) == nil {
			return nil
		}
		if offsets && b.groups.Snapshot().Groups[name] == nil { // it is implied by the prefix of LMQs, and a record cannot name it
			return protocol.Errorf(protocol.InvalidParameter, "deletion refused: the offsets of consumer group %q cannot be deleted by that name; "+
				"reset them, or delete their LMQs", name)
		}
		return b.groups.Delete(name, false) // from a file edited by hand; replicas never copy such a name
	}
	if err := b.light.FlushCommits(); err != nil && b.store.DiskFull() == nil {
		return err
	}
	r := deletion.Record{Group: name, Offsets: offsets}
	if offsets {
		for _, consumed := range b.offsets.Topics(name) {
			r.Topics = append(r.Topics, b.popping.OwnRetryTopics(name, consumed)...)
		}
		// A later group of this name would receive the retries.
		retry, another := topic.RetryPrefix+name, func(reader string) bool { return reader != name }
		if b.topics.Get(retry) != nil && !slices.ContainsFunc(b.offsets.Groups(retry), another) {
			switch sharer, err := b.popSharer(ctx, name); {
			case err != nil:
				return err
			case sharer == "":
				r.Topics = append(r.Topics, retry)
			}
		}
	}
	return b.deleting.Delete(ctx, r)
}

// AwaitTopic precedes each update of a topic.
func (b deletions) AwaitTopic(ctx context.Context, name string) error {
	if tables(b).atReplica() {
		return replicagroup.ErrNotMaster
	}
	return b.deleting.AwaitTopic(ctx, name)
}

// AwaitGroup precedes each update of a consumer group.
func (b deletions) AwaitGroup(ctx context.Context, name string) error {
	if tables(b).atReplica() {
		return replicagroup.ErrNotMaster
	}
	return b.deleting.AwaitGroup(ctx, name)
}

func (b deletions) Applied() (int64, error) { return b.deleting.Applied() }

// Apply implements deletion.Metadata.
func (b deletions) Apply(ctx context.Context, r deletion.Record, end, millis int64) error {
	if err := b.applyPurges(r, end, millis); err != nil {
		return err
	}
	if err := b.topics.Recreate(r.Created, end); err != nil {
		return err
	}
	if r.OffsetsOf != nil { // before the retry topics, which a message in flight would create again
		if err := b.applyOffsetDeletion(ctx, *r.OffsetsOf, end); err != nil {
			return err
		}
	}
	if len(r.Topics) > 0 {
		if err := b.popping.AwaitState(ctx); err != nil {
			return err
		}
	}
	for _, name := range r.Topics {
		applied, err := b.topicCopy().Apply(name, end)
		if err != nil {
			return err
		}
		if applied {
			b.popping.ForgetTopic(name)
			b.offsets.RemoveTopic(name) // POP may have published one since
		}
	}
	if r.Group == "" {
		return nil
	}
	if r.Offsets {
		b.light.Reconsider(r.Group)
	}
	groups := b.groupCopy()
	groups.Progress = pop.OffsetRemover{Table: b.offsets, Engine: b.popping, End: end}
	return groups.Apply(r.Group, r.Offsets, end, func() error {
		if !r.Offsets { // like consumer offsets, unacknowledged messages stay
			return nil
		}
		return b.popping.ForgetGroup(ctx, r.Group, end)
	})
}

// Unmark implements deletion.Metadata.
func (b deletions) Unmark(after int64) error {
	return errors.Join(b.topics.Unmark(after), b.groups.Unmark(after))
}

// Rewind implements metasync.Deletions.
func (b deletions) Rewind(applied int64) error { return b.deleting.Rewind(applied) }

// Pass implements metasync.Deletions. A master that ignores the records has the last word on all of them.
func (b deletions) Pass(applied int64) error {
	if b.topics.Behind() {
		return nil
	}
	if applied < 0 {
		applied = math.MaxInt64
	}
	return b.deleting.Pass(applied)
}

// Marks implements metasync.Deletions.
func (b deletions) Marks() metasync.Marks {
	m := metasync.Marks{Topics: b.topics.Snapshot().Deleted, Groups: map[string]group.Deletion{}}
	for name, d := range b.groups.Snapshot().Deleted {
		if d.Offsets || d.Cleaned != 0 {
			m.Groups[name] = d
		}
	}
	return m
}

// overdueNamesMax bounds the list in the runtime information.
const overdueNamesMax = 10

// runtime names the deletions that are stuck at a master.
func (b deletions) runtime(table map[string]string) {
	if overdue := b.deleting.Overdue(); len(overdue) > 0 && !b.role.Replica() {
		table["pendingDeletions"] = strings.Join(overdue[:min(len(overdue), overdueNamesMax)], ", ")
	}
}
