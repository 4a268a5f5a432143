package exporter

import (
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// withLabels adds the labels of metricsLabel to every series. As in RocketMQ, a series' own label of the same name wins.
func withLabels(from prometheus.Gatherer, labels map[string]string) prometheus.GathererFunc {
	var pairs []*dto.LabelPair
	for name, value := range labels {
		pairs = append(pairs, &dto.LabelPair{Name: &name, Value: new(strings.ToValidUTF8(value, "_"))})
	}
	return func() ([]*dto.MetricFamily, error) {
		families, err := from.Gather()
		for _, family := range families {
			for _, m := range family.GetMetric() {
				for _, pair := range pairs {
					addLabel(m, pair)
				}
			}
		}
		return families, err
	}
}

func addLabel(m *dto.Metric, pair *dto.LabelPair) {
	i, found := slices.BinarySearchFunc(m.GetLabel(), pair.GetName(), func(l *dto.LabelPair, name string) int {
		return strings.Compare(l.GetName(), name)
	})
	if found || pair.GetName() == "le" && m.GetHistogram() != nil {
		return
	}
	m.Label = slices.Insert(slices.Clip(m.GetLabel()), i, pair) // a copy: collectors share their label slices
}
