package results

import (
	"fmt"
	"strings"
)

// Fill replaces the text between each "<!-- generated: NAME -->" and the next "<!-- end -->" of a Markdown page.
func (f File) Fill(page string) (string, error) {
	const end = "<!-- end -->"
	for name, table := range map[string]string{"rates": f.rateTable(), "cpu": f.cpuTable(), "ceiling": f.ceilingTable()} {
		begin := "<!-- generated: " + name + " -->"
		before, rest, _ := strings.Cut(page, begin)
		old, after, ok := strings.Cut(rest, end)
		if !ok || strings.Contains(old, "<!--") {
			return "", fmt.Errorf("the page needs %s followed by %s", begin, end)
		}
		page = before + begin + "\n\n" + table + "\n" + end + after
	}
	return page, nil
}

func (f File) rateTable() string {
	return table(f.Peers, strings.Join(products, " | ")+" | Quorate ÷ fastest peer", func(w Workload) []string {
		cells := w.cells(func(s System) string {
			return fmt.Sprintf("%s (%s–%s)%s", short(s.Rate.Median/1e3), short(s.Rate.Low/1e3), short(s.Rate.High/1e3), s.mark())
		}, products...)
		peer := w.fastest(products[1:])
		if peer == "" {
			return append(cells, "")
		}
		ratio := w.Systems[Quorate].Rate.Median / w.Systems[peer].Rate.Median
		if ratio < 1 {
			return append(cells, fmt.Sprintf("**%.2f, %s wins**", ratio, peer))
		}
		return append(cells, fmt.Sprintf("%.2f", ratio))
	})
}

func (f File) cpuTable() string {
	return table(f.Peers, strings.Join(products, " | "), func(w Workload) []string {
		return w.cells(func(s System) string { return short(s.CPU.Median) + s.mark() }, products...)
	})
}

// ceilingTable has only ratios: the comparison with the peers gives the rates.
func (f File) ceilingTable() string {
	return table(f.Ceiling, "Rate ÷ ceiling's | CPU per message ÷ ceiling's", func(w Workload) []string {
		return []string{w.Systems[Ceiling].RateRatio.String(), w.Systems[Ceiling].CPURatio.String()}
	})
}

func table(workloads []Workload, header string, row func(Workload) []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "| Workload | Load | %s |\n|%s\n", header, strings.Repeat("---|", 3+strings.Count(header, "|")))
	for _, w := range workloads {
		fmt.Fprintf(&b, "| %s | %s | %s |\n", w.Heading, w.label(), strings.Join(row(w), " | "))
	}
	return b.String()
}

// cells has an empty string for each system that did not run.
func (w Workload) cells(format func(System) string, names ...string) []string {
	cells := make([]string, len(names))
	for i, name := range names {
		if s, ok := w.Systems[name]; ok {
			cells[i] = format(s)
		}
	}
	return cells
}

func (w Workload) fastest(names []string) (best string) {
	for _, name := range names {
		if w.Systems[name].Rate.Median > w.Systems[best].Rate.Median {
			best = name
		}
	}
	return best
}

func (w Workload) label() string {
	if w.Busy {
		return w.Load + " †"
	}
	return w.Load
}

func (s System) mark() string {
	if s.WarmUp.Unsettled {
		return " ‡"
	}
	return ""
}

// short prints at least two significant digits of values from 0.1 up.
func short(v float64) string {
	switch {
	case v < 1:
		return fmt.Sprintf("%.2f", v)
	case v < 10:
		return fmt.Sprintf("%.1f", v)
	}
	return fmt.Sprintf("%.0f", v)
}
