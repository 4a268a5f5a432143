package results

import (
	"fmt"
	"strings"
)

// Curve is one system's sends under overload, as multiples of its capacity.
type Curve struct {
	Capacity     float64   `json:"capacityPerSecond"`
	Offered      []float64 `json:"offered"`
	Acknowledged []float64 `json:"acknowledgedInTime"`
}

// UpdateCurve replaces the curve of one system, and keeps all else.
func UpdateCurve(path, system string, c Curve) error {
	return update(path, func(f *File) {
		if f.Overload == nil {
			f.Overload = map[string]Curve{}
		}
		f.Overload[system] = c
	})
}

// OverloadChart draws the acknowledged sends against the offered ones.
func (f File) OverloadChart() string {
	const left, base, perOffered, perAcknowledged, offeredMax = 60.0, 310.0, 110, 180, 5
	var b strings.Builder
	for n := range offeredMax + 1 {
		fmt.Fprintf(&b, "<text x=\"%.0f\" y=\"%.0f\" text-anchor=\"middle\">%d×</text>\n", left+float64(n)*perOffered, base+18, n)
	}
	for _, level := range []float64{0, 0.25, 0.5, 0.75, 1} {
		y := base - level*perAcknowledged
		fmt.Fprintf(&b, "<path d=\"M%.0f %.0fh%d\" opacity=\".2\"/><text x=\"%.0f\" y=\"%.0f\" text-anchor=\"end\">%g</text>\n", left, y, offeredMax*perOffered, left-8, y+4, level)
	}
	legend := margin
	for _, name := range products {
		c, measured := f.Overload[name]
		if !measured {
			continue
		}
		line, dots := fmt.Sprintf("M%.0f %.0f", left, base), ""
		for i, offered := range c.Offered {
			x, y := left+offered*perOffered, base-c.Acknowledged[i]*perAcknowledged
			line += fmt.Sprintf("L%.0f %.0f", x, y)
			dots += fmt.Sprintf(`<circle class="%s" cx="%.0f" cy="%.0f" r="5"/>`, name, x, y)
		}
		fmt.Fprintf(&b, "<path d=\"%s\" fill=\"none\" opacity=\".5\"/>%s\n", line, dots)
		fmt.Fprintf(&b, "<circle class=\"%s\" cx=\"%d\" cy=\"66\" r=\"5\"/><text x=\"%d\" y=\"70\">%s: capacity %s thousand a second</text>\n",
			name, legend+5, legend+16, name, short(c.Capacity/1e3))
		legend += 315
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="660" height="360" viewBox="0 0 660 360" role="img">
<title>Acknowledged against offered sends of Quorate and RocketMQ</title>
%s
<rect class="page" width="100%%" height="100%%" rx="6"/>
<text class="bold title" x="%[2]d" y="26">Sends acknowledged within 3 s ÷ the system's capacity</text>
<text x="%[2]d" y="45">One broker with a fifth of a core, and messages of 1 KiB.</text>
<text x="335" y="348" text-anchor="middle">Offered sends, as a multiple of the capacity</text>
%s</svg>
`, chartStyle, margin, b.String())
}
