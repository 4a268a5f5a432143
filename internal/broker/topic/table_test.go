package topic

import (
	"errors"
	"math"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/base/watermark"
	"github.com/quorate/quorate/internal/broker/core/changelog"
	"github.com/quorate/quorate/internal/broker/core/paging"
	"github.com/quorate/quorate/internal/testkit/memlog"
)

func open(t testing.TB, files Files, live Reloadable) *Table {
	t.Helper()
	table, err := Open(DefaultSettings(), live, files, time.Now)
	require.NoError(t, err)
	require.NoError(t, table.EnsureSystem("C", "b", nil))
	return table
}

func TestReadsWhatRocketMQWroteAndWritesItBack(t *testing.T) {
	for _, version := range []string{"java-5.5.0", "java-4.9.7"} {
		content, err := os.ReadFile("testdata/" + version + "/topics.json")
		require.NoError(t, err)
		files := memlog.New()
		require.NoError(t, files.WriteConfigFile(fileName, content))
		table, err := Open(DefaultSettings(), DefaultReloadable(), files, time.Now)
		require.NoError(t, err)
		require.Equal(t, int32(2), table.Get("FixtureTx").ReadQueues)
		require.Equal(t, int32(18), table.Get(Schedule).WriteQueues)
		require.Equal(t, int32(7), table.Get(Template).Perm)
		before := table.Snapshot()
		require.NoError(t, table.Put(*table.Get("FixtureTx")))
		require.Same(t, before, table.Snapshot(), "nothing changed, nothing written")
		again, err := Open(DefaultSettings(), DefaultReloadable(), files, time.Now)
		require.NoError(t, err)
		require.Equal(t, before.Version, again.Snapshot().Version)

		require.NoError(t, save(files, before))
		written, err := files.ReadConfigFile(fileName)
		require.NoError(t, err)
		require.Equal(t, canonical(t, content), canonical(t, written), "the same fields and values")
	}
}

// canonical is a table with sorted keys; RocketMQ 4 knew no attributes.
func canonical(t *testing.T, content []byte) map[string]any {
	t.Helper()
	var out map[string]any
	require.NoError(t, fastjson.Unmarshal(content, &out))
	for _, c := range out["topicConfigTable"].(map[string]any) {
		if a, ok := c.(map[string]any)["attributes"].(map[string]any); ok && len(a) == 0 {
			delete(c.(map[string]any), "attributes")
		}
	}
	delete(out["dataVersion"].(map[string]any), "stateVersion")
	return out
}

func TestChangeIsOnDiskBeforeItIsSeen(t *testing.T) {
	files := memlog.New()
	table := open(t, files, DefaultReloadable())
	before := table.Snapshot()
	files.Refuse(errors.New("disk full"))
	_, err := table.CreateOnSend("new", Template, 4, 0, anyone{})
	require.ErrorContains(t, err, "disk full")
	require.Nil(t, table.Get("new"))
	require.Same(t, before, table.Snapshot())
	files.Refuse(nil)
	c, err := table.CreateOnSend("new", Template, 4, 0, anyone{})
	require.NoError(t, err)
	require.Equal(t, Config{Name: "new", ReadQueues: 4, WriteQueues: 4, Perm: 6, FilterType: SingleTag, Attributes: map[string]string{}}, *c)
	require.Equal(t, before.Version.Counter+1, table.Snapshot().Version.Counter)
	require.NotNil(t, open(t, files, DefaultReloadable()).Get("new"))
}

func TestCreationOnSendFollowsItsTemplate(t *testing.T) {
	table := open(t, memlog.New(), DefaultReloadable())
	c, err := table.CreateOnSend("many", Template, 100, 0, anyone{})
	require.NoError(t, err)
	require.Equal(t, int32(8), c.WriteQueues, "no more than the template has")
	require.NoError(t, table.Put(Config{Name: "plain", ReadQueues: 1, WriteQueues: 1, Perm: 6}))
	for _, template := range []string{"plain", "unknown", ""} {
		_, err = table.CreateOnSend("x", template, 4, 0, anyone{})
		require.ErrorIs(t, err, ErrNoTemplate, template)
	}
	c, err = table.CreateOnSend("%RETRY%g", "", 4, 0, anyone{})
	require.NoError(t, err)
	require.Equal(t, []int32{1, 6}, []int32{c.WriteQueues, c.Perm})
	_, err = table.CreateOnSend("bad name", Template, 4, 0, anyone{})
	require.ErrorContains(t, err, "illegal")
	off := DefaultReloadable()
	off.AutoCreate = false
	table.Reload(off)
	_, err = table.CreateOnSend("y", Template, 4, 0, anyone{})
	require.ErrorIs(t, err, ErrAutoCreateOff)
	_, err = table.CreateOnSend("%RETRY%h", "", 4, 0, anyone{})
	require.NoError(t, err, "retry topics are the broker's own")
}

