// Package results stores the published benchmark results and renders them as Markdown tables and an SVG chart.
package results

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
)

// Names of the measured systems.
const (
	Quorate  = "Quorate"
	Kafka    = "Kafka"
	RocketMQ = "RocketMQ"
	NATS     = "NATS"
	Ceiling  = "ceiling"
	Baseline = "baseline"
)

// products are the systems of the peer comparison, in display order.
var products = []string{Quorate, Kafka, RocketMQ, NATS}

// File holds the comparisons, which are measured separately.
type File struct {
	Peers    []Workload       `json:"peers"`
	Ceiling  []Workload       `json:"ceiling"`
	Overload map[string]Curve `json:"overload,omitzero"`
}

// Workload is the result of interleaved passes of several systems.
type Workload struct {
	Name      string            `json:"name"`
	Heading   string            `json:"heading"`
	Load      string            `json:"load"`
	Order     int               `json:"order"`
	Passes    int               `json:"passes"`
	Busy      bool              `json:"machineBusy,omitzero"`
	RoundTrip float64           `json:"roundTripMicros"`
	Fsync     float64           `json:"fdatasyncMicros"`
	Systems   map[string]System `json:"systems"`
}

// System is one system's result. The ratios divide Quorate's value by this system's, pass by pass.
type System struct {
	Rate      Range   `json:"messagesPerSecond"`
	CPU       Range   `json:"cpuMicrosPerMessage"`
	RateRatio Range   `json:"quorateRateRatio"`
	CPURatio  Range   `json:"quorateCpuRatio"`
	P50       float64 `json:"p50Micros"`
	P99       float64 `json:"p99Micros"`
	WarmUp    WarmUp  `json:"warmUp,omitzero"`
}

// WarmUp describes the warm-up of a JVM. Unsettled means that the time limit ended it.
type WarmUp struct {
	Seconds   float64 `json:"seconds"`
	Unsettled bool    `json:"unsettled,omitzero"`
}

// Range is the median, lowest and highest value of the passes.
type Range struct{ Median, Low, High float64 }

func (r Range) String() string { return fmt.Sprintf("%.2f (%.2f–%.2f)", r.Median, r.Low, r.High) }

// MarshalJSON drops digits that carry no information.
func (r Range) MarshalJSON() ([]byte, error) {
	return fmt.Appendf(nil, `{"median":%.3f,"low":%.3f,"high":%.3f}`, r.Median, r.Low, r.High), nil
}

// Read loads a results file.
func Read(path string) (f File, err error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return f, err
	}
	if err := json.Unmarshal(data, &f); err != nil {
		return f, fmt.Errorf("%s: %w", path, err)
	}
	return f, nil
}

// Update replaces one workload of the peer or ceiling comparison, and keeps all others.
func Update(path string, peers bool, w Workload) error {
	return update(path, func(f *File) {
		list := &f.Ceiling
		if peers {
			list = &f.Peers
		}
		*list = append(slices.DeleteFunc(*list, func(old Workload) bool { return old.Name == w.Name }), w)
		slices.SortFunc(*list, func(a, b Workload) int { return a.Order - b.Order })
	})
}

func update(path string, change func(*File)) error {
	f, err := Read(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	change(&f)
	data, err := json.MarshalIndent(f, "", "\t")
	if err != nil {
		return err
	}
	if err := os.WriteFile(path+".tmp", append(data, '\n'), 0o600); err != nil {
		return err
	}
	return os.Rename(path+".tmp", path)
}
