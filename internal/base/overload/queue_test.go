package overload

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	step     = 10 * time.Millisecond
	capacity = 20 // sends per step
)

// app is a sender in a simulation, with the outcomes of its sends.
type app struct {
	Sender
	inFlight, inTime, late, refused int
}

// server drains its sends in order of arrival, in simulated time.
type server struct {
	shed    Counter
	queue   *Queue
	now     time.Time
	waiting []waiting
}

type waiting struct {
	from *app
	at   time.Time
}

func newServer() *server {
	s := &server{}
	s.queue = NewQueue(&s.shed)
	s.now = s.queue.began
	return s
}

func (s *server) offer(from *app, sends int) {
	for range sends {
		if s.queue.Admit(&from.Sender, Send{Cost: 1, Timeout: AssumedTimeout}, s.now) == Admitted {
			s.waiting = append(s.waiting, waiting{from, s.now})
			from.inFlight++
		} else {
			from.refused++
		}
	}
}

// run calls each once per step, and then serves as many sends as it returns.
func (s *server) run(d time.Duration, each func(i int) int) {
	for i := range int(d / step) {
		n := min(each(i), len(s.waiting))
		s.now = s.now.Add(step)
		for _, w := range s.waiting[:n] {
			s.queue.Served(1)
			if w.from.inFlight--; s.now.Sub(w.at) > AssumedTimeout {
				w.from.late++
			} else {
				w.from.inTime++
			}
		}
		s.waiting = s.waiting[n:]
	}
}

func TestAFloodIsShedAndAQuietSenderServed(t *testing.T) {
	for _, factor := range []int{2, 5} {
		s, flood, quiet := newServer(), &app{}, &app{}
		load := func(int) int {
			s.offer(flood, factor*capacity)
			s.offer(quiet, 1)
			return capacity
		}
		s.run(8*time.Second, load)
		if factor == 2 {
			require.Zero(t, flood.late+quiet.late+quiet.refused, "as the flood begins")
		}
		*flood, *quiet = app{Sender: flood.Sender}, app{Sender: quiet.Sender}
		s.run(time.Minute, load)
		require.Equal(t, capacity*int(time.Minute/step), flood.inTime+quiet.inTime, "the server is never idle, and nothing is late")
		require.Zero(t, quiet.refused)
		require.True(t, s.shed.Shedding(s.now))

		shed := s.shed.Total()
		s.run(time.Second, func(int) int { return capacity })
		s.run(remembered, func(int) int {
			s.offer(flood, capacity/2)
			return capacity
		})
		require.Equal(t, shed, s.shed.Total(), "after the flood")
		require.False(t, s.shed.Shedding(s.now))
		require.Zero(t, s.queue.InFlight())
	}
}

func TestSendersShareTheCapacityEvenly(t *testing.T) {
	s, heavy, heavier := newServer(), &app{}, &app{}
	s.run(time.Minute, func(int) int {
		s.offer(heavier, 4*capacity)
		s.offer(heavy, capacity)
		return capacity
	})
	require.InEpsilon(t, heavier.inTime, heavy.inTime, 0.25)
}

func TestNothingIsRefusedThatWouldSucceed(t *testing.T) {
	const usual = capacity * 8 / 10
	at := func(seconds float64) int { return int(seconds * float64(time.Second/step)) }
	for name, each := range map[string]func(s *server, a *app, i int) int{
		"a burst of two seconds' capacity": func(s *server, a *app, i int) int {
			if s.offer(a, usual); i == at(3) {
				s.offer(a, capacity*at(2))
			}
			return capacity
		},
		"a stall of 2.5 s": func(s *server, a *app, i int) int {
			if s.offer(a, usual); i >= at(3.1) && i < at(5.6) {
				return 0
			}
			return capacity
		},
		"a burst during a stall": func(s *server, a *app, i int) int {
			if s.offer(a, 1); i == at(4.5) {
				s.offer(a, capacity*at(1))
			}
			if i >= at(3.1) && i < at(5.1) {
				return 0
			}
			return capacity
		},
		"a slow fsync that commits any amount": func(s *server, a *app, i int) int {
			if s.offer(a, 1); i == at(5) {
				s.offer(a, 100_000)
			}
			if i%at(0.2) != 0 {
				return 0
			}
			return math.MaxInt
		},
		"producers that wait for their acknowledgements": func(s *server, a *app, _ int) int {
			s.offer(a, capacity*at(2.5)-a.inFlight)
			return capacity
		},
	} {
		s, a := newServer(), &app{}
		s.run(30*time.Second, func(i int) int { return each(s, a, i) })
		require.Zero(t, a.refused+a.late, name)
		require.Positive(t, a.inTime, name)
	}
}

func TestRandomLoadThatFitsIsNeverRefused(t *testing.T) {
	for seed := range uint64(50) {
		random, s, a, stalled := rand.New(rand.NewPCG(seed, 0)), newServer(), &app{}, 0
		s.run(time.Minute, func(int) int {
			sends := random.IntN(capacity * 16 / 10)
			if random.IntN(300) == 0 {
				sends = random.IntN(100 * capacity)
			}
			s.offer(a, min(sends, 100*capacity-a.inFlight)) // a second's work
			if stalled--; stalled < -300 && random.IntN(100) == 0 {
				stalled = random.IntN(150)
			}
			if stalled > 0 {
				return 0
			}
			return capacity
		})
		require.Zero(t, a.refused+a.late, "seed %d", seed)
	}
}