func TestConcurrentCreationsAllSurvive(t *testing.T) {
	files := memlog.New()
	table := open(t, files, DefaultReloadable())
	var wg sync.WaitGroup
	for i := range 50 {
		wg.Go(func() {
			_, err := table.CreateOnSend("t"+strconv.Itoa(i%25), Template, 4, 0, anyone{})
			require.NoError(t, err)
		})
	}
	wg.Wait()
	again := open(t, files, DefaultReloadable())
	for i := range 25 {
		require.NotNil(t, again.Get("t"+strconv.Itoa(i)))
	}
	require.Equal(t, table.Snapshot().Version, again.Snapshot().Version)
}

func TestSystemTopicsAreThereFromTheStart(t *testing.T) {
	table := open(t, memlog.New(), DefaultReloadable())
	for name, want := range map[string][2]int32{
		"SELF_TEST_TOPIC": {1, 6}, "TBW102": {8, 7}, "BenchmarkTest": {1024, 6}, "C": {16, 7}, "b": {1, 7}, "OFFSET_MOVED_EVENT": {1, 6},
		"SCHEDULE_TOPIC_XXXX": {18, 6}, "C_REPLY_TOPIC": {1, 6}, "rmq_sys_REVIVE_LOG_C": {8, 6}, "rmq_sys_SYNC_BROKER_MEMBER_b": {1, 1},
		"RMQ_SYS_TRANS_HALF_TOPIC": {1, 6}, "RMQ_SYS_TRANS_OP_HALF_TOPIC": {1, 6}, "rmq_sys_wheel_timer": {1, 6},
	} {
		c := table.Get(name)
		require.NotNil(t, c, name)
		require.Equal(t, want, [2]int32{c.ReadQueues, c.Perm}, name)
		require.True(t, table.System(name), name)
	}
	require.Nil(t, table.Get(TraceDefault), "only with traceTopicEnable")
	require.False(t, table.System("mine"))
}

func TestNamesOfTopics(t *testing.T) {
	for name, ok := range map[string]bool{
		"a": true, "A_b-9|%": true, strings.Repeat("x", 127): true, "%RETRY%" + strings.Repeat("x", 248): true,
		"": false, "a b": false, "ä": false, "a.b": false, "a/b": false, strings.Repeat("x", 128): false, "%RETRY%" + strings.Repeat("x", 249): false,
	} {
		require.Equal(t, ok, CheckName(name) == nil, name)
		require.Equal(t, ok, CheckName([]byte(name)) == nil, name)
	}
	for name, ok := range map[string]bool{
		"a": true, "%RETRY%g+T": true, "my.cluster": true, "ä": true, "%RETRY%" + strings.Repeat("x", 248): true,
		"": false, "a b": false, "a/b": false, `a\b`: false, "a@b": false, `"`: false, ".": false, "..": false, "a\x00": false, "a\xff": false,
		strings.Repeat("x", 256): false,
	} {
		require.Equal(t, ok, CheckExisting(name) == nil, name)
	}
	for name, want := range map[string]string{"%RETRY%g": "g", "%RETRY%g+T": "g", "%RETRY%g_T": "g_T"} {
		got, ok := GroupOfRetry(name)
		require.True(t, ok)
		require.Equal(t, want, got)
	}
	require.False(t, SendAllowed("SCHEDULE_TOPIC_XXXX"))
	require.True(t, SendAllowed("TBW102"))
}

func FuzzNames(f *testing.F) {
	f.Add("%RETRY%group")
	f.Add("a\x00b")
	f.Fuzz(func(t *testing.T, name string) {
		if CheckExisting(name) != nil {
			require.Error(t, CheckName(name))
			return
		}
		require.LessOrEqual(t, len(name), RetryNameBytesMax)
		require.NotContains(t, name, "/")
		require.NotContains(t, []string{".", ".."}, name)
		require.NotContains(t, name, "@", "offsets are keyed topic@group")
	})
}

func FuzzAttributes(f *testing.F) {
	f.Add("+message.type=FIFO,-reserve.time")
	f.Fuzz(func(t *testing.T, text string) {
		changes, err := parseAttributes(text)
		if err != nil {
			return
		}
		next, err := alterAttributes(false, map[string]string{attrMessageType: "NORMAL"}, changes)
		if err == nil {
			for k := range next {
				require.Contains(t, attributes, k)
			}
		}
	})
}

func TestLookupAllocatesNothing(t *testing.T) {
	table := open(t, memlog.New(), DefaultReloadable())
	name := []byte("TBW102")
	require.Zero(t, testing.AllocsPerRun(100, func() {
		if table.Lookup(name) == nil || CheckName(name) != nil || !SendAllowed(name) {
			panic("not found")
		}
	}))
}

func BenchmarkLookup(b *testing.B) {
	table := open(b, memlog.New(), DefaultReloadable())
	name := []byte("TBW102")
	b.ReportAllocs()
	for b.Loop() {
		_ = table.Lookup(name)
	}
}

