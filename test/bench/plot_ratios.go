//go:build linux

package bench

import (
	"fmt"
	"strings"
)

// The layout of a ratioChart, in pixels.
const (
	chartWidth  = 760
	chartLabels = 320 // width of the labels to the left of the axis
	chartTop    = 36
	chartRow    = 26
)

// ratioChart shows Warren's ratios to RabbitMQ on a logarithmic axis. A marker is a median, and its bar is the range.
type ratioChart struct {
	title string
	lines []chartLine
}

type chartLine struct {
	label  string
	ratios [2]summary // in the order of chartSeries
}

// chartSeries differ in shape as well as in color. A marker is a path that starts at its center.
var chartSeries = [2]struct{ title, color, marker string }{
	{"vs. quorum queues or streams", "#1f83c4", "m-4 0a4 4 0 1 0 8 0a4 4 0 1 0 -8 0"},
	{"vs. classic queues", "#d55e00", "m0 -5l5 5l-5 5l-5 -5z"},
}

// axis includes every range, and leaves room on both sides of 1x.
func (c ratioChart) axis() axis {
	low, high := 0.5, 2.0
	for _, line := range c.lines {
		for _, s := range line.ratios {
			if s.valid > 0 {
				low, high = min(low, s.low), max(high, s.high)
			}
		}
	}
	return logAxisWith([]float64{low, high}, 2000)
}

func (c ratioChart) svg() string {
	const width = chartWidth - chartLabels - marginRight
	var out strings.Builder
	a, bottom := c.axis(), float64(chartTop+chartRow*len(c.lines))
	x := func(ratio float64) float64 { return chartLabels + width*a.position(ratio) }
	openSVG(&out, chartWidth, int(bottom)+marginBelow, c.title)
	for i, s := range chartSeries {
		left := float64(chartLabels + 10 + 230*i)
		drawRange(&out, i, left-10, left, left+10, 14)
		drawText(&out, left+18, 18, "start", s.title)
	}
	for _, tick := range a.ticks {
		opacity := 0.25
		if tick == 1 {
			opacity = 1
		}
		fmt.Fprintf(&out, `<path d="M%.1f %dV%.0f" stroke="%s" stroke-opacity="%g"/>`+"\n", x(tick), chartTop, bottom, ink, opacity)
		drawText(&out, x(tick), bottom+16, "middle", tickLabel(tick)+"x")
	}
	drawText(&out, x(1)-8, bottom+36, "end", "← RabbitMQ is better")
	drawText(&out, x(1)+8, bottom+36, "start", "Warren is better →")
	for n, line := range c.lines {
		top := float64(chartTop + chartRow*n)
		if n%2 == 0 {
			fmt.Fprintf(&out, `<rect y="%.0f" width="%d" height="%d" fill-opacity="0.08"/>`+"\n", top, chartLabels+width, chartRow)
		}
		drawText(&out, chartLabels-10, top+17, "end", line.label)
		for i, s := range line.ratios {
			if s.valid > 0 {
				drawRange(&out, i, x(s.low), x(s.median), x(s.high), top+8+10*float64(i))
			}
		}
	}
	return out.String() + "</svg>\n"
}

func drawRange(out *strings.Builder, series int, low, median, high, y float64) {
	s := chartSeries[series]
	fmt.Fprintf(out, `<path d="M%.1f %.0fH%.1f" stroke="%s" stroke-width="2"/>`+"\n", low, y, high, s.color)
	fmt.Fprintf(out, `<path d="M%.1f %.0f%s" fill="%s"/>`+"\n", median, y, s.marker, s.color)
}
