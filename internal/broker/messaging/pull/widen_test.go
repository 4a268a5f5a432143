package pull_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/conf"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/store"
	"github.com/quorate/quorate/internal/testkit/rig"
)

func TestOnlyAnUnlimitedJavaPushConsumerGetsLargerResponses(t *testing.T) {
	const lite = 16
	always := func(d time.Duration) func(int) time.Duration { return func(int) time.Duration { return d } }
	after := func(first int, d time.Duration) func(int) time.Duration {
		return func(pull int) time.Duration { return d * time.Duration(min(pull/first, 1)) }
	}
	type consumer struct {
		language    protocol.Language
		consumeType string
		request     *protocol.PullMessageRequest
		gap         func(pull int) time.Duration
		key         string // is written with its default value
		onDisk      bool
		pulls       int
	}
	widening := []int{32, 64, 128, 256, 512}
	for name, c := range map[string]struct {
		change func(*consumer)
		want   []int
	}{
		"defaults":           {func(*consumer) {}, widening},
		"on disk":            {func(c *consumer) { c.onDisk = true }, []int{8, 64, 128, 256, 512}},
		"busy machine":       {func(c *consumer) { c.gap = after(3, 30*time.Millisecond) }, widening},
		"pause":              {func(c *consumer) { c.gap = after(18, 50*time.Millisecond) }, append(widening, 128, 64, 32)},
		"later pullInterval": {func(c *consumer) { c.gap, c.pulls = after(2, 49*time.Millisecond), 70 }, append(widening, 128, 64, 32)},
		"pullInterval":       {func(c *consumer) { c.gap = always(5 * time.Millisecond) }, []int{32}},
		"cache threshold": {func(c *consumer) {
			c.gap = func(i int) time.Duration { return time.Duration(i%2) * 50 * time.Millisecond }
		}, []int{32}},
		"pullBatchSize":    {func(c *consumer) { c.request.MaxMsgNums = 31 }, []int{31}},
		"pull consumer":    {func(c *consumer) { c.consumeType = protocol.ConsumeActively }, []int{32}},
		"lite pull":        {func(c *consumer) { c.request.SysFlag |= lite }, []int{32}},
		"Go":               {func(c *consumer) { c.language = protocol.Go }, []int{32}},
		"written key":      {func(c *consumer) { c.key = "maxTransferCountOnMessageInMemory=32" }, []int{32}},
		"written disk key": {func(c *consumer) { c.key, c.onDisk = "maxTransferCountOnMessageInDisk=8", true }, []int{8}},
		"maxMsgBytes":      {func(c *consumer) { c.request.MaxMsgBytes = new(int32(100)) }, []int{1}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				with := consumer{language: protocol.Java, consumeType: protocol.ConsumePassively, request: from(0, flags(suspend)), gap: always(0), pulls: 28}
				c.change(&with)
				r := start(t, rig.Options{Store: func(s *store.Config) {
					values, err := conf.Parse("broker.conf", []byte(with.key))
					require.NoError(t, err)
					_, err = conf.Bind(values, nil, &s.Read)
					require.NoError(t, err)
					if with.onDisk {
						s.Read.MemoryRatio = 0
					}
				}})
				fill(t, r, slices.Repeat([]string{""}, min(with.pulls*slices.Max(c.want)+1, (with.pulls-10)*512))...)
				heartbeat, err := fastjson.Marshal(protocol.HeartbeatData{ClientID: "c", ConsumerDataSet: []protocol.ConsumerData{{
					GroupName: "g", ConsumeType: with.consumeType, MessageModel: protocol.Clustering,
					SubscriptionDataSet: []protocol.SubscriptionData{{Topic: "T", SubString: "*", ExpressionType: protocol.ExpressionTag}},
				}}})
				require.NoError(t, err)
				require.Zero(t, r.Invoke(t, &protocol.HeartbeatRequest{}, heartbeat).Code)

				var sizes []int
				for pull := range with.pulls {
					time.Sleep(with.gap(pull))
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
			})
		})
	}
}
