//go:build chaos

package chaos

import (
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Rows 32, 33, 39, 41, 46, 54: one direction between the master and a replica is silent, the replica vanishes without a word, its link
// is too narrow, its disk fails or stands still. It leaves the set, the master goes on with the other one, and it is back in the set
// by itself when that ends, or when it was started anew.
func TestReplicasThatFallBehind(t *testing.T) {
	needStrace(t)
	t.Parallel()
	g := newPatientGroup(t, map[string]string{"haSendHeartbeatInterval": "1000"}) // two without a word of the other are an end
	id := func(m int) int { one, _ := others(m); return one }
	replica := func(m int) *broker { return g.members[id(m)] }
	var ends func()
	silent := func(ways func(m int) (from, to int)) (bite func(int), shown func(int, time.Time), heal func(int)) {
		return func(m int) {
				ends = g.session(m, id(m))
				g.lab.mute(ways(m))
			}, func(m int, at time.Time) {
				ends()
				g.without(m, at)
			}, func(m int) { g.lab.unmute(ways(m)) }
	}
	down, downShows, downEnds := silent(func(m int) (from, to int) { return g.members[m].host, replica(m).host })
	up, upShows, upEnds := silent(func(m int) (from, to int) { return replica(m).host, g.members[m].host })
	var ailing *injection
	ails := func(fault string) func(int) {
		return func(m int) { ailing = inject(t, replica(m).PID(), "fdatasync,fsync", fault) }
	}
	gone := 0
	silence := func(m int) int { return g.printed(m, "peer heartbeat timeout", g.lab.addr(replica(m).host)+":") }
	g.rows(
		fault{"nothing of the master reaches a replica", down, downShows, downEnds},
		fault{"nothing of a replica reaches the master", up, upShows, upEnds},
		fault{"a replica vanishes without a word", func(m int) {
			gone = silence(m)
			g.lab.cut(replica(m).host)
			replica(m).Kill()
		}, func(m int, at time.Time) {
			g.eventually("the master keeps a session with nobody", func() bool { return silence(m) > gone })
			g.without(m, at)
		}, func(m int) {
			g.lab.heal(replica(m).host)
			g.start(id(m))
		}},
		fault{"a replica's link carries 100 kbit/s", func(m int) { g.lab.narrow(replica(m).host, 100) }, g.without, func(m int) { g.lab.widen(replica(m).host) }},
		fault{"an fsync of a replica fails", ails("error=EIO"), func(m int, at time.Time) {
			g.says(id(m), writeFailed)
			ailing.end()
			g.setIs(m, brokersHere-1)
			calm := time.Now()
			g.without(m, at)
			for e := range g.ledger.begun(calm) {
				require.NotEqual(t, "3", e.copies, "a replica whose fsync failed counts again: %+v", e)
			}
		}, func(m int) {
			replica(m).Kill()
			g.start(id(m))
		}},
		fault{"an fsync of a replica stalls", ails("delay_enter=20s"), g.without, func(int) { ailing.end() }},
	)
}

// Rows 38, 40, 56: the link to a replica takes up to two seconds each way, and jitters, which two of three copies do not notice; links
// are reset in the middle of whatever is under way; the master has no file descriptor left for another connection, and its replicas
// come back all the same.
func TestLinksOfAControlledGroup(t *testing.T) {
	t.Parallel()
	const files = 128
	var relays []*relay
	g := setup{lease: longLease, keys: unhurried(), files: files, own: func(l *lab, id int) map[string]string {
		port := strconv.Itoa(7000 + id)
		relays = append(relays, newRelay(t, l, port, l.addr(id+1)+":"+port))
		return map[string]string{"brokerIP2": l.addr(0), "haListenPort": port, "mappedFileSizeCommitLog": smallFiles["mappedFileSizeCommitLog"]}
	}}.start(t)
	var held []net.Conn
	g.rows(
		fault{"a replica's link takes 50 to 2,000 ms each way", func(m int) {
			one, _ := others(m)
			relays[m].weather.Store(&weather{late: distant, only: g.lab.addr(g.members[one].host)})
		}, func(m int, at time.Time) {
			g.goesOn(m, at)
			g.eventually("the fault did not bite", func() bool { return relays[m].delayed.Load() > 20 })
		}, func(m int) { relays[m].weather.Store(&weather{}) }},
		fault{"links are reset in the middle of a frame", func(m int) { relays[m].resetsAnywhere(g.group) }, g.goesOn, nil},
		fault{"too many open files", func(m int) {
			held = g.hold(m, 3*files)
			g.says(m, "open file limit reached")
		}, func(m int, at time.Time) {
			relays[m].reset() // there is room for replicas that come back
			g.copiesReach(brokersHere)
			grow(t, g.members[m].data, 2, g.members[m].Tail)
			g.goesOn(m, at)
			require.NotContains(t, g.members[m].Output(), "too many open files", "nothing ever lacked a descriptor")
		}, func(int) {
			for _, c := range held {
				require.NoError(t, c.Close())
			}
		}},
	)
}
