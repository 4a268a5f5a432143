package backupadmin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/client"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/objectstore/backupformat"
	"github.com/quorate/quorate/internal/objectstore/bucket"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/protocol/static"
	"github.com/quorate/quorate/internal/remoting"
)

const (
	// A batch is what Resend reads before it sends, to each of its queues in order. A failure repeats at most one.
	batchMessages = 1024
	batchBytes    = 16 << 20
	queuesAtOnce  = 16
	// pullRetryTime exceeds the 3 s after which clients repeat a failed pull. One that finds its queue empty starts at 0 by itself.
	pullRetryTime = 5 * time.Second
	// bodyFlags are the system flags that a resent message keeps: compressed, multiple tags, and the compression type.
	bodyFlags message.SysFlag = 0x703
)

// Resend sends the messages that a backup has of a topic to a replica group. They keep their queue, order, id, keys, tags and properties,
// and get new offsets.
type Resend struct {
	Group

	Topic, Target string
	// Sent is how many messages an interrupted run has sent. They are left out.
	Sent   int64
	DryRun bool
	// Confirm precedes the first change. The warnings say how the result will differ from the topic in the backup.
	Confirm func(report backupformat.Report, master string, warnings []string) error

	// Done counts the messages that are acknowledged, skipped or, in a dry run, read.
	Done int64
}

// resending implements backupformat.TopicReader.
type resending struct {
	*Resend

	ctx    context.Context //nolint:containedctx // that of Run
	master string
	queues int32 // of the target
	hours  int64 // the retention that an existing target gets, or 0
	// recreated means that the target was deleted and created again since the backup.
	recreated bool
	// owners has the replica group of each logical queue of a static target, and is otherwise empty.
	owners []string
	// logical has the logical id of each physical queue in the backup, if both topics are static.
	logical map[int32]int32

	batch       map[int32][]outgoing
	count, size int
}

// storedTopic is an entry of topics.json.
type storedTopic struct {
	protocol.TopicConfig

	Mapping *static.Mapping `json:"mappingDetail"`
}

type outgoing struct {
	request *protocol.SendMessageRequest
	body    []byte
}

// ErrFewer means that nothing was sent, because Resend.Sent cannot be from this backup.
var ErrFewer = errors.New("the backup has fewer messages of the topic")

// Run reads the backup that o selects. Its report lists what could not be read.
func (r *Resend) Run(ctx context.Context, objects bucket.Bucket, o backupformat.Options) (backupformat.Report, error) {
	s := &resending{Resend: r, ctx: ctx, batch: map[int32][]outgoing{}}
	report, err := backupformat.ReadTopic(ctx, objects, o, s)
	if err == nil {
		err = s.flush()
	}
	if err == nil && s.Done < s.Sent {
		err = fmt.Errorf("%w: it has %d, and --skip leaves out %d; check --topic, --manifest and --skip", ErrFewer, s.Done, s.Sent)
	}
	return report, err
}

func (s *resending) Begin(report backupformat.Report) (topic string, start hiding.Start, err error) {
	var table struct {
		Topics  map[string]storedTopic  `json:"topicConfigTable"`
		Deleted map[string]int64        `json:"deletedTopics"`
		Purged  map[string]hiding.Purge `json:"purgedTopics"`
	}
	if err := json.Unmarshal(report.Files["config/topics.json"], &table); err != nil {
		return "", start, fmt.Errorf("read the backup's topics: %w", err)
	}
	config, found := table.Topics[s.Topic]
	switch {
	case !found:
		return "", start, fmt.Errorf("%s has no topic %q; choose an earlier restore point from quorate backup ls with --at", report.Manifest, s.Topic)
	case names.Is(s.Topic, names.System) || names.Is(s.Target, names.System):
		return "", start, errors.New("a system topic cannot be restored on its own; restore the whole replica group")
	}
	if s.master, err = s.Master(s.ctx); err != nil {
		return "", start, err
	}
	if err := s.findOwners(config); err != nil {
		return "", start, err
	}
	_, addr, err := s.destination(0)
	if err != nil {
		return "", start, err
	}
	target, err := s.Admin.TopicConfig(s.ctx, addr, s.Target)
	exists, warnings := len(s.owners) > 0 || !admin.Is(err, protocol.TopicNotExist), []string(nil)
	if exists {
		if err == nil {
			warnings, err = s.compare(config, target, table.Deleted[s.Target])
		}
		if err != nil {
			return "", start, err
		}
	}
	if !exists && s.Sent > 0 {
		warnings = append(warnings, fmt.Sprintf("topic %s does not exist, so it will lack the %d messages that --skip leaves out", s.Target, s.Sent))
	}
	if config.Mapping != nil && len(s.owners) == 0 {
		warnings = append(warnings, "topic "+s.Topic+" was a static topic; its messages go to the physical queues that they had, without its mapping")
	}
	switch err = s.Confirm(report, s.master, warnings); {
	case err != nil || s.DryRun:
	case !exists:
		err = s.createTarget(config.TopicConfig)
	default:
		err = s.prepareTarget(target)
	}
	start = hiding.StartAt(table.Purged[s.Topic], hiding.MaxAge(config.Attributes), report.BackupTime)
	start.Offset = max(start.Offset, table.Deleted[s.Topic])
	return s.Topic, start, err
}

