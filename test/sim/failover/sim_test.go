package failover

import (
	"flag"
	"maps"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	seedFlag    = flag.Uint64("seed", 0, "run this seed alone")
	seedsFlag   = flag.Int("seeds", 300, "how many seeds to run")
	mutantSeeds = flag.Int("mutant-seeds", 150, "how many seeds a mutant may survive")
	aimedSeeds  = flag.Int("aimed-seeds", 3, "how many seeds of what a mutant meets the product runs")
	aimFlag     = flag.String("aim", "", "run TestSeeds with the faults that this mutant meets")
	fromFlag    = flag.Uint64("from", 1, "the first seed")
)

// inParallel runs seeds from first on until count of them are done, on all cores: each is a world of its own.
func inParallel(first uint64, count int, run func(seed uint64) (more bool)) {
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // a world is small, and makes garbage all the time
	var next atomic.Uint64
	var stop atomic.Bool
	next.Store(first)
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for !stop.Load() {
				seed := next.Add(1) - 1
				if seed >= first+uint64(count) {
					return
				}
				if !run(seed) {
					stop.Store(true)
				}
			}
		})
	}
	wg.Wait()
}

// processor is for how long this process had a core, all of them added up: what else the machine does does not count.
func processor(t *testing.T) time.Duration {
	t.Helper()
	var used syscall.Rusage
	require.NoError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &used))
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

func TestSeeds(t *testing.T) {
	first, count := *fromFlag, *seedsFlag
	if *seedFlag > 0 {
		first, count = *seedFlag, 1
	}
	var mu sync.Mutex
	seen, void, acks, replayed := map[string]int{}, 0, 0, 0
	simulated, began := time.Duration(0), processor(t)
	inParallel(first, count, func(seed uint64) bool {
		o := Expand(seed)
		if *aimFlag != "" {
			aim(&o, Mutant(*aimFlag))
		}
		w := New(o)
		if *seedFlag > 0 {
			w.trace = t.Logf
		}
		err := w.Run()
		again := uint64(0)
		if seed%100 == 1 { // one in a hundred twice: the same seed is the same run
			x := New(o)
			_ = x.Run() // it ends as the first did, or their hashes differ
			again = x.Hash()
		}
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			t.Errorf("seed %d: %v\noptions %+v", seed, err, w.Options)
			return false
		}
		if again != 0 && again != w.Hash() {
			t.Errorf("seed %d does not replay", seed)
		}
		if !w.worth() {
			void++
			return true
		}
		if again != 0 {
			replayed++
		}
		acks += len(w.truth.acked)
		simulated += w.Now
		for name, n := range w.seen {
			seen[name] += n
		}
		return true
	})
	took := processor(t) - began
	t.Logf("%d seeds (%d void), %v simulated in %v of one core: %d acknowledged, %d failovers, %.0f a minute on one core", count, void,
		simulated.Round(time.Second), took.Round(time.Millisecond), acks, seen["failover"], float64(seen["failover"])/took.Minutes())
	for _, name := range slices.Sorted(maps.Keys(seen)) {
		t.Logf("%6d %s", seen[name], name)
	}
	if count < 300 || t.Failed() {
		return
	}
	require.Less(t, void, count/5, "too many runs prove nothing")
	require.Positive(t, replayed, "no run that proves something was repeated")
	for _, sometimes := range sometimes {
		require.Positive(t, seen[sometimes], "%s never happened", sometimes)
	}
	for _, name := range faultNames {
		require.Positive(t, seen["fault: "+name], "%s never happened", name)
	}
	if count >= 3000 { // one copy, in memory, on a disk that stands still: the mutant UnflushedReport meets it in every run
		require.Positive(t, seen["report waits for the disk"], "no report waited for a disk")
		require.Positive(t, seen["a backup is refused by the Controllers"], "all backups were of the life that went on")
	}
}