func TestFailedSendsAreNoRateOfDraining(t *testing.T) {
	s, a := newServer(), &app{}
	s.run(20*time.Second, func(i int) int {
		if s.offer(a, capacity); time.Duration(i)*step >= AssumedTimeout {
			s.queue.Dropped(capacity)
		}
		return 0
	})
	require.Zero(t, a.refused, "a replica group without a master is not overloaded")
}

func TestASendThatHasWaitedTooLongIsRefused(t *testing.T) {
	s := newServer()
	require.Equal(t, Admitted, s.queue.Admit(&Sender{}, Send{Cost: 1, Waited: 2600 * time.Millisecond, Timeout: AssumedTimeout}, s.now))
	require.Equal(t, Refused, s.queue.Admit(&Sender{}, Send{Cost: 1, Waited: 2900 * time.Millisecond, Timeout: AssumedTimeout}, s.now))
	require.Equal(t, Admitted, s.queue.Admit(&Sender{}, Send{Cost: 1, Waited: 8 * time.Second, Timeout: 10 * time.Second}, s.now))
	require.EqualValues(t, 1, s.shed.Total())
}

func TestOnlyALastingStormOfLateSendsSwampsAServer(t *testing.T) {
	for name, c := range map[string]struct {
		lasts         time.Duration
		waited        time.Duration
		late, senders int // per step
		want          bool
	}{
		"refusals that come too late": {2 * time.Second, AssumedTimeout, 4 * capacity, 1, true},
		"refusals in time, briefly":   {2 * time.Second, 2800 * time.Millisecond, 4 * capacity, 1, false},
		"refusals in time, for long":  {6 * time.Second, 2800 * time.Millisecond, 4 * capacity, 4, true},
		"a fast sender":               {6 * time.Second, 2800 * time.Millisecond, 4 * capacity, 1, false},
		"a moment":                    {tick, AssumedTimeout, 40 * capacity, 1, false},
		"twice the capacity":          {10 * time.Second, AssumedTimeout, capacity, 1, false},
		"few from each of many":       {10 * time.Second, AssumedTimeout, 4 * capacity, 1000, false},
	} {
		s, served, senders, swamped := newServer(), &app{}, make([]Sender, c.senders), false
		s.run(2*time.Second+c.lasts, func(i int) int {
			s.offer(served, capacity)
			for n := 0; n < c.late && time.Duration(i)*step >= 2*time.Second; n++ {
				v := s.queue.Admit(&senders[(i*c.late+n)%c.senders], Send{Cost: 1, Waited: c.waited, Timeout: AssumedTimeout}, s.now)
				swamped = swamped || v == Swamped
			}
			return capacity
		})
		require.Equal(t, c.want, swamped, name)
	}
}

func TestAfterClosingOnlyAHeavyUnscreenedSenderIsClosedAtOnce(t *testing.T) {
	s, late := newServer(), Send{Cost: 1, Waited: 2400 * time.Millisecond, Timeout: AssumedTimeout}
	s.queue.pressure = pressureSwamped
	require.Equal(t, Swamped, s.queue.Admit(&Sender{load: 1000, sends: 1000}, late, s.now))
	large, from := late, &Sender{load: 1000, sends: 1}
	large.Cost = Cost(4 << 20)
	for range 24 {
		require.Equal(t, Refused, s.queue.Admit(from, large, s.now), "threads that wait for their large sends")
	}
	require.Equal(t, Refused, s.queue.Admit(&Sender{load: 400, sends: 400}, late, s.now))
	require.Equal(t, Admitted, s.queue.Admit(&Sender{load: 10}, late, s.now))
	late.Screened = true
	require.Equal(t, Admitted, s.queue.Admit(&Sender{load: 1000}, late, s.now))
	late.Waited = AssumedTimeout
	require.Equal(t, Refused, s.queue.Admit(&Sender{load: 1000, sends: 1000}, late, s.now))
}

func TestAgeIgnoresTheOffsetOfThePeersClock(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	for _, offset := range []time.Duration{0, time.Hour, -time.Hour} {
		var c Clock
		age := func(sent, read time.Duration, frozen bool) time.Duration {
			return c.Age(now.Add(sent+offset).UnixMilli(), now.Add(read), frozen)
		}
		require.Zero(t, age(0, 0, false))
		for _, frozen := range []bool{true, false} {
			require.Equal(t, 2*time.Second, age(time.Second, 3*time.Second, frozen))
		}
		for at := time.Duration(0); at < 10*offsetLifetime; at += 2 * offsetLifetime {
			require.Equal(t, 2*time.Second, age(at, at+2*time.Second, true), "under overload")
		}
		age(10*offsetLifetime, 10*offsetLifetime+2*time.Second, false)
		require.Zero(t, age(12*offsetLifetime, 12*offsetLifetime+2*time.Second, false), "the peer's clock was set back")
	}
	var c Clock
	for _, sent := range []int64{math.MaxInt64, 1, math.MinInt64} {
		require.GreaterOrEqual(t, c.Age(sent, now, false), time.Duration(0))
	}
}
