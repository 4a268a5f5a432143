package quota

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/store/topicbytes"
)

type memoryFiles struct {
	content map[string][]byte
	fault   error
}

func (f *memoryFiles) ReadConfigFile(name string) ([]byte, error) {
	if f.content[name] == nil {
		return nil, fs.ErrNotExist
	}
	return f.content[name], nil
}

func (f *memoryFiles) WriteConfigFile(name string, content []byte) error {
	if f.fault == nil {
		f.content[name] = content
	}
	return f.fault
}

type emptyLog struct{ topicbytes.Log }

func (emptyLog) Begin() int64    { return 0 }
func (emptyLog) FileSize() int64 { return 1 << 30 }

func openFiles(files Files) (*Table, error) {
	return Open(DefaultConfig(), files, topicbytes.New(topicbytes.Deps{Log: emptyLog{}}, 0), func(func(string, int64) bool) {})
}

func open(tb testing.TB, quotas ...protocol.Quota) *Table {
	tb.Helper()
	table, err := openFiles(&memoryFiles{content: map[string][]byte{}})
	require.NoError(tb, err)
	for _, q := range quotas {
		require.NoError(tb, table.set(q))
	}
	return table
}

func (t *Table) set(q protocol.Quota) error {
	_, _, err := t.change(q.Resource, false, func(protocol.Quota) protocol.Quota { return q })
	return err
}

// accepted counts the sends that are admitted at one instant, up to 1000.
func (t *Table) accepted(topic, user string) (n int) {
	for n < 1000 && t.Admit(&Send{}, Caller{Topic: []byte(topic), User: []byte(user)}, 1, 100) == nil {
		n++
	}
	return n
}

type counter struct{ atomic.Int64 }

func (c *counter) Resume(*remoting.Batch) { c.Add(1) }

func TestEveryMatchingBucketIsCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := open(t,
			protocol.Quota{Resource: "Topic:*", SendRate: 10, SendBytes: 2000}, protocol.Quota{Resource: "Topic:big", SendRate: 100},
			protocol.Quota{Resource: "User:slow", SendRate: 2})
		require.Equal(t, 21, table.accepted("a", ""), "one second of tokens, and one of debt")
		require.Equal(t, 5, table.accepted("b", "slow"))
		require.Equal(t, 16, table.accepted("b", "other"), "the refusal by the user's bucket was free")
		require.Equal(t, 41, table.accepted("big", ""), "only the default's message limit is replaced")
		time.Sleep(time.Hour)
		require.Equal(t, 21, table.accepted("a", ""), "a bucket holds one second")
		require.Equal(t, map[string]protocol.QuotaUsage{"Topic:*": {Refused: 4}, "User:slow": {Refused: 1}}, table.List().Usage)

		require.NoError(t, table.set(protocol.Quota{Resource: "Topic:*", SendRate: 10}))
		require.Zero(t, table.accepted("a", ""), "an unchanged limit keeps its debt")
		require.NoError(t, table.set(protocol.Quota{Resource: "Topic:*", SendRate: 1}))
		var s Send
		require.NoError(t, table.Admit(&s, Caller{Topic: []byte("a")}, 500, 1))
		table.Refund(&s)
		require.Equal(t, 3, table.accepted("a", ""))
	})
}

func TestFloodIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := open(t, protocol.Quota{Resource: "User:*", SendRate: 1}, protocol.Quota{Resource: "Topic:T", SendRate: 2 * delayedMax})
		var s Send
		for i := range bucketsMax {
			require.NoError(t, table.Admit(&s, Caller{User: fmt.Append(nil, i)}, 1, 1))
		}
		require.Equal(t, 3, table.accepted("other", "new"))
		require.Zero(t, table.accepted("other", "newer"), "further names share a bucket")
		time.Sleep(burst)
		require.Equal(t, 3, table.accepted("other", "newer"))
		require.Len(t, table.rules.Load().defaults[byUser].limits[sending][0].byName, 1)

		require.NoError(t, table.set(protocol.Quota{Resource: "User:*"}))
		var resumed counter
		delayed := 0
		for table.Admit(&s, Caller{Topic: []byte("T")}, 1, 1) == nil {
			if table.Delay(&s, &resumed) {
				delayed++
			}
		}
		require.Equal(t, delayedMax, delayed)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		require.NoError(t, table.Run(ctx))
		require.EqualValues(t, delayedMax, resumed.Load())
	})
}

func TestConsumersShareARateFairly(t *testing.T) {
	for _, q := range []protocol.Quota{{ReceiveRate: 10}, {ReceiveRate: 5000}, {ReceiveBytes: 10_000}, {ReceiveBytes: 500}} {
		synctest.Test(t, func(t *testing.T) {
			const size, seconds = 1000, 60
			q.Resource = "Group:g"
			table, end := open(t, q), time.Now().Add(seconds*time.Second)
			var got [4]int
			var wg sync.WaitGroup
			for i := range got {
				wg.Go(func() {
					for time.Now().Before(end) {
						r := table.Receive(Caller{Group: []byte("g")}, end)
						n := r.Allow(32)
						for n == 0 && r.Wait(t.Context(), time.Hour) {
							n = r.Allow(32)
						}
						r.Settle(n, n*size)
						got[i] += n
						time.Sleep(time.Millisecond)
					}
				})
			}
			wg.Wait()
			want := float64(q.ReceiveRate*size+q.ReceiveBytes) / size * seconds
			require.InEpsilon(t, want, got[0]+got[1]+got[2]+got[3], 0.05, "%+v", q)
			for _, n := range got {
				require.InEpsilon(t, want/4, n, 0.25, "%+v: %v", q, got)
			}
		})
	}
}