// sometimes are what a run of many seeds must have seen.
var sometimes = []string{
	"early election", "struck: false hint during a change of the set",
	"failover under faults", "double failover", "truncation", "torn tail", "lost bytes", "shrink", "expand", "introduction failed", "lease ran out", "gate waits",
	"lease given back", "election waits", "unclean election", "append refused under the lock", "send failed after the append",
	"answer checked again and withheld", "alter unanswered", "stalled", "fsync error",
	"fsync error of a Controller", "replica refuses", "leadership of a Controller", "directory of a member of the set emptied", "cleaned",
	"an empty Controller has caught up", "a copy joins anew", "a damaged Controller refuses to start",
	"a broker without its epoch file refuses to start", "below the master's first byte", "corrupt middle", "mended by a peer", "redelivery", "progress after a failover", "a store was removed and copied anew",

	"struck: elected then power loss", "struck: pause before an answer", "struck: answer to a change of the set is lost",
	"struck: power loss of a replica that was counted", "struck: stopped while a heartbeat is on its way",
	"struck: a Controller stops before it tells", "struck: the voter starts anew", "struck: a change of the set outlives its leader",
	"struck: a change of the set reaches its leader alone", "struck: a change of the set commits and its master is cut off",
	"struck: a removal is asked for by who is cut off", "struck: power loss of the master as the set changes",
	"struck: power loss while a small file is replaced", "struck: power loss while a file is made", "struck: stops when it cuts its log", "struck: the voter comes back with an empty directory",
}

// TestTheProductPassesWhatMutantsMeet: what catches a mutant finds nothing without it.
func TestTheProductPassesWhatMutantsMeet(t *testing.T) {
	for _, m := range Mutants {
		t.Run(string(m), func(t *testing.T) {
			inParallel(*fromFlag, *aimedSeeds, func(seed uint64) bool {
				o := Expand(seed)
				aim(&o, m)
				err := New(o).Run()
				if err != nil {
					t.Errorf("seed %d: %v\noptions %+v", seed, err, o)
				}
				return err == nil
			})
		})
	}
}

func TestEveryMutantIsCaught(t *testing.T) {
	for _, m := range Mutants {
		t.Run(string(m), func(t *testing.T) {
			var mu sync.Mutex
			caught, by := uint64(0), error(nil)
			inParallel(1, *mutantSeeds, func(seed uint64) bool {
				o := Expand(seed)
				o.Mutant = m
				aim(&o, m)
				err := New(o).Run()
				mu.Lock()
				defer mu.Unlock()
				if err != nil && (caught == 0 || seed < caught) {
					caught, by = seed, err
				}
				return err == nil
			})
			if caught == 0 {
				t.Fatalf("survived %d seeds: the checkers have a hole", *mutantSeeds)
			}
			t.Logf("caught by seed %d: %v", caught, by)
		})
	}
}

// aim has a run meet what a mutant is weak against: else it would take more seeds than a short test has.
func aim(o *Options, m Mutant) {
	o.Unclean = false
	o.Drift = min(o.Drift, driftWithin)
	if o.Seed%4 == 0 {
		return
	}
	if f := aims[m]; f.faults != nil {
		o.Faults = f.faults
		if f.policy != 0 {
			o.Policy, o.MinInSync = f.policy, 1
		}
	}
	aimEarly(o, m)
	if m == UnflushedReport {
		o.SyncFlush = false
	}
	if m == NarrowCompare {
		o.Base, o.Spread = 1<<32-int64(2500+o.Seed%8*250), 40
	}
}

// aimEarly turns early election on for its own mutants, with a lease that outlasts an election, and off for most runs of the others.
func aimEarly(o *Options, m Mutant) {
	switch m {
	case EarlyUnsupported, EarlyOneCopy, EarlyUnclean, EarlyOlderLease, AckOnLease, StaleCorrection:
		o.Silence, o.Mixed, o.Unclean = time.Second, m == EarlyUnsupported || m == EarlyOlderLease, m == EarlyUnclean
		o.Terms, o.Pace = terms(10*time.Second, 2*time.Second, 200*time.Millisecond), 10*time.Second
	default:
		if o.Seed%4 != 3 {
			o.Silence = 0
		}
	}
}

