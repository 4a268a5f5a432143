package lifetime

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/testkit/testseed"
	"github.com/quorate/quorate/test/cluster"
)

var (
	seedsFlag    = flag.Uint64("seeds", 4, "how many seeds to run, beginning with QUORATE_SEED")
	replayFlag   = flag.String("replay", "", "run one schedule, as a failure prints it: SEED or SEED:STEP,STEP,…")
	reduceFlag   = flag.Int("reduce", 60, "how many runs to spend on reducing a failed schedule")
	withoutFlag  = flag.String("without", "", "comma-separated names of actions to leave out")
	favorFlag    = flag.String("favor", "", "comma-separated names of actions that take every third step")
	growingFlag  = flag.Bool("growing", false, "skip the seeds that have only one replica group")
	bucketFlag   = flag.Bool("bucket", false, "skip the seeds that have no bucket")
	mirrorFlag   = flag.Bool("mirror", false, "skip the seeds that have no mirror")
	effectsFlag  = flag.Bool("effects", true, "add seeds until every kind of step has taken effect")
	hangFlag     = flag.Duration("hang", 5*time.Minute, "real time after which a run counts as hung: a goroutine spins or waits for a mutex")
	failuresFlag = flag.Int64("failures", 1, "after how many failed seeds no further one starts")
	traceFlag    = flag.Bool("trace", false, "print the steps of runs that pass")
	logsFlag     = flag.String("logs", "", "directory for the servers' logs of failed runs")
)

const (
	// scheduleSteps is the length of a schedule that is not reduced.
	scheduleSteps = 120
	// extraSeedsMax bounds the seeds that are added until every kind of action has taken effect.
	extraSeedsMax = 60
	// variants is the period in which seeds repeat whether they grow, have a bucket and have a mirror.
	variants = 8
)

// schedule selects steps of a seed. Each step draws from a generator of its own, so leaving one out does not change the others.
type schedule struct {
	seed     uint64
	ordinary bool // it is one of TestOrdinaryLife
	steps    []int
	favor    string    // see -favor
	until    []string  // if not empty, the run ends once these kinds of steps have taken effect
	last     *sickness // if not nil, it follows the steps
}

func wholeSchedule(seed uint64) schedule { return schedule{seed: seed}.whole() }

// whole selects every step.
func (s schedule) whole() schedule {
	length := scheduleSteps
	if s.ordinary {
		length = ordinarySteps
	}
	s.steps, s.favor = nil, *favorFlag
	for step := range length {
		s.steps = append(s.steps, step)
	}
	return s
}

func (s schedule) String() string {
	if len(s.steps) == len(s.whole().steps) {
		return strconv.FormatUint(s.seed, 10)
	}
	return fmt.Sprintf("%d:%s", s.seed, strings.ReplaceAll(strings.Trim(fmt.Sprint(s.steps), "[]"), " ", ","))
}

// flags repeat the schedule.
func (s schedule) flags() string {
	flags := "-run TestLifetime -replay " + s.String()
	if s.ordinary {
		flags = "-run TestOrdinaryLife -replay " + s.String()
	}
	if s.last != nil {
		return fmt.Sprintf("%s -then %s", flags, s.last.name)
	}
	if s.favor != "" {
		flags += fmt.Sprintf(" -favor '%s'", s.favor)
	}
	if *sickFlag != "" {
		flags += " -sick " + *sickFlag
	}
	return flags
}

// cutShort reports whether the steps that the schedule waits for have all taken effect.
func (s schedule) cutShort(w *world) bool {
	return len(s.until) > 0 && !slices.ContainsFunc(s.until, func(kind string) bool { return !w.happened(kind) })
}

// draw returns the action of a step.
func (s schedule) draw(w *world, step int, r *rand.Rand) action {
	a := pick(r, w.deck...)
	if s.favor != "" && step%3 == 0 {
		if favored, ok := w.named[pick(r, strings.Split(s.favor, ",")...)]; ok {
			return favored
		}
	}
	return a
}

func parseSchedule(t *testing.T, text string, whole func(seed uint64) schedule) schedule {
	t.Helper()
	seedText, stepsText, reduced := strings.Cut(text, ":")
	seed, err := strconv.ParseUint(seedText, 10, 64)
	require.NoError(t, err, "-replay")
	s := whole(seed)
	if !reduced {
		return s
	}
	s.steps = nil
	for field := range strings.FieldsFuncSeq(stepsText, func(r rune) bool { return r == ',' }) {
		step, err := strconv.Atoi(field)
		require.NoError(t, err, "-replay")
		s.steps = append(s.steps, step)
	}
	return s
}

// violation is a broken rule. Reduction keeps a schedule that breaks the same rule.
type violation struct{ rule, detail string }

// outcome is the result of one run.
type outcome struct {
	schedule   schedule
	violations []violation
	trace      []string
	effects    map[string]int
	tally      tally             // of messages
	points     tally             // of restore points
	reached    int               // how many steps ran
	logs       map[string]string // by server, of a failed run
}

func (o outcome) breaks(rule string) bool {
	return slices.ContainsFunc(o.violations, func(v violation) bool { return v.rule == rule })
}

func TestLifetime(t *testing.T) { runSeeds(t, wholeSchedule) }

