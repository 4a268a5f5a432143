package broker_test

import (
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/config"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/testkit/membucket"
)

// pendingTime is how long timers and delayed messages wait. It outlasts a failover.
const pendingTime = 20 * time.Second

// derivedRow exercises one derived state through its items: a timer, a lock, a popped message.
type derivedRow struct {
	configure  func() func(*config.Config) // optional; called once per group
	whileEmpty func(g *replicaGroup)       // optional
	prepare    func(g *replicaGroup)       // optional
	// open requires that exactly n items were finished and none is open, and opens the next. The returned function requires
	// that the item is still in force at the current master, and finishes it.
	open    func(g *replicaGroup, n int64) (finish func())
	finally func(g *replicaGroup) // optional

	retention retentionRule
	// needed means that an open item holds back the start of an empty RocketMQ replica.
	needed bool
}

// retentionRule is what retention does to the file of an open item.
type retentionRule int

const (
	outlivesFile    retentionRule = iota // the file is deleted and the item stays
	holdsFile                            // the file stays
	expiresWithFile                      // only the files of finished items may be deleted without loss
)

func derivedRows() map[string]derivedRow {
	return map[string]derivedRow{
		"timers":  {open: openScheduled("TIMER_DELAY_MS", fmt.Sprint(pendingTime.Milliseconds())), needed: true},
		"offsets": {open: openOffset},
		"POP":     {open: openPopped, prepare: func(g *replicaGroup) { g.fill(0, popBodies(4)...) }, retention: holdsFile, needed: true},
		"LMQs": {
			open: openLite, needed: true, configure: func() func(*config.Config) { return withLMQs },
			prepare: func(g *replicaGroup) { g.createParent(""); g.bind("lite") },
		},
		"delays":          {open: openScheduled(message.DelayTimeLevel, "1"), retention: holdsFile, needed: true},
		"transactions":    {open: openTransaction, retention: holdsFile, needed: true},
		"deduplication":   {open: openDeduplicated, retention: expiresWithFile},
		"deletions":       {open: openRecreated, retention: expiresWithFile},
		"hidden messages": {open: openPurged, retention: expiresWithFile},
		"users":           {open: openUser},
		"queue locks":     {open: openLock, needed: true},
		"queue ends":      {open: openQueueEnd},
		"archive":         {open: openArchived, configure: withBucket, finally: requireArchiveEqualsLog},
		"mirror":          {open: openMirrored, whileEmpty: beginMirror, retention: holdsFile, needed: true},
		"topics":          topicsRow(),
		"groups":          groupsRow(),
		"scaling":         scalingRow(),
		"request modes":   requestModesRow(),
		"quotas":          quotasRow(),
	}
}

// Every derived state goes through every event in the life of the CommitLog. An event returns how many items it finished.
func TestDerivedStates(t *testing.T) {
	t.Parallel()
	events := []struct {
		name string
		run  func(*replicaGroup, derivedRow) int64
	}{
		{"crash", throughCrash},
		{"promotion", throughPromotion},
		{"retention", throughRetention},
		{"late replica", throughLateReplica},
		{"truncation of the finish", throughTruncatedFinish},
		{"truncation of items", throughTruncatedItems(false)},
		{"truncation and overwrite", throughTruncatedItems(true)},
		{"restore", throughRestore},
	}
	rows, names := derivedRows(), broker.DerivedStateNames()
	require.Len(t, rows, len(names), "one row for each of %q", names)
	for i, name := range names {
		require.Contains(t, rows, name, "the derived state has no row")
		for j, event := range events {
			if testing.Short() && (i+j)%4 != 0 {
				continue
			}
			t.Run(name+"/"+event.name, func(t *testing.T) {
				t.Parallel()
				row := derivedRows()[name] // its functions share variables
				synctest.Test(t, func(t *testing.T) {
					var changes []func(*config.Config)
					if row.configure != nil {
						changes = append(changes, row.configure())
					}
					if event.name == "restore" {
						changes = append(changes, withBucket(), func(c *config.Config) { c.Live.Tier.BackupInterval = time.Second })
					}
					g := startGroup(t, changes...)
					g.createTopic("T", 1)
					if row.whileEmpty != nil {
						row.whileEmpty(g)
					}
					g.roll() // the log does not begin at 0
					g.runRetention()
					if row.prepare != nil {
						row.prepare(g)
					}
					row.open(g, event.run(g, row))()
					if row.finally != nil {
						row.finally(g)
					}
				})
			})
		}
	}
}

// openAcross opens item n, runs an event before a scheduled item can be due, and finishes the item.
func openAcross(g *replicaGroup, row derivedRow, n int64, event func()) int64 {
	began := time.Now()
	finish := row.open(g, n)
	event()
	require.Less(g, time.Since(began), pendingTime)
	finish()
	return n + 1
}

// powerCut restarts the group from its disks.
func (g *replicaGroup) powerCut() {
	members := g.up()
	g.crash(members...)
	for _, m := range members {
		g.boot(m)
	}
	g.settle()
}