func TestFailedChangeHasNoEffect(t *testing.T) {
	file := &memoryFiles{content: map[string][]byte{}, fault: errors.New("disk full")}
	table, err := openFiles(file)
	require.NoError(t, err)
	require.ErrorIs(t, table.set(protocol.Quota{Resource: "Topic:T", SendRate: 1}), file.fault)
	require.False(t, table.LimitsSends())

	file.fault = nil
	full := map[string]protocol.Quota{}
	for i := range quotasMax {
		q := protocol.Quota{Resource: fmt.Sprint("Topic:", i), SendRate: 1}
		full[q.Resource] = q
	}
	require.NoError(t, table.replace(full))
	require.ErrorContains(t, table.set(protocol.Quota{Resource: "Topic:T", SendRate: 1}), "limit of 4096")
	for _, content := range []string{`{}`, `{"quotas":7}`, `{"quotas":[`} {
		_, err = table.Adopt([]byte(content))
		require.Error(t, err, content)
	}
	require.Len(t, table.List().Quotas, quotasMax)
	_, err = openFiles(&memoryFiles{content: map[string][]byte{fileName: []byte(`{"quotas":[{"resource":"orders","sendRate":1}]}`)}})
	require.ErrorContains(t, err, "config/quotas.json")
}

// checkRoundTrip requires whatever a replica adopts to survive a restart.
func checkRoundTrip(t *testing.T, content []byte) *Table {
	t.Helper()
	table := open(t)
	if _, err := table.Adopt(content); err != nil {
		require.Empty(t, table.List().Quotas)
	}
	reopened, err := openFiles(table.files)
	require.NoError(t, err)
	require.Equal(t, table.List(), reopened.List())
	return reopened
}

func TestValidQuotasSurviveCopyAndRestart(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	kindNames, parts := []string{"Topic:", "Group:", "User:", "topic:", ""}, []string{"a", "%", "*", ":", " ", `"`, `\`, "é", "\x1b", "😀"}
	for range 500 {
		q := protocol.Quota{Resource: kindNames[random.IntN(len(kindNames))], SendBytes: random.Int64N(3) - 1, ReceiveRate: 1 << random.IntN(45)}
		for range random.IntN(3) {
			q.Resource += parts[random.IntN(len(parts))]
		}
		content, err := fastjson.Marshal(protocol.QuotaList{Quotas: []protocol.Quota{q}})
		require.NoError(t, err)
		want := []protocol.Quota{}
		if q.Check() == nil {
			want = append(want, q)
		}
		require.Equal(t, want, checkRoundTrip(t, content).List().Quotas)
	}
}

func FuzzAdopt(f *testing.F) {
	f.Add([]byte(`{"quotas":[{"resource":"User:*","sendRate":1},{"resource":"Group:g","receiveBytes":1000000000000}]}`))
	f.Fuzz(func(t *testing.T, content []byte) { checkRoundTrip(t, content) })
}

func TestEveryMatchingLimitOfStoredBytesApplies(t *testing.T) {
	table := open(t,
		protocol.Quota{Resource: "Topic:*", StoredBytes: 100, SendRate: 5}, protocol.Quota{Resource: "Topic:shop-*", StoredBytes: 400},
		protocol.Quota{Resource: "Topic:shop-eu-*", StoredBytes: 50}, protocol.Quota{Resource: "Topic:shop-big", StoredBytes: 1000},
		protocol.Quota{Resource: "Topic:bank", StoredBytes: 7})
	end := int64(0)
	store := func(topic string, size int32) {
		table.bytes.Add(&message.Record{Topic: []byte(topic), PhysicalOffset: end, Size: size})
		end += int64(size)
	}
	store("shop-eu-a", 50)
	store("shop-a", 100)
	store("shop-big", 200)
	store(names.Trace, 500)
	require.ErrorContains(t, table.AdmitBytes("shop-eu-b"), "Topic:shop-eu-* stores 50 B of 50 B")
	require.ErrorContains(t, table.AdmitBytes("shop-a"), "quota Topic:* exceeded: Topic:shop-a stores")
	require.NoError(t, table.AdmitBytes("shop-big"))
	store("%DLQ%shop-billing", 150)
	require.ErrorContains(t, table.AdmitBytes("shop-big"), "Topic:shop-* stores 500 B of 400 B")
	for _, topic := range []string{"shop", "bank", "%RETRY%shop-billing", names.Trace} {
		require.NoError(t, table.AdmitBytes(topic))
	}
	usage := table.List().Usage
	require.Equal(t, []int64{100, 500}, []int64{usage["Topic:*"].UsedBytes, usage["Topic:shop-*"].UsedBytes})
	require.EqualValues(t, 407, table.Promised())

	files := table.files.(*memoryFiles).content
	require.NotRegexp(t, "shop|storedBytes", string(files[fileName]), "release 0.5 reads this file")
	reopened, err := openFiles(table.files)
	require.NoError(t, err)
	require.Equal(t, table.List().Quotas, reopened.List().Quotas)
}
