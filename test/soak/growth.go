package soak

import "slices"

// Resource is a quantity that must not grow by more than Share of its early level plus Slack.
type Resource struct {
	Name         string
	Share, Slack float64
}

// The resources that are checked.
var (
	Heap        = Resource{"Heap MiB", 0.10, 3}
	Resident    = Resource{"RSS MiB", 0.25, 8}
	Goroutines  = Resource{"Goroutines", 0.05, 10}
	Descriptors = Resource{"Descriptors", 0.05, 10}
)

// Compare returns the levels in the second and the last quarter of at least four samples. The first quarter is warm-up.
func (r Resource) Compare(samples []float64) (early, late float64, flat bool) {
	quarter := len(samples) / 4
	early, late = level(samples[quarter:2*quarter]), level(samples[len(samples)-quarter:])
	return early, late, late <= early*(1+r.Share)+r.Slack
}

// level is the lower quartile, because a fault leaves extra connections open until their idle timeout.
func level(samples []float64) float64 {
	return slices.Sorted(slices.Values(samples))[len(samples)/4]
}
