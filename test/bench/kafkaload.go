package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quorate/quorate/test/bench/load"
	"github.com/quorate/quorate/test/bench/results"
)

// kafkaSystem loads one topic of a cluster.
type kafkaSystem struct {
	cluster *kafkaCluster
	topic   string
	gather  bool                       // send a producer's whole window as one record batch
	clients map[kafkaUse][]*kgo.Client // kept, so that measured passes include no connection setup
}

type kafkaUse struct {
	topic   string
	batched bool
}

func (*kafkaSystem) Name() string { return results.Kafka }

func (s *kafkaSystem) PIDs() (pids []int) {
	for _, node := range s.cluster.nodes {
		pids = append(pids, node.PID())
	}
	return pids
}

// Stop leaves the cluster running.
func (s *kafkaSystem) Stop() error {
	for _, clients := range s.clients {
		for _, client := range clients {
			client.Close()
		}
	}
	return nil
}

// createTopic has one broker lead all partitions, like the master of a replica group.
func (s *kafkaSystem) createTopic(ctx context.Context, name string, m mode) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.cluster.addrs...))
	if err != nil {
		return err
	}
	defer client.Close()
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for partition := range int32(sendQueues) {
		assignment := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: partition, Replicas: []int32{0, 1, 2}[:m.copies]}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, assignment)
	}
	topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new(strconv.Itoa(m.needed))}}
	if m.flush {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: "flush.messages", Value: new("1")})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("create Kafka topic %s: %w", name, err)
	}
	return nil
}

func (s *kafkaSystem) producers(use kafkaUse, n int) ([]*kgo.Client, error) {
	options := []kgo.Opt{
		kgo.SeedBrokers(s.cluster.addrs[0]), kgo.DefaultProduceTopic(use.topic), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(0), // see tune
		kgo.RecordDeliveryTimeout(time.Minute), kgo.MetadataMinAge(time.Second / 4), kgo.DisableClientMetrics(),
	}
	if use.batched {
		options = append(options, kgo.ManualFlushing(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	if s.clients == nil {
		s.clients = map[kafkaUse][]*kgo.Client{}
	}
	for len(s.clients[use]) < n {
		client, err := kgo.NewClient(options...)
		if err != nil {
			return nil, err
		}
		s.clients[use] = append(s.clients[use], client)
	}
	return s.clients[use], nil
}

func (s *kafkaSystem) Send(ctx context.Context, shape load.Shape, body, batch int, d time.Duration) (load.Result, error) {
	if !s.gather || shape.Window == 1 {
		return s.produce(ctx, s.topic, shape, body, batch, d)
	}
	r, err := s.produce(ctx, s.topic, load.Shape{Connections: shape.Connections, Window: 1}, body, shape.Window, d)
	r.Acked, r.Rate = r.Acked*int64(shape.Window), r.Rate*float64(shape.Window)
	return r, err
}

// tune chooses the faster way to pipeline: sending at once, or gathering full batches as an ideal linger.ms would.
func (s *kafkaSystem) tune(ctx context.Context) error {
	best := map[bool]float64{}
	for i := range 6 {
		s.gather = i%2 == 0
		r, err := s.Send(ctx, pipelined.shape, bodyBytes, 1, time.Second/2)
		if err != nil {
			return err
		}
		best[s.gather] = max(best[s.gather], r.Rate)
	}
	s.gather = best[true] > best[false]
	return nil
}

func (s *kafkaSystem) Fill(ctx context.Context, d time.Duration) (load.Result, error) {
	return s.produce(ctx, backlogTopic, backlogShape, bodyBytes, backlogBatch, d)
}

// produce lets each client merge the single messages that it has in flight into record batches, as Kafka producers do.
func (s *kafkaSystem) produce(ctx context.Context, topic string, shape load.Shape, body, batch int, d time.Duration) (load.Result, error) {
	clients, err := s.producers(kafkaUse{topic, batch > 1}, shape.Connections)
	if err != nil {
		return load.Result{}, err
	}
	value := bytes.Repeat([]byte("x"), body)
	if shape.Window > 1 {
		return load.Pipeline(shape, d, func(i int, done func(error)) {
			clients[i].Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) { done(err) })
		})
	}
	return load.Loop(shape.Connections, d, func(worker int) (int64, error) {
		client := clients[worker]
		done := kgo.AbortingFirstErrPromise(client)
		for range batch {
			client.Produce(ctx, &kgo.Record{Value: value, Partition: int32(worker % sendQueues)}, done.Promise())
		}
		if batch > 1 {
			return 1, errors.Join(client.Flush(ctx), done.Err())
		}
		return 1, done.Err()
	})
}

// Consume sends bare fetch requests. Like load.Pull, it reuses its buffers and does not decode messages.
func (s *kafkaSystem) Consume(ctx context.Context, count int, d time.Duration) (load.Result, error) {
	fetchers := make([]kafkaFetcher, sendQueues)
	for i := range fetchers {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", s.cluster.addrs[0])
		if err != nil {
			return load.Result{}, err
		}
		defer conn.Close()
		const recordOverhead = 16
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition, partition.PartitionMaxBytes = int32(i), int32(count*(bodyBytes+recordOverhead))
		req := kmsg.NewPtrFetchRequest()
		req.Version = 11 // the last without tagged fields in the response header
		req.Topics = []kmsg.FetchRequestTopic{{Topic: backlogTopic, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
		fetchers[i] = kafkaFetcher{conn: conn, req: req}
	}
	return load.Loop(len(fetchers), d, func(worker int) (int64, error) { return fetchers[worker].fetch() })
}

type kafkaFetcher struct {
	conn net.Conn
	req  *kmsg.FetchRequest
	buf  []byte
}

// fetch returns the number of messages received, and starts over at the end of the partition.
func (f *kafkaFetcher) fetch() (messages int64, err error) {
	f.buf = kmsg.NewRequestFormatter().AppendRequest(f.buf[:0], f.req, 0)
	if _, err := f.conn.Write(f.buf); err != nil {
		return 0, err
	}
	if _, err := io.ReadFull(f.conn, f.buf[:8]); err != nil { // length and correlation id
		return 0, err
	}
	size := int(binary.BigEndian.Uint32(f.buf)) - 4
	f.buf = slices.Grow(f.buf[:0], size)[:size]
	if _, err := io.ReadFull(f.conn, f.buf); err != nil {
		return 0, err
	}
	resp := kmsg.FetchResponse{Version: f.req.Version}
	if err := errors.Join(resp.ReadFrom(f.buf), kerr.ErrorForCode(resp.ErrorCode)); err != nil {
		return 0, err
	}
	got, next := &resp.Topics[0].Partitions[0], &f.req.Topics[0].Partitions[0].FetchOffset
	const batchPrefix = 12 // offset and length
	var batch kmsg.RecordBatch
	for rest := got.RecordBatches; batch.ReadFrom(rest) == nil; rest = rest[batchPrefix+batch.Length:] { // the last may be partial
		messages += int64(batch.NumRecords)
	}
	if *next += messages; *next >= got.HighWatermark {
		*next = 0
	}
	return messages, kerr.ErrorForCode(got.ErrorCode)
}