// compare returns the warnings about a target that exists.
func (s *resending) compare(former storedTopic, target protocol.TopicConfig, deletedAt int64) (warnings []string, err error) {
	if len(s.owners) > 0 && former.Mapping != nil {
		former.WriteQueueNums = former.Mapping.TotalQueues
	}
	if s.queues = cmp.Or(int32(len(s.owners)), min(target.ReadQueueNums, target.WriteQueueNums)); s.queues < 1 {
		return nil, fmt.Errorf("topic %s has no queue that is both written and read; correct it, or choose another name with --as", s.Target)
	}
	if s.queues < former.WriteQueueNums {
		warnings = append(warnings, fmt.Sprintf("topic %s has %d queues instead of %d, so the messages of the others join those; "+
			"to keep their queues, run quorate topic update first", s.Target, s.queues, former.WriteQueueNums))
	}
	if s.recreated, err = s.deletedSince(deletedAt); err != nil {
		return nil, err
	}
	if s.recreated = s.recreated && s.Sent == 0 && (len(s.owners) == 0 || slices.Contains(s.owners, s.Name)); s.recreated {
		warnings = append(warnings, "topic "+s.Target+" was created again, so its consumers are moved to its start, and may receive its new messages twice")
	}
	if s.hours, err = s.longerRetention(former.TopicConfig, target); err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(former.Attributes)) {
		switch have := target.Attributes[key]; {
		case key == admin.RetentionAttribute && s.hours > 0:
			warnings = append(warnings, fmt.Sprintf("topic %s gets the backup's longer retention of %s", s.Target, admin.FormatHours(s.hours)))
		case have != former.Attributes[key]:
			warnings = append(warnings, fmt.Sprintf("topic %s keeps %s=%s, where the backup has %s", s.Target, key, cmp.Or(have, "(none)"), former.Attributes[key]))
		}
	}
	if len(s.owners) > 0 {
		return append(warnings, "topic "+s.Target+" is static, so each message goes to the replica group that serves its logical queue; "+
			"the restored messages follow any that it has, and may repeat them"), nil
	}
	stats, err := s.Admin.BrokerTopicStats(s.ctx, s.master, s.Target)
	var stored int64
	for _, q := range stats.OffsetTable {
		stored += q.MaxOffset
	}
	if stored > 0 && s.Sent == 0 {
		warnings = append(warnings, fmt.Sprintf("topic %s already has messages on %s; the restored ones follow them, and may repeat them; --as chooses another topic",
			s.Target, s.Name))
	}
	return warnings, err
}

// longerRetention returns the former retention if the target has the default one, and that is shorter. A producer's send creates a deleted
// topic again without it. A static target keeps its retention, which other replica groups share.
func (s *resending) longerRetention(former, target protocol.TopicConfig) (int64, error) {
	hours := admin.RetentionHours(former.Attributes)
	if _, set := target.Attributes[admin.RetentionAttribute]; set || hours == 0 || len(s.owners) > 0 {
		return 0, nil
	}
	status, err := s.Admin.TierStatus(s.ctx, s.master)
	if err != nil || hours <= status.ReservedHours {
		return 0, err
	}
	return hours, nil
}

func (s *resending) createTarget(config protocol.TopicConfig) error {
	var attributes []string
	for _, key := range slices.Sorted(maps.Keys(config.Attributes)) {
		attributes = append(attributes, "+"+key+"="+config.Attributes[key])
	}
	s.queues = max(config.ReadQueueNums, config.WriteQueueNums, 1)
	config.TopicName, config.ReadQueueNums, config.WriteQueueNums = s.Target, s.queues, s.queues
	config.Perm |= protocol.PermRead | protocol.PermWrite
	if err := s.Admin.PutTopic(s.ctx, s.master, config, strings.Join(attributes, ",")); err != nil {
		return err
	}
	return s.rewindConsumers()
}

