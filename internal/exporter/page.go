package exporter

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// Page is one answer to a scrape by a collector that reads its figures when it is asked.
type Page struct {
	out       chan<- prometheus.Metric
	constant  prometheus.Labels
	seriesMax int
	series    map[string]int
	dropped   int64
}

// NewPage writes to out. constant labels are on every series; what is beyond seriesMax of one name is left out and counted.
func NewPage(out chan<- prometheus.Metric, constant prometheus.Labels, seriesMax int) *Page {
	return &Page{out: out, constant: constant, seriesMax: seriesMax, series: map[string]int{}}
}

// Labels of a series: name, value, name, value.
type Labels []string

func (l Labels) split() (names, values []string) {
	for i := 0; i+1 < len(l); i += 2 {
		names, values = append(names, l[i]), append(values, strings.ToValidUTF8(l[i+1], "_")) // some come from clients
	}
	return names, values
}

// Full reports whether a series of name would be left out, and counts it as such.
func (p *Page) Full(name string) bool {
	if p.series[name] < p.seriesMax {
		return false
	}
	p.dropped++
	return true
}

// Drop counts a series that the collector leaves out itself.
func (p *Page) Drop() { p.dropped++ }

// Dropped counts the series that were left out.
func (p *Page) Dropped() int64 { return p.dropped }

// Gauge shows a value that goes up and down.
func (p *Page) Gauge(name, help string, value float64, l Labels) {
	p.value(prometheus.GaugeValue, name, help, value, l)
}

// Counter shows a value that only grows.
func (p *Page) Counter(name, help string, value float64, l Labels) {
	p.value(prometheus.CounterValue, name, help, value, l)
}

// OneIf is how a figure says yes or no.
func OneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func (p *Page) value(kind prometheus.ValueType, name, help string, value float64, l Labels) {
	if p.Full(name) {
		return
	}
	names, values := l.split()
	p.send(name)(prometheus.NewConstMetric(prometheus.NewDesc(name, help, names, p.constant), kind, value, values...))
}

// Histogram shows how many values there were up to each bound.
func (p *Page) Histogram(name, help string, upTo map[float64]uint64, count uint64, sum float64, l Labels) {
	if p.Full(name) {
		return
	}
	names, values := l.split()
	p.send(name)(prometheus.NewConstHistogram(prometheus.NewDesc(name, help, names, p.constant), count, sum, upTo, values...))
}

func (p *Page) send(name string) func(prometheus.Metric, error) {
	return func(m prometheus.Metric, err error) {
		if err != nil {
			m = prometheus.NewInvalidMetric(prometheus.NewInvalidDesc(err), err) // the scrape logs it
		}
		p.series[name]++
		p.out <- m
	}
}