// A topic may be made and deleted twice at the master while nothing is written, so that both deletions have one end.
func TestASecondDeletionAtOneEndIsTakenOver(t *testing.T) {
	master, replica := open(t, memlog.New(), DefaultReloadable()), open(t, memlog.New(), DefaultReloadable())
	queues := &copied{}
	replicated := &Copy{Table: replica, Queues: queues, Progress: queues, Meter: queues}
	told := func() {
		t.Helper()
		s := master.Snapshot()
		content, err := fastjson.Marshal(document{DataVersion: s.Version, Topics: s.Topics, Deleted: s.Deleted})
		require.NoError(t, err)
		_, err = replicated.Adopt(content)
		require.NoError(t, err)
	}
	for range 2 {
		require.NoError(t, master.Put(Config{Name: "T", ReadQueues: 1, WriteQueues: 1, Perm: 6}))
		told()
		require.NotNil(t, replica.Get("T"))
		require.NoError(t, master.Delete("T", 100))
		told()
		require.Nil(t, replica.Get("T"))
	}
	told()
	require.Equal(t, []string{"T", "T"}, queues.deleted, "each once")
}

type copied struct {
	end     watermark.Watermark
	deleted []string
}

func (c *copied) Dispatched() *watermark.Watermark { c.end.Advance(100); return &c.end }
func (c *copied) DeleteTopicBefore(topic string, _ int64) error {
	c.deleted = append(c.deleted, topic)
	return nil
}
func (c *copied) RemoveTopic(string) {}
func (c *copied) Persist() error     { return nil }
func (c *copied) ForgetTopic(string) {}

// gated counts writes; each waits for the gate, and fails while fail says so.
type gated struct {
	Files
	gate   chan struct{}
	writes int
	fail   func(write int) bool
}

func (g *gated) WriteConfigFile(name string, content []byte) error {
	<-g.gate
	g.writes++ // the table writes one at a time
	if g.fail != nil && g.fail(g.writes) {
		return errors.New("no space")
	}
	return g.Files.WriteConfigFile(name, content)
}

func TestTopicsThatWaitTogetherAreMadeTogether(t *testing.T) {
	for name, c := range map[string]struct {
		fail           func(write int) bool
		failed, writes int
	}{
		"well":                  {nil, 0, 2},
		"a write of many fails": {func(write int) bool { return write == 2 }, 1, 2 + 98},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				files := memlog.New()
				table := open(t, files, DefaultReloadable())
				g := &gated{Files: files, gate: make(chan struct{}), fail: c.fail}
				table.files = g
				var failed atomic.Int32
				var all sync.WaitGroup
				for i := range 100 {
					all.Go(func() {
						if got, err := table.CreateOnSend("T"+strconv.Itoa(i), Template, 4, 0, anyone{}); err != nil {
							failed.Add(1)
						} else if got == nil {
							t.Error("made and not there")
						}
					})
					if i == 0 {
						synctest.Wait() // it writes
					}
				}
				synctest.Wait() // the others wait for their turn
				close(g.gate)
				all.Wait()
				require.Equal(t, []int{c.failed, c.writes}, []int{int(failed.Load()), g.writes})
				again, err := Open(DefaultSettings(), DefaultReloadable(), files, time.Now)
				require.NoError(t, err)
				require.Equal(t, table.Snapshot().Topics, again.Snapshot().Topics)
			})
		})
	}
}

func TestOmittedFieldsGetRocketMQDefaults(t *testing.T) {
	files := memlog.New()
	require.NoError(t, files.WriteConfigFile(fileName, []byte(`{"topicConfigTable":{"T":{"writeQueueNums":0},"N":null}}`)))
	table := open(t, files, DefaultReloadable())
	require.Equal(t, normal(Config{Name: "T", ReadQueues: 16, Perm: 6}), table.Get("T"))
	require.Nil(t, table.Get("N"))
}

// A replica's page is chosen under the lock that sends need.
func TestChoosingAPageEncodesNoTopic(t *testing.T) {
	const topics = 1000
	table := open(t, memlog.New(), DefaultReloadable())
	configs := make([]Config, topics)
	for i := range configs {
		configs[i] = queues("t"+strconv.Itoa(i), 8, PermRead)
	}
	require.NoError(t, table.PutAll(configs))
	require.Less(t, testing.AllocsPerRun(3, func() { table.page(changelog.Start) }), float64(topics/10))
	require.Zero(t, testing.AllocsPerRun(3, func() { table.view().Names() }), "the pages of a listing share one sort")
}

func TestSizeBoundsTheLongestTopic(t *testing.T) {
	const n = math.MinInt32
	for _, text := range []string{"", strings.Repeat("\x01", 1000)} {
		c := &Config{Name: text, ReadQueues: n, WriteQueues: n, Perm: n, SysFlag: n, FilterType: text, Attributes: map[string]string{text: text}}
		require.GreaterOrEqual(t, (&Snapshot{Topics: map[string]*Config{text: c}}).size(text), paging.Size(text, c))
	}
}

// anyone may create every topic.
type anyone struct{}

func (anyone) Check(string) error  { return nil }
func (anyone) Created(string, any) {}