// aims are what each mutant is weak against: faults, and a policy where it matters (−1: all).
var aims = map[Mutant]struct {
	policy int
	faults []string
}{
	EarlyUnsupported:    {2, []string{hiddenMaster}},
	EarlyOneCopy:        {1, []string{hiddenMaster}},
	EarlyUnclean:        {2, []string{minorityReplica}},
	EarlyOlderLease:     {2, []string{twoElections}},
	AckOnLease:          {2, []string{hiddenMaster}},
	StaleCorrection:     {2, []string{hiddenMaster}},
	NoFloor:             {2, []string{bothReplicas}},
	LateAddition:        {-1, []string{"a change of the set commits and its master is cut off", "kill master", "kill replica"}},
	EarlyRemoval:        {-1, []string{"a removal is asked for by who is cut off"}},
	CarelessShrink:      {2, []string{"one replica is slow, another goes, then the master"}},
	RefusedIsUndone:     {-1, []string{"a change of the set outlives its leader", "kill master", "kill replica"}},
	NoFence:             {2, []string{"an operator elects another behind the master's back"}},
	EarlyFence:          {2, []string{"an operator elects another behind the master's back"}},
	FewerCopies:         {2, []string{"cut off master and replica", "slow link", "kill replica"}},
	NoQuorum:            {2, []string{"cut off master and replica", "slow link", "kill replica", "stop and continue master", "fsync of a replica stalls", "nothing of the master reaches Controllers"}},
	UnflushedElection:   {2, []string{"a disk is slow, the master goes, and power does where the next is elected"}},
	UnflushedReport:     {1, []string{"fsync of the master stalls, its replicas are cut off, and an operator elects one of them"}},
	NarrowCompare:       {2, []string{"a disk is slow, the master goes, and power does where the next is elected"}},
	NoRecheck:           {0, []string{"pause before an answer"}},
	NoSettleCheck:       {0, []string{"cut off master", "nothing of the master reaches Controllers", "suspend master"}},
	MonotonicClock:      {0, []string{"suspend master"}},
	WallClock:           {0, []string{"wall clock steps", "cut off master"}},
	CutMiddle:           {2, []string{"a bit of a replica's log flips", "kill master", "slow link"}},
	LeaseFromReceipt:    {0, []string{"stopped while a heartbeat is on its way"}},
	NoGate:              {0, []string{"an operator elects another behind the master's back"}},
	ForgetfulLeader:     {0, []string{"an operator elects another behind the master's back"}},
	UnverifiedGrant:     {0, []string{"cut off with the leading Controller, which is suspended"}},
	EarlyRelease:        {0, []string{"stop master while it hears no Controller"}},
	TruncateByOffset:    {0, []string{"much is sent to a master that is cut off, and it stops when it cuts its log", "cut off master with a client"}},
	OldMaster:           {0, []string{"a Controller stops before it tells", "slow Controllers", "kill master", "nothing of Controllers reaches the master"}},
	MemoryTruncation:    {2, []string{"much is sent to a master that is cut off, and it stops when it cuts its log"}},
	VolatilePromise:     {0, []string{"kill all brokers", "an operator elects another behind the master's back", "crash loop"}},
	LedAgain:            {0, []string{"power loss of the master", "cut off master with a client", "crash loop", "power loss of all"}},
	RetryFsync:          {0, []string{"fsync of the master fails", "fsync of a replica fails", "power loss of all"}},
	NoDirSync:           {0, []string{"power loss of the master", "power loss of all"}},
	DoubleVote:          {0, []string{"a voter starts anew while its candidate is cut off", "kill leading Controller"}},
	CommitByOne:         {0, []string{"a change of the set reaches its leader alone", "kill replica"}},
	OwnClock:            {0, []string{"kill master"}},
	AnyStore:            {2, []string{"a replica comes back with an old backup", "kill master", "slow link", "cut off replica"}},
	NoRecall:            {0, []string{"the leading Controller is suspended, and who votes for the next comes back with an empty directory"}},
	AckOnReceipt:        {0, []string{"power loss of a replica that was counted", "power loss of all"}},
	ConfirmWithoutLease: {0, []string{"power loss of all", "cut off master with a client", "kill master"}},
}

// A cut finds some of a stream on its way, and holds back what is sent meanwhile: both arrive in the order of sending.
func TestACutKeepsTheOrderOfAStream(t *testing.T) {
	w := New(Expand(1))
	from, to := w.brokers[0].process, w.brokers[1].process
	from.up, to.up = true, true
	var got []int
	say := func(n int) { w.send(from, to, true, "word", func() { got = append(got, n) }) }
	link := w.links[[2]int{from.place, to.place}]
	link.delay = 100 * time.Millisecond
	say(1)
	w.cut(from.place, to.place, time.Second)
	say(2)
	w.After(time.Second, "after the cut", func() { say(3) })
	for w.Next(2 * time.Second) {
	}
	if !slices.Equal(got, []int{1, 2, 3}) {
		t.Fatalf("arrived: %v", got)
	}
}
