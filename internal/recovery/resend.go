package recovery

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/bucket"
	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/internal/names"
	"github.com/quorate/quorate/internal/tiered"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

const (
	// A batch is what Resend reads before it sends, to each of its queues in order. A failure repeats at most one.
	batchMessages = 1024
	batchBytes    = 16 << 20
	queuesAtOnce  = 16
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
	// Confirm precedes the first change. stored counts the messages that the target has had, and is -1 if it does not exist.
	Confirm func(report tiered.Report, master string, stored int64) error

	// Done counts the messages that are acknowledged, skipped or, in a dry run, read.
	Done int64
}

// resending implements tiered.TopicReader.
type resending struct {
	*Resend

	ctx    context.Context //nolint:containedctx // that of Run
	master string
	queues int32 // of the target

	batch       map[int32][]outgoing
	count, size int
}

type outgoing struct {
	request *protocol.SendMessageRequest
	body    []byte
}

// Run reads the backup that o selects. Its report lists what could not be read.
func (r *Resend) Run(ctx context.Context, objects bucket.Bucket, o tiered.Options) (tiered.Report, error) {
	s := &resending{Resend: r, ctx: ctx, batch: map[int32][]outgoing{}}
	report, err := tiered.ReadTopic(ctx, objects, o, s)
	if err == nil {
		err = s.flush()
	}
	return report, err
}

func (s *resending) Begin(report tiered.Report) (topic string, deletedAt int64, err error) {
	var table struct {
		Topics  map[string]protocol.TopicConfig `json:"topicConfigTable"`
		Deleted map[string]int64                `json:"deletedTopics"`
	}
	if err := fastjson.Unmarshal(report.Files["config/topics.json"], &table); err != nil {
		return "", 0, fmt.Errorf("read the backup's topics: %w", err)
	}
	config, found := table.Topics[s.Topic]
	switch {
	case !found:
		return "", 0, fmt.Errorf("%s has no topic %q; choose an earlier restore point from quorate backup ls with --at", report.Manifest, s.Topic)
	case names.Is(s.Topic, names.System) || names.Is(s.Target, names.System):
		return "", 0, errors.New("a system topic cannot be restored on its own; restore the whole replica group")
	}
	if s.master, err = s.Master(s.ctx); err != nil {
		return "", 0, err
	}
	stored, err := s.inspectTarget()
	if err == nil {
		err = s.Confirm(report, s.master, stored)
	}
	if err == nil && stored < 0 {
		err = s.createTarget(config)
	}
	return s.Topic, table.Deleted[s.Topic], err
}

func (s *resending) inspectTarget() (stored int64, err error) {
	config, err := s.Admin.TopicConfig(s.ctx, s.master, s.Target)
	if admin.Is(err, protocol.TopicNotExist) {
		return -1, nil
	}
	if err != nil {
		return 0, err
	}
	if s.queues = min(config.ReadQueueNums, config.WriteQueueNums); s.queues < 1 {
		return 0, fmt.Errorf("topic %s has no queue that is both written and read; correct it, or choose another name with --as", s.Target)
	}
	stats, err := s.Admin.BrokerTopicStats(s.ctx, s.master, s.Target)
	for _, q := range stats.OffsetTable {
		stored += q.MaxOffset
	}
	return stored, err
}

func (s *resending) createTarget(config protocol.TopicConfig) error {
	var attributes []string
	for _, key := range slices.Sorted(maps.Keys(config.Attributes)) {
		attributes = append(attributes, "+"+key+"="+config.Attributes[key])
	}
	s.queues = max(config.ReadQueueNums, config.WriteQueueNums, 1)
	config.TopicName, config.ReadQueueNums, config.WriteQueueNums = s.Target, s.queues, s.queues
	if config.Perm |= protocol.PermRead | protocol.PermWrite; s.DryRun {
		return nil
	}
	return s.Admin.PutTopic(s.ctx, s.master, config, strings.Join(attributes, ","))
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
	// The broker derives these again for a lite topic. A plain LMQ has kept its entries, or was deleted on purpose.
	delete(properties, names.DispatchProperty)
	delete(properties, names.DispatchOffsetsProperty)
	queue := max(r.QueueID, 0) % s.queues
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
	for _, messages := range s.batch {
		group.Go(func() (err error) {
			for addr := s.master; len(messages) > 0 && err == nil; messages = messages[1:] {
				addr, err = s.atMaster(ctx, addr, func(addr string) error { return s.send(ctx, addr, messages[0]) })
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