// prepareTarget is createTarget for one that exists.
func (s *resending) prepareTarget(target protocol.TopicConfig) (err error) {
	if s.hours > 0 {
		err = s.Admin.PutTopic(s.ctx, s.master, target, admin.RetentionChange(s.hours))
	}
	if err != nil || !s.recreated {
		return err
	}
	return s.rewindConsumers()
}

// deletedSince reports whether the target was deleted after a CommitLog offset.
func (s *resending) deletedSince(deletedAt int64) (bool, error) {
	var now struct {
		Deleted map[string]int64 `json:"deletedTopics"`
	}
	firstPage := &protocol.GetAllTopicConfigRequest{TopicSeq: new(int32(0)), MaxTopicNum: new(int32(1))}
	err := s.call(s.ctx, s.master, requestTimeout, firstPage, &now)
	return now.Deleted[s.Target] > deletedAt, err
}

// rewindConsumers moves the consumers of a new topic to its start. Running ones still have their offsets from before its deletion, and
// would skip as many messages.
func (s *resending) rewindConsumers() error {
	var consumers protocol.GroupList
	if err := s.call(s.ctx, s.master, requestTimeout, &protocol.QueryTopicConsumeByWhoRequest{Topic: s.Target}, &consumers); err != nil {
		return err
	}
	for _, group := range consumers.GroupList {
		_, err := s.Admin.ResetQueue(s.ctx, s.master, group, s.Target, -1, admin.Start, -1)
		if err != nil && !admin.Is(err, protocol.SubscriptionGroupNotExist, protocol.ConsumerNotOnline) {
			return fmt.Errorf("move consumer group %s to the start of topic %s: %w; reset it with quorate group reset, and repeat the command", group, s.Target, err)
		}
	}
	if len(consumers.GroupList) > 0 && !lifecycle.Sleep(s.ctx, pullRetryTime) {
		return context.Cause(s.ctx)
	}
	return nil
}

func (s *resending) Take(r *message.Record, _ []byte) error {
	if s.DryRun || s.Done < s.Sent {
		s.Done++
		return nil
	}
	original := message.ParseProperties(r.Properties)
	properties := admin.CopyProperties(&client.Received{Properties: original})
	if id := original[message.UniqueKey]; id != "" {
		properties[message.UniqueKey] = id
	}
	delete(properties, names.DispatchOffsetsProperty)
	if original[names.LiteTopicProperty] != "" || s.Target != s.Topic { // the broker names a lite topic's LMQ, and a copy enters no plain one
		delete(properties, names.DispatchProperty)
	}
	queue, mapped := s.logical[r.QueueID]
	if !mapped {
		queue = max(r.QueueID, 0)
	}
	queue %= s.queues
	s.batch[queue] = append(s.batch[queue], outgoing{body: bytes.Clone(r.Body), request: &protocol.SendMessageRequest{
		ProducerGroup: "CLIENT_INNER_PRODUCER", // which deduplication leaves alone
		Topic:         s.Target, QueueID: queue, DefaultTopic: names.Template, DefaultTopicQueueNums: s.queues,
		SysFlag: int32(r.SysFlag & bodyFlags), BornTimestamp: r.BornTimestamp, Flag: r.Flag,
		Properties: string(message.MakeProperties(properties)), ReconsumeTimes: new(r.ReconsumeTimes),
	}})
	if s.count, s.size = s.count+1, s.size+int(r.Size); s.count < batchMessages && s.size < batchBytes {
		return nil
	}
	return s.flush()
}

func (s *resending) flush() error {
	group, ctx := errgroup.WithContext(s.ctx)
	group.SetLimit(queuesAtOnce)
	for queue, messages := range s.batch {
		group.Go(func() error {
			owner, addr, err := s.destination(queue)
			for ; len(messages) > 0 && err == nil; messages = messages[1:] {
				addr, err = owner.atMaster(ctx, addr, func(addr string) error { return s.send(ctx, addr, messages[0]) })
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return fmt.Errorf("send to topic %s: %w", s.Target, err)
	}
	if master, err := s.Master(s.ctx); err == nil { // otherwise the next send finds out
		s.master = master
	}
	s.Done, s.count, s.size = s.Done+int64(s.count), 0, 0
	clear(s.batch)
	return nil
}

func (s *resending) send(ctx context.Context, addr string, m outgoing) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, err := remoting.InvokeTyped(ctx, s.Client, addr, m.request, m.body, nil)
	return err
}
