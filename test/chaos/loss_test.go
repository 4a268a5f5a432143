//go:build chaos

package chaos

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/testkit/lacking"
)

// lose drops so many percent of the packets to and from hosts, of all without any, at random; keep ends that.
func (l *lab) lose(percent int, hosts ...int) {
	l.t.Helper()
	l.nft("add table bridge loss")
	l.nft("add chain bridge loss drops")
	l.nft(fmt.Sprintf("add rule bridge loss drops numgen random mod 100 < %d counter drop", percent))
	l.nft("add chain bridge loss passing { type filter hook forward priority 0; }")
	if len(hosts) == 0 {
		l.nft("add rule bridge loss passing jump drops")
	}
	for _, host := range hosts {
		for _, way := range []string{"iifname", "oifname"} {
			l.nft("add rule bridge loss passing " + way + " " + l.port(host) + " jump drops")
		}
	}
}

func (l *lab) keep() {
	l.t.Helper()
	l.nft("delete table bridge loss")
}

// dropped is how many packets were lost since lose.
func (l *lab) dropped() (dropped int) {
	l.t.Helper()
	said := l.nft("list chain bridge loss drops")
	_, counted, _ := strings.Cut(said, "counter packets ")
	_, err := fmt.Sscan(counted, &dropped)
	require.NoError(l.t, err, said)
	return dropped
}

func (l *lab) nft(command string) string {
	l.t.Helper()
	out, err := l.tryNFT(command)
	require.NoError(l.t, err, "nft %s: %s", command, out)
	return out
}

func (l *lab) tryNFT(command string) (string, error) {
	out, err := exec.CommandContext(l.t.Context(), "nsenter", "--net=/run/netns/"+l.ns("sw"), "nft", command).CombinedOutput()
	return string(out), err
}

// needLoss ends a test where the kernel drops no packets at random on a bridge.
func (l *lab) needLoss() {
	l.t.Helper()
	for _, command := range []string{
		"add table bridge tried", "add chain bridge tried drops", "add rule bridge tried drops numgen random mod 100 < 1 counter drop",
		"add chain bridge tried passing { type filter hook forward priority 0; }", "delete table bridge tried",
	} {
		if out, err := l.tryNFT(command); err != nil {
			lacking.Skip(l.t, fmt.Sprintf("nft %s: %s", command, out))
		}
	}
}

// Row 37: packets are lost, of all connections alike. A group is slower then, down to where no connection gets on and nobody can
// be sure of anything; it holds no election after the other, and is whole by itself when that ends.
func TestLostPackets(t *testing.T) {
	needProgram(t, "nft")
	t.Parallel()
	g := newControlledGroup(t)
	g.lab.needLoss()
	loses := func(percent int, hosts func(m int) []int) func(m int) {
		return func(m int) { g.lab.lose(percent, hosts(m)...) }
	}
	everybody := func(int) []int { return nil }
	bites := func() {
		g.eventually("the fault did not bite", func() bool { return g.lab.dropped() > 30 })
	}
	slower := func(int, time.Time) {
		time.Sleep(shortLease)
		bites()
		g.acked(20)
	}
	// At one packet in five it is chance for how long a connection stands still: nothing is asked for meanwhile.
	still := func(int, time.Time) {
		time.Sleep(2 * shortLease)
		bites()
	}
	whole := func(int) {
		g.lab.keep()
		g.leads()
		g.untroubled(100)
	}
	g.rows(
		fault{"5 % of all packets are lost", loses(5, everybody), slower, whole},
		fault{"20 % to and from brokers", loses(20, func(int) []int { return g.brokerHosts(0, 1, 2) }), still, whole},
		fault{"50 % to and from a replica", loses(50, func(m int) []int { return g.brokerHosts((m + 1) % 3) }), slower, whole},
		fault{"50 % of all", loses(50, everybody), still, whole},
	)
}
