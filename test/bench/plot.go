//go:build linux

package bench

import (
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
)

// The layout of a plot, in pixels.
const (
	panelWidth  = 380
	plotHeight  = 300
	marginLeft  = 68
	marginRight = 24
	marginTop   = 34
	marginBelow = 46

	ink = "#767d87" // readable on light and dark pages, so the background can stay transparent
)

// style is a line's dash pattern and color. The colors come from the colorblind-safe Okabe-Ito palette.
type style struct{ color, dashes string }

var styles = map[string]style{
	IDWarren:   {"#0072b2", "none"},
	IDBefore:   {"#56b4e9", "8 3 2 3"},
	IDRabbitMQ: {"#d55e00", "7 4"},
	IDNATSSync: {"#009e73", "2 3"},
	IDNATS:     {"#cc79a7", "12 4"},
}

// plot is a row of panels that share a logarithmic x axis.
type plot struct {
	title  string
	xTitle string
	series []series
	panels []panel
}

type series struct {
	title   string
	style   style
	points  []Result // never empty; every X is positive
	stopped bool     // the broker hit a limit at the last point
}

type panel struct {
	yTitle string
	y      func(Result) float64
	log    bool
}

// axis maps values to the range from 0 to 1.
type axis struct {
	low, high float64
	log       bool
	ticks     []float64
}

func (a axis) position(v float64) float64 {
	if a.log {
		return math.Log(max(v, a.low)/a.low) / math.Log(a.high/a.low)
	}
	return (v - a.low) / (a.high - a.low)
}

// roundUp rounds v up to 1, 2 or 5 times a power of ten.
func roundUp(v float64) float64 {
	power := math.Pow(10, math.Floor(math.Log10(v)))
	for _, factor := range []float64{1, 2, 5} {
		if factor*power >= v {
			return factor * power
		}
	}
	return 10 * power
}

func linearAxis(values []float64) axis {
	top := max(slices.Max(values), 1)
	step := roundUp(top / 5)
	a := axis{high: step * math.Ceil(top/step)}
	for i := 0.0; i*step <= a.high+step/2; i++ {
		a.ticks = append(a.ticks, i*step)
	}
	return a
}

// logAxis returns an axis with a tick at every power of ten. A narrow range gets extra ticks, as in 1, 2, 5, 10, 20, 50.
func logAxis(values []float64) axis { return logAxisWith(values, 100) }

// logAxisWith is like logAxis. A range is narrow if its ends differ by less than the given factor.
func logAxisWith(values []float64, narrow float64) axis {
	const smallest, padding = 0.01, 1.25
	a := axis{low: max(slices.Min(values), smallest) / padding, high: max(slices.Max(values), smallest) * padding, log: true}
	factors := []float64{1}
	if a.high/a.low < narrow {
		factors = []float64{1, 2, 5}
		a.low, a.high = 1/roundUp(1/a.low), roundUp(a.high)
	}
	for exponent := math.Floor(math.Log10(a.low)); exponent <= math.Log10(a.high)+1; exponent++ {
		for _, factor := range factors {
			if v := factor * math.Pow(10, exponent); v > a.low*0.999 && v < a.high*1.001 {
				a.ticks = append(a.ticks, v)
			}
		}
	}
	return a
}

func (p plot) values(of func(Result) float64) (values []float64) {
	for _, s := range p.series {
		for _, r := range s.points {
			values = append(values, of(r))
		}
	}
	return values
}

// svg renders the plot, which must have at least one series.
func (p plot) svg() string {
	var out strings.Builder
	openSVG(&out, panelWidth*len(p.panels), plotHeight, p.title)
	p.drawLegend(&out)
	for i, panel := range p.panels {
		fmt.Fprintf(&out, `<g transform="translate(%d %d)">`+"\n", i*panelWidth+marginLeft, marginTop)
		p.drawPanel(&out, panel)
		out.WriteString("</g>\n")
	}
	out.WriteString("</svg>\n")
	return out.String()
}

func openSVG(out *strings.Builder, width, height int, title string) {
	fmt.Fprintf(out, `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" role="img"`, width, height)
	fmt.Fprintf(out, ` font-family="sans-serif" font-size="12" fill="%s">`+"\n<title>%s</title>\n", ink, html.EscapeString(title))
}