// leaveTo crashes all other members, so that m becomes the master.
func (g *replicaGroup) leaveTo(m *member) {
	for _, other := range g.up() {
		if other != m {
			g.crash(other)
		}
	}
	g.settle()
}

func throughCrash(g *replicaGroup, row derivedRow) int64 {
	row.open(g, 0)()
	return openAcross(g, row, 1, g.powerCut)
}

func throughPromotion(g *replicaGroup, row derivedRow) int64 {
	row.open(g, 0)()
	return openAcross(g, row, 1, func() { g.leaveTo(g.members[1]) })
}

// expire runs retention on the file that the log ends in, which has the open item.
func (g *replicaGroup) expire(row derivedRow) {
	end := g.logEnd()
	g.roll()
	synctest.Wait()
	if row.needed {
		require.Less(g, g.b.Needed(), end)
	}
	g.runRetention()
	for _, m := range g.up() {
		require.Equal(g, row.retention == holdsFile, m.b.Store().Begin() < end, "whether %s kept the file", m.host)
	}
}

// The power cut makes the state depend on what retention has left.
func throughRetention(g *replicaGroup, row derivedRow) int64 {
	row.open(g, 0)()
	if row.retention == expiresWithFile {
		g.expire(row)
		return openAcross(g, row, 1, g.powerCut)
	}
	return openAcross(g, row, 1, func() {
		g.expire(row)
		g.powerCut()
	})
}

func throughLateReplica(g *replicaGroup, row derivedRow) int64 {
	row.open(g, 0)()
	if row.retention == expiresWithFile {
		g.expire(row)
	}
	return openAcross(g, row, 1, func() {
		if row.retention != expiresWithFile {
			g.expire(row)
		}
		g.leaveTo(g.join())
	})
}

// truncate runs lost on the master alone, and meanwhile on the replica after an unclean election. The former master then
// rejoins, truncates what lost wrote, and becomes the master again.
func (g *replicaGroup) truncate(lost, meanwhile func()) {
	first, second := g.members[0], g.members[1]
	g.leaveTo(first)
	lost()
	g.send("Filler", "lost", nil)
	time.Sleep(first.cfg.Offset.PersistInterval * 3) // snapshots now include what will be truncated
	g.crash(first)
	g.boot(second)
	g.settle()
	meanwhile()
	g.boot(first)
	g.settle()
	require.Positive(g, first.b.Store().Stats().CutBytes)
	g.leaveTo(first)
}

func throughTruncatedFinish(g *replicaGroup, row derivedRow) int64 {
	finish := row.open(g, 0)
	g.truncate(finish, func() {})
	finish()
	return 1
}

// With overwrite, the other master puts a new item where the truncated ones were. Without, it has nothing that could
// replace the former master's positions.
func throughTruncatedItems(overwrite bool) func(*replicaGroup, derivedRow) int64 {
	return func(g *replicaGroup, row derivedRow) (finished int64) {
		finish := func() {}
		g.truncate(func() {
			row.open(g, 0)()
			row.open(g, 1)
		}, func() {
			if overwrite {
				g.send("Filler", "shifts the item, so that a stale position cannot match it", nil)
				finish, finished = row.open(g, 0), 1
			}
		})
		finish()
		return finished
	}
}

// requireMessages checks the length of topic T.
func (g *replicaGroup) requireMessages(n int64) {
	g.Helper()
	g.awaitDispatch()
	require.Equal(g, n, g.maxOffset("T"))
}

func openScheduled(property, value string) func(*replicaGroup, int64) func() {
	return func(g *replicaGroup, n int64) func() {
		g.requireMessages(n)
		due := time.Now().Add(pendingTime)
		body := due.String()
		g.send("T", body, map[string]string{property: value})
		return func() {
			if time.Now().Before(due) {
				g.requireMessages(n)
			}
			time.Sleep(time.Until(due))
			g.await("the message is delivered", func() bool { return g.maxOffset("T") > n })
			g.requireMessages(n + 1)
			require.Equal(g, body, string(g.awaitRecord("T", n).Body))
		}
	}
}

// committed returns a consumer group's offset in topic T, or 0 if it has none.
func (g *replicaGroup) committed(group string) int64 {
	response := g.ask(&protocol.QueryConsumerOffsetRequest{ConsumerGroup: group, Topic: "T"}, nil)
	if response.Code == int32(protocol.QueryNotFound) {
		return 0
	}
	offset, err := strconv.ParseInt(response.Ext.Get("offset"), 10, 64)
	require.NoError(g, err)
	return offset
}

