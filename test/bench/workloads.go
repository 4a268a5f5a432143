package main

import (
	"fmt"
	"path"
	"slices"

	"github.com/quorate/quorate/test/bench/load"
)

const bodyBytes = 1024

// traffic is what clients do in a workload.
type traffic struct {
	name, title string
	shape       load.Shape
	batch       int // messages per request
	consume     bool
}

var (
	concurrent = traffic{name: "64x1", title: "64 × 1", shape: load.Shape{Connections: 64, Window: 1}, batch: 1}
	pipelined  = traffic{name: "1x64", title: "1 × 64", shape: load.Shape{Connections: 1, Window: 64}, batch: 1}
	batched    = traffic{name: "batch", title: "batches of 64", shape: load.Shape{Connections: 4, Window: 1}, batch: 64}
	saturating = traffic{name: "4x64", title: "4 × 64", shape: wide, batch: 1}
	sequential = traffic{name: "1x1", title: "1 × 1", shape: load.Shape{Connections: 1, Window: 1}, batch: 1}
	smallReads = traffic{name: "consume-32", title: "32 per request", batch: 32, consume: true}
	largeReads = traffic{name: "consume-1024", title: "1,024 per request", batch: 1024, consume: true}
)

// modes are ordered by copies, so that consecutive ones can share a Kafka cluster.
var modes = []mode{cached, flushed, pair, pairSafe, trio, trioSafe}

type workload struct {
	mode mode
	traffic
}

func (w workload) String() string { return w.mode.String() + "/" + w.name }

func (w workload) heading() string {
	if w.consume {
		return "Consume"
	}
	copies := "1 copy"
	if w.mode.copies > 1 {
		copies = fmt.Sprint(w.mode.copies, " copies")
	}
	if w.mode.flush {
		return "Sync flush, " + copies
	}
	return "Async flush, " + copies
}

// workloads lists all workloads in the order of the published tables.
func workloads() (all []workload) {
	for _, m := range modes {
		for _, t := range []traffic{concurrent, pipelined, batched, saturating, sequential} {
			all = append(all, workload{m, t})
		}
	}
	return append(all, workload{cached, smallReads}, workload{cached, largeReads})
}

// published reports whether w is in the default comparison with the peers, or else with the ceiling.
func (w workload) published(peers bool) bool {
	single := w.traffic == concurrent || w.traffic == pipelined
	if !peers {
		return single && w.mode.copies <= 2
	}
	return w.mode != trioSafe && (single || w.consume || w.traffic == batched && w.mode.copies != 2)
}

// peerFigures are part of the default comparison with the peers.
var peerFigures = []string{"cluster", "serial"}

// choose resolves command-line arguments. Without any, it returns the published workloads.
func choose(args []string, peers bool) (chosen []workload, others []figure, err error) {
	if len(args) == 0 {
		args = []string{""}
	}
	for _, arg := range args {
		known := false
		for _, w := range workloads() {
			match, err := path.Match(arg, w.String())
			if err != nil {
				return nil, nil, fmt.Errorf("%q: %w", arg, err)
			}
			if match || w.published(peers) && slices.Contains([]string{"", "all", w.mode.String()}, arg) {
				chosen, known = append(chosen, w), true
			}
		}
		for _, f := range figures {
			if arg == f.id || arg == "all" || arg == "" && peers && slices.Contains(peerFigures, f.id) {
				others, known = append(others, f), true
			}
		}
		if !known {
			return nil, nil, fmt.Errorf("no workload matches %q; `go run . list` shows the names", arg)
		}
	}
	return chosen, others, nil
}
