package pull_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/conf"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/store"
	"github.com/quorate/quorate/internal/testkit/rig"
)

func TestOnlyAnUnlimitedJavaPushConsumerGetsLargerResponses(t *testing.T) {
	const lite = 16
	const defaults = `{"mqTable":{{"brokerName":"b","queueId":0,"topic":"T"}:{"cachedMsgCount":1}},"properties":{"consumeConcurrentlyMaxSpan":"2000",` +
		`"consumeMessageBatchMaxSize":"1","pullInterval":"0","pullThresholdForQueue":"1000","pullThresholdSizeForQueue":"100"}}`
	type consumer struct {
		language    protocol.Language
		consumeType string
		request     *protocol.PullMessageRequest
		report      func(pull int) string
		gap         time.Duration
		cached      int64  // received, but not consumed
		key         string // is written with its default value
		onDisk      bool
	}
	sets := func(from int, old, value string) func(*consumer) {
		return func(c *consumer) {
			c.report = func(pull int) string {
				return strings.Replace(defaults, `"`+old+`"`, `"`+value+`"`, min(pull/from, 1))
			}
		}
	}
	widening := []int{32, 64, 128, 256, 512}
	for name, c := range map[string]struct {
		change func(*consumer)
		want   []int
	}{
		"defaults":           {func(*consumer) {}, widening},
		"on disk":            {func(c *consumer) { c.onDisk = true }, []int{8, 64, 128, 256, 512}},
		"busy machine":       {func(c *consumer) { c.gap = 200 * time.Millisecond }, widening},
		"pullInterval":       {sets(1, "0", "1"), []int{32}},
		"later pullInterval": {func(c *consumer) { sets(12, "0", "100")(c); c.gap = 100 * time.Millisecond }, append(widening, 32)},
		"count threshold":    {sets(1, "1000", "999"), []int{32}},
		"larger threshold":   {sets(1, "1000", "5000"), widening},
		"size threshold":     {sets(1, "100", "1"), []int{32}},
		"span":               {sets(1, "2000", "10"), []int{32}},
		"batch listener":     {sets(1, "1", "32"), widening},
		"larger batches":     {sets(1, "1", "200"), []int{32}},
		"no report":          {func(c *consumer) { c.report = func(int) string { return "" } }, []int{32}},
		"slow listeners":     {func(c *consumer) { c.cached = 900 }, []int{32, 64, 100}},
		"full cache":         {func(c *consumer) { c.cached = 990 }, []int{32}},
		"pullBatchSize":      {func(c *consumer) { c.request.MaxMsgNums = 31 }, []int{31}},
		"pull consumer":      {func(c *consumer) { c.consumeType = protocol.ConsumeActively }, []int{32}},
		"lite pull":          {func(c *consumer) { c.request.SysFlag |= lite }, []int{32}},
		"Go":                 {func(c *consumer) { c.language = protocol.Go }, []int{32}},
		"written key":        {func(c *consumer) { c.key = "maxTransferCountOnMessageInMemory=32" }, []int{32}},
		"written disk key":   {func(c *consumer) { c.key, c.onDisk = "maxTransferCountOnMessageInDisk=8", true }, []int{8}},
		"maxMsgBytes":        {func(c *consumer) { c.request.MaxMsgBytes = new(int32(100)) }, []int{1}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const pulls, first, commit = 24, 1000, 1
				with := consumer{
					language: protocol.Java, consumeType: protocol.ConsumePassively, request: from(first, flags(suspend|commit)),
					report: func(int) string { return defaults },
				}
				c.change(&with)
				var pulled, questions atomic.Int32
				router, err := remoting.NewRouter([]remoting.Route{remoting.Handle(remoting.Admin,
					func(context.Context, remoting.Call[protocol.GetConsumerRunningInfoRequest]) (*remoting.Reply, error) {
						questions.Add(1)
						return &remoting.Reply{Body: []byte(with.report(int(pulled.Load())))}, nil
					})})
				require.NoError(t, err)
				r := start(t, rig.Options{Router: router, Store: func(s *store.Config) {
					values, err := conf.Parse("broker.conf", []byte(with.key))
					require.NoError(t, err)
					_, err = conf.Bind(values, nil, &s.Read)
					require.NoError(t, err)
					if with.onDisk {
						s.Read.MemoryRatio = 0
					}
				}})
				fill(t, r, slices.Repeat([]string{""}, first+pulls*slices.Max(c.want)+1)...)
				heartbeat, err := fastjson.Marshal(protocol.HeartbeatData{ClientID: "c", ConsumerDataSet: []protocol.ConsumerData{{
					GroupName: "g", ConsumeType: with.consumeType, MessageModel: protocol.Clustering,
					SubscriptionDataSet: []protocol.SubscriptionData{{Topic: "T", SubString: "*", ExpressionType: protocol.ExpressionTag}},
				}}})
				require.NoError(t, err)
				require.Zero(t, r.Invoke(t, &protocol.HeartbeatRequest{}, heartbeat).Code)

				var sizes []int
				for range pulls {
					time.Sleep(with.gap)
					synctest.Wait()
					pulled.Add(1)
					with.request.CommitOffset = with.request.QueueOffset - with.cached
					cmd := protocol.NewRequest(with.request, nil)
					cmd.Language = with.language
					got := bodies(t, r.InvokeCommand(t, cmd))
					for _, body := range got {
						require.Equal(t, fmt.Sprint("-", with.request.QueueOffset), body)
						with.request.QueueOffset++
					}
					sizes = append(sizes, len(got))
				}
				require.Equal(t, c.want, slices.Compact(sizes))
				if with.gap == 0 {
					require.LessOrEqual(t, questions.Load(), int32(1))
				}
			})
		})
	}
}
