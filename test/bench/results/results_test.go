package results

import (
	"encoding/xml"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func workload(name string, order int, quorate, kafka float64) Workload {
	return Workload{Name: name, Heading: "A & B", Load: name, Order: order, Systems: map[string]System{
		Quorate: {Rate: Range{quorate, quorate / 2, quorate * 2}},
		Kafka:   {Rate: Range{kafka, kafka, kafka}, WarmUp: WarmUp{Unsettled: true}},
	}}
}

func TestUpdateReplacesOnlyItsWorkload(t *testing.T) {
	path := filepath.Join(t.TempDir(), "results.json")
	first, second, rerun := workload("a", 0, 2, 1), workload("b", 1, 4, 3), workload("a", 0, 6, 5)
	require.NoError(t, Update(path, false, first))
	for _, w := range []Workload{first, second, rerun} {
		require.NoError(t, Update(path, true, w))
	}
	got, err := Read(path)
	require.NoError(t, err)
	require.Equal(t, File{Peers: []Workload{rerun, second}, Ceiling: []Workload{first}}, got)
}

func TestRenderingShowsLosses(t *testing.T) {
	f := File{
		Peers:   []Workload{workload("a", 0, 60e3, 100e3)},
		Ceiling: []Workload{{Systems: map[string]System{Ceiling: {RateRatio: Range{0.3, 0.1, 0.5}, CPURatio: Range{3, 2, 4}}}}},
	}
	const rest = "<!-- generated: cpu --><!-- end --><!-- generated: ceiling --><!-- end -->"
	page, err := f.Fill("<!-- generated: rates -->stale<!-- end -->" + rest)
	require.NoError(t, err)
	require.NotContains(t, page, "stale")
	require.Contains(t, page, "| 60 (30–120) | 100 (100–100) ‡ |  |  | **0.60, Kafka wins** |")
	require.Contains(t, page, "| 0.30 (0.10–0.50) | 3.00 (2.00–4.00) |")

	_, err = f.Fill("<!-- generated: rates -->prose" + rest)
	require.Error(t, err, "a missing end marker must not delete prose")

	require.NoError(t, xml.Unmarshal([]byte(f.Chart()), new(struct{})))
	require.Regexp(t, `class="bold"[^>]*>Kafka<`, f.Chart())
}
