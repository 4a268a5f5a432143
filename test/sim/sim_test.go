package sim

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	seedFlag  = flag.Uint64("seed", 0, "run this seed alone")
	seedsFlag = flag.Int("seeds", 100, "how many seeds to run")
)

// worth says whether a run proves anything: enough acknowledged, and a fault had an effect.
func (w *World) worth() error {
	bitten := 0
	for _, n := range w.bitten {
		bitten += n
	}
	if w.history.acks < 200 || bitten == 0 {
		return fmt.Errorf("void run: %d acknowledged, %d faults bit", w.history.acks, bitten)
	}
	return nil
}

func TestSeeds(t *testing.T) {
	first, count := uint64(1), *seedsFlag
	if *seedFlag > 0 {
		first, count = *seedFlag, 1
	}
	valid, acks, degraded := 0, 0, 0
	bitten := map[string]int{}
	for seed := first; valid < count; seed++ {
		require.Less(t, seed, first+uint64(20*count), "too many void runs")
		w := New(Expand(seed))
		if err := w.Run(); err != nil {
			t.Fatalf("seed %d: %v\noptions %+v", seed, err, w.Options)
		}
		if *seedFlag == 0 && w.worth() != nil {
			continue
		}
		valid++
		acks += w.history.acks
		degraded += w.history.degraded
		for name, n := range w.bitten {
			bitten[name] += n
		}
		if valid%100 == 1 { // one in a hundred that prove something twice, the first always: the same seed is the same run
			again := New(Expand(seed))
			require.NoError(t, again.Run())
			require.Equal(t, w.Hash(), again.Hash(), "seed %d does not replay", seed)
		}
	}
	t.Logf("%d runs, %d acknowledged, %d of them degraded, faults that bit: %v", valid, acks, degraded, bitten)
	if *seedFlag == 0 {
		require.Positive(t, degraded)
		for _, sometimes := range []string{"kill", "lost bytes", "cut", "stall", "fsync error", "disk full", "delay", "truncation", "replica refuses", "ack timeout", "copies restored", "acting master start"} {
			require.Positive(t, bitten[sometimes], "%s never happened", sometimes)
		}
	}
}

// A seed at whose end of faults several links hold messages is the same run each time, too.
func TestLinksHealInOneOrder(t *testing.T) {
	first := New(Expand(111))
	require.NoError(t, first.Run())
	for range 8 {
		again := New(Expand(111))
		require.NoError(t, again.Run())
		require.Equal(t, first.Hash(), again.Hash())
	}
}

func TestEveryMutantIsCaught(t *testing.T) {
	for _, m := range []Mutant{AckOnReceipt, CountConnections, IgnoreGap, RetryFsync, HeadOfLine, PhantomReads, KeepTail, AnybodyActs} {
		t.Run(string(m), func(t *testing.T) {
			for seed := uint64(1); seed <= 400; seed++ {
				o := Expand(seed)
				o.Mutant = m
				if err := New(o).Run(); err != nil {
					t.Logf("caught by seed %d: %v", seed, err)
					return
				}
			}
			t.Fatal("survived 400 seeds: the checkers have a hole")
		})
	}
}

// A cut finds some of a stream on its way, and holds back what is sent meanwhile: both arrive in the order of sending.
func TestACutKeepsTheOrderOfAStream(t *testing.T) {
	w := New(Expand(1))
	var got []int
	say := func(n int) { w.send(masterID, 1, "word", func() { got = append(got, n) }) }
	link := w.links[[2]int{masterID, 1}]
	link.delay = 100 * time.Millisecond
	say(1)
	link.cut = true
	say(2)
	w.After(time.Second, "heal", func() { w.heal(masterID, 1); say(3) })
	for w.Next(2 * time.Second) {
	}
	require.Equal(t, []int{1, 2, 3}, got)
}