func openOffset(g *replicaGroup, n int64) func() {
	group := fmt.Sprint("g", n)
	require.LessOrEqual(g, g.committed(group), n, "the group would skip the next message")
	require.Equal(g, n, g.send("T", "x", nil).QueueOffset)
	g.awaitDispatch()
	for offset := range n + 1 { // after a lost tail, a commit of what the group has not pulled counts as stale
		g.ask(&protocol.PullMessageRequest{ConsumerGroup: group, Topic: "T", QueueOffset: offset, MaxMsgNums: 1, SysFlag: 4, Subscription: "*"}, nil)
	}
	g.must(&protocol.UpdateConsumerOffsetRequest{ConsumerGroup: group, Topic: "T", CommitOffset: n + 1}, nil, nil)
	time.Sleep(2 * g.cfg.Offset.PersistInterval) // a commit is copied and persisted periodically
	return func() {
		require.Equal(g, n+1, g.committed(group))
		g.requireMessages(n + 1)
	}
}

// openQueueEnd has no consumer offset from which the end could be repaired.
func openQueueEnd(g *replicaGroup, n int64) func() {
	require.Equal(g, n, g.send("T", "x", nil).QueueOffset)
	return func() { g.requireMessages(n + 1) }
}

func withBucket() func(*config.Config) {
	objects := &membucket.Bucket{}
	return func(c *config.Config) { c.Tier.Bucket.URL, c.Tier.Bucket.Replacement = "file:///bucket", objects }
}

// openArchived archives a message. The other master of a truncation may have done so at the same offsets.
func openArchived(g *replicaGroup, n int64) func() {
	body := time.Now().String()
	require.Equal(g, n, g.send("T", body, nil).QueueOffset)
	g.roll()
	g.awaitArchive()
	return func() { require.Contains(g, g.pulled(n), body) }
}

func (g *replicaGroup) pulled(offset int64) string {
	pull := &protocol.PullMessageRequest{ConsumerGroup: "g", Topic: "T", QueueOffset: offset, MaxMsgNums: 1, SysFlag: 4, Subscription: "*"}
	return string(g.must(pull, nil, nil).Body)
}

// requireArchiveEqualsLog reads every message before and after retention.
func requireArchiveEqualsLog(g *replicaGroup) {
	read := func() (all []string) {
		for offset := range g.maxOffset("T") {
			all = append(all, g.pulled(offset))
		}
		return all
	}
	before, end := read(), g.logEnd()
	g.roll()
	g.runRetention()
	require.GreaterOrEqual(g, g.b.Store().Begin(), end)
	require.Equal(g, before, read())
}

func openPopped(g *replicaGroup, n int64) func() {
	m := g.popper("g").take(fmt.Sprint("m", n))[0]
	return func() {
		p := g.popper("g")
		p.awaitLag(4-n, 1)
		p.ack(p.change(m, time.Hour))
		p.awaitLag(3-n, 0)
	}
}

func openTransaction(g *replicaGroup, n int64) func() {
	g.requireMessages(n)
	half := g.send("T", fmt.Sprint(n), map[string]string{message.TransactionPrepared: "true", message.ProducerGroup: "pg"})
	return func() {
		g.requireMessages(n)
		g.endTransaction(half, message.TransactionCommit)
		g.requireMessages(n + 1)
		require.Equal(g, fmt.Sprint(n), string(g.awaitRecord("T", n).Body))
	}
}

func openDeduplicated(g *replicaGroup, n int64) func() {
	send := attempt{body: fmt.Sprint(n)}
	g.requireMessages(n)
	first := g.try(send)
	require.Equal(g, n, first.QueueOffset)
	return func() {
		require.Equal(g, first, g.try(send))
		g.requireMessages(n + 1)
	}
}

func openUser(g *replicaGroup, n int64) func() {
	exists := func(n int64) bool {
		return len(g.must(&protocol.GetUserRequest{Username: fmt.Sprint("user", n)}, nil, nil).Body) > 0
	}
	for i := range n + 2 {
		require.False(g, exists(i), "user %d", i)
	}
	name := fmt.Sprint("user", n)
	g.must(&protocol.CreateUserRequest{Username: name}, protocol.UserInfo{Password: "a-long-password", UserType: "Normal"}, nil)
	return func() {
		require.True(g, exists(n))
		g.must(&protocol.DeleteUserRequest{Username: name}, nil, nil)
	}
}

func openLock(g *replicaGroup, n int64) func() {
	by := func(client string) protocol.LockBatchRequestBody {
		return protocol.LockBatchRequestBody{ConsumerGroup: "g", ClientID: client, MQSet: []protocol.MessageQueue{{Topic: "T", BrokerName: "b"}}}
	}
	granted := func(client string) bool {
		var response protocol.LockBatchResponseBody
		g.must(&protocol.LockBatchMqRequest{}, by(client), &response)
		return len(response.LockOKMQSet) > 0
	}
	owner := fmt.Sprint("owner", n)
	require.True(g, granted(owner))
	time.Sleep(2050 * time.Millisecond) // past the first checkpoint of a term and between two polls, which would rewrite the lock by chance
	return func() {
		require.False(g, granted("rival"))
		g.must(&protocol.UnlockBatchMqRequest{}, by(owner), nil)
	}
}
