package results

import (
	"fmt"
	"html"
	"strings"
)

// Chart geometry in pixels.
const (
	margin, chartHeader = 20, 76
	panelWidth, columns = 290, 3
	panelHeader, rowGap = 10, 34
	labelWidth          = 70
	barLength, barPitch = 150, 19
)

// The chart paints its own background, so it stays legible where the page's theme differs from the browser's.
const chartStyle = `<style>
text{font:12px system-ui,sans-serif;fill:#1f2328}.bold{font-weight:600}.title{font-size:16px}
.page{fill:#fff}path{stroke:#1f2328}.Quorate{fill:#2f81f7}.Kafka{fill:#d9922e}.RocketMQ{fill:#3aa88a}.NATS{fill:#8c959f}
@media(prefers-color-scheme:dark){text{fill:#e6edf3}.page{fill:#0d1117}path{stroke:#e6edf3}}
</style>`

// Chart draws the peer comparison with one panel per workload and one row per heading.
func (f File) Chart() string {
	var panels strings.Builder
	y, bottom, column := chartHeader, chartHeader, 0
	for i, w := range f.Peers {
		if i > 0 && (w.Heading != f.Peers[i-1].Heading || column == columns) {
			y, column = bottom+rowGap, 0
		}
		fmt.Fprintf(&panels, "<g transform=\"translate(%d %d)\">\n", margin+column*panelWidth, y)
		bottom = max(bottom, y+w.draw(&panels))
		panels.WriteString("</g>\n")
		column++
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" role="img">
<title>Throughput of Quorate and its peers</title>
%[3]s
<rect class="page" width="100%%" height="100%%" rx="6"/>
<text class="bold title" x="%[4]d" y="26">Thousands of 1 KiB messages per second</text>
<text x="%[4]d" y="45">Bars are medians, lines span all passes, and the fastest system is bold. Each panel has its own scale.</text>
%[5]s</svg>
`, margin+columns*panelWidth, bottom+margin, chartStyle, margin, panels.String())
}

// draw writes the workload's panel and returns its height.
func (w Workload) draw(b *strings.Builder) int {
	fmt.Fprintf(b, "<text class=\"bold\">%s</text>\n", html.EscapeString(w.Heading+": "+w.label()))
	var highest float64
	for _, name := range products {
		highest = max(highest, w.Systems[name].Rate.High)
	}
	y, scale := panelHeader, barLength/highest
	for _, name := range products {
		s, ok := w.Systems[name]
		if !ok {
			continue
		}
		class := ""
		if name == w.fastest(products) {
			class = ` class="bold"`
		}
		low, high := labelWidth+int(s.Rate.Low*scale), labelWidth+int(s.Rate.High*scale)
		fmt.Fprintf(b, `<text%s y="%d">%s</text>`, class, y+11, name)
		fmt.Fprintf(b, `<rect class="%s" x="%d" y="%d" width="%.1f" height="14"/>`, name, labelWidth, y, s.Rate.Median*scale)
		fmt.Fprintf(b, `<path d="M%d %dH%d"/>`, low, y+7, high)
		fmt.Fprintf(b, "<text%s x=\"%d\" y=\"%d\">%s</text>\n", class, high+6, y+11, short(s.Rate.Median/1e3)+s.mark())
		y += barPitch
	}
	return y
}