// runSeeds runs the schedules that the flags select, and requires that they have exercised every kind of step.
func runSeeds(t *testing.T, whole func(seed uint64) schedule) {
	t.Helper()
	if *replayFlag != "" {
		s := parseSchedule(t, *replayFlag, whole)
		if *thenFlag != "" {
			s.last = sicknessNamed(t, *thenFlag)
		}
		check(t, s)
		return
	}
	var mu sync.Mutex
	var failures atomic.Int64
	effects, total, points := map[string]int{}, tally{}, pointBatch{}
	declared := map[uint64]map[string]int{} // the kinds of steps that each variant of a run has
	run := func(t *testing.T, s schedule) {
		t.Helper()
		if failures.Load() >= *failuresFlag || *growingFlag && !grows(s.seed) || *bucketFlag && !hasBucket(s.seed) || *mirrorFlag && !hasMirror(s.seed) {
			return
		}
		o := check(t, s)
		if t.Failed() {
			failures.Add(1)
		}
		mu.Lock()
		defer mu.Unlock()
		for kind, count := range o.effects {
			effects[kind] += count
		}
		declared[s.seed%variants] = o.effects
		if len(s.until) == 0 { // a run that favors some steps is no measure
			t.Log(o.tally)
			total.add(o.tally)
			if o.points.total() > 0 {
				t.Log(o.points.describe(pointsNoun))
				points = append(points, o.points)
			}
		}
	}
	first := testseed.Get(t)
	t.Run("seed", func(t *testing.T) {
		for seed := first; seed < first+*seedsFlag; seed++ {
			t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
				t.Parallel()
				run(t, whole(seed))
			})
		}
	})
	total.check(t)
	if !whole(first).ordinary {
		points.check(t, *seedsFlag)
	}
	if !*effectsFlag {
		return
	}
	// Goroutines are not scheduled by the seed, so no fixed number of seeds is sure to have every effect.
	seed := first + *seedsFlag
	for range extraSeedsMax {
		missing := slices.DeleteFunc(slices.Sorted(maps.Keys(effects)), func(kind string) bool { return effects[kind] > 0 })
		if t.Failed() || len(missing) == 0 {
			break
		}
		t.Logf("adding a seed for %q", missing)
		has := func(kind string) bool { _, ok := declared[seed%variants][kind]; return ok }
		for !has(missing[0]) {
			seed++
		}
		s := whole(seed)
		s.until = slices.DeleteFunc(missing, func(kind string) bool { return !has(kind) })
		s.favor = strings.Join(s.until, ",")
		run(t, s)
		seed++
	}
	for _, kind := range slices.Sorted(maps.Keys(effects)) {
		t.Logf("%7d %s", effects[kind], kind)
		if effects[kind] == 0 && !t.Failed() {
			t.Errorf("%q never took effect", kind)
		}
	}
}

// check runs a schedule, and reports a failure with the steps that matter.
func check(t *testing.T, s schedule) outcome {
	t.Helper()
	whole := play(t, s)
	if len(whole.violations) == 0 {
		if *traceFlag {
			t.Log(strings.Join(whole.trace, "\n"))
		}
		return whole
	}
	o := reduce(whole, *reduceFlag, func(s schedule) outcome { return play(t, s) })
	t.Errorf("%s\n%s\nrepeat with: go test ./test/lifetime %s -logs DIR", o.violations[0].rule, strings.Join(o.trace, "\n"), o.schedule.flags())
	if *logsFlag != "" {
		dir := filepath.Join(*logsFlag, strconv.FormatUint(s.seed, 10))
		if s.ordinary {
			dir += "-ordinary"
		}
		if s.last != nil {
			dir += "-" + s.last.name
		}
		require.NoError(t, os.RemoveAll(dir))
		require.NoError(t, os.MkdirAll(dir, 0o700))
		for server, log := range o.logs {
			require.NoError(t, os.WriteFile(filepath.Join(dir, server+".log"), []byte(log), 0o600))
		}
	}
	return whole
}

// reduce leaves out ever smaller runs of steps while the first broken rule stays broken.
func reduce(failed outcome, budget int, play func(schedule) outcome) outcome {
	rule := failed.violations[0].rule
	failed.schedule.steps = failed.schedule.steps[:failed.reached]
	for size := (failed.reached + 1) / 2; size > 0; size /= 2 {
		for at := 0; at < len(failed.schedule.steps) && budget > 0; budget-- {
			steps := failed.schedule.steps
			shorter := failed.schedule
			shorter.steps, shorter.until = slices.Concat(steps[:at], steps[min(at+size, len(steps)):]), nil
			o := play(shorter)
			if !o.breaks(rule) {
				at += size
				continue
			}
			failed = o
			failed.schedule.steps = o.schedule.steps[:o.reached]
		}
	}
	return failed
}

func play(t *testing.T, s schedule) (o outcome) {
	t.Helper()
	watchdog := time.AfterFunc(*hangFlag, func() {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("the fake clock has stopped; repeat with %s", s.flags())) //nolint:forbidigo // nothing else ends a bubble
	})
	defer watchdog.Stop()
	cluster.Run(t, cluster.FakeTime, func(_ *testing.T, rig *cluster.Cluster) {
		if s.ordinary {
			o = liveOrdinarily(rig, s)
		} else {
			o = live(rig, s)
		}
	})
	return o
}

func TestReductionKeepsOnlyTheStepsThatMatter(t *testing.T) {
	play := func(s schedule) outcome {
		o := outcome{schedule: s, reached: len(s.steps)}
		switch has := func(step int) bool { return slices.Contains(s.steps, step) }; {
		case has(7) && has(50) && has(51):
			o.violations = []violation{{rule: "lost"}}
		case has(90):
			o.violations = []violation{{rule: "another"}}
		}
		return o
	}
	reduced := reduce(play(wholeSchedule(3)), 1000, play).schedule
	require.Equal(t, "3:7,50,51", reduced.String())
	require.Equal(t, reduced, parseSchedule(t, reduced.String(), wholeSchedule))
}