func (p plot) drawLegend(out *strings.Builder) {
	const y, characterWidth = 14, 6.6
	x := float64(marginLeft)
	for _, s := range p.series {
		drawLine(out, fmt.Sprintf("%.0f,%d %.0f,%d", x, y, x+26, y), s.style)
		drawText(out, x+32, y+4, "start", s.title)
		x += 50 + characterWidth*float64(len(s.title))
	}
	if slices.ContainsFunc(p.series, func(s series) bool { return s.stopped }) {
		drawCross(out, x+6, y, ink)
		drawText(out, x+18, y+4, "start", "stopped here")
	}
}

func (p plot) drawPanel(out *strings.Builder, panel panel) {
	const width, height = panelWidth - marginLeft - marginRight, plotHeight - marginTop - marginBelow
	xAxis, yAxis := logAxis(p.values(func(r Result) float64 { return float64(r.X) })), linearAxis(p.values(panel.y))
	if panel.log {
		yAxis = logAxis(p.values(panel.y))
	}
	const grid = `<path d="M%.1f %.1f%s" stroke="%s" stroke-opacity="0.25"/>` + "\n"
	for _, v := range xAxis.ticks {
		x := width * xAxis.position(v)
		fmt.Fprintf(out, grid, x, 0.0, fmt.Sprint("v", height), ink)
		drawText(out, x, height+16, "middle", shortLabel(v))
	}
	for _, v := range yAxis.ticks {
		y := height * (1 - yAxis.position(v))
		fmt.Fprintf(out, grid, 0.0, y, fmt.Sprint("h", width), ink)
		drawText(out, -6, y+4, "end", tickLabel(v))
	}
	fmt.Fprintf(out, `<path d="M0 0v%dh%d" fill="none" stroke="%s"/>`+"\n", height, width, ink)
	drawText(out, width/2, height+36, "middle", p.xTitle)
	fmt.Fprintf(out, `<text transform="translate(-54 %d) rotate(-90)" text-anchor="middle">%s</text>`+"\n", height/2, html.EscapeString(panel.yTitle))
	for _, s := range p.series {
		var line []string
		for i, r := range s.points {
			x, y := width*xAxis.position(float64(r.X)), height*(1-yAxis.position(panel.y(r)))
			line = append(line, fmt.Sprintf("%.1f,%.1f", x, y))
			if s.stopped && i == len(s.points)-1 {
				drawCross(out, x, y, s.style.color)
			} else {
				fmt.Fprintf(out, `<circle cx="%.1f" cy="%.1f" r="2.5" fill="%s"/>`+"\n", x, y, s.style.color)
			}
		}
		drawLine(out, strings.Join(line, " "), s.style)
	}
}

func drawLine(out *strings.Builder, points string, s style) {
	fmt.Fprintf(out, `<polyline points="%s" fill="none" stroke="%s" stroke-width="2" stroke-dasharray="%s"/>`+"\n", points, s.color, s.dashes)
}

func drawCross(out *strings.Builder, x, y float64, color string) {
	fmt.Fprintf(out, `<path d="M%.1f %.1fl10 10m0 -10l-10 10" stroke="%s" stroke-width="2.5"/>`+"\n", x-5, y-5, color)
}

func drawText(out *strings.Builder, x, y float64, anchor, text string) {
	fmt.Fprintf(out, `<text x="%.1f" y="%.1f" text-anchor="%s">%s</text>`+"\n", x, y, anchor, html.EscapeString(text))
}

// shortLabel abbreviates thousands and millions, so that the labels of an x axis do not overlap.
func shortLabel(v float64) string {
	switch {
	case v >= 1e6:
		return tickLabel(v/1e6) + "M"
	case v >= 1e3:
		return tickLabel(v/1e3) + "k"
	}
	return tickLabel(v)
}

// tickLabel formats a round number without trailing zeros.
func tickLabel(v float64) string {
	if v >= 1000 {
		return integer(int(math.Round(v)))
	}
	return fmt.Sprintf("%.3g", v)
}
