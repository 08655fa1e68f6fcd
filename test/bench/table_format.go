//go:build linux

package bench

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// formatRatio rounds down, so that a table never overstates Warren's advantage.
func formatRatio(ratio float64) string { return roundRatio(ratio, math.Floor) + "x" }

// formatRatios formats the median and the range of paired ratios. It returns "" if there are none.
func formatRatios(s summary) string { return formatRange(s, math.Floor) }

// formatMultiples is like formatRatios for multiples of the floor's cost, which it rounds up.
func formatMultiples(s summary) string { return formatRange(s, math.Ceil) }

func formatRange(s summary, round func(float64) float64) string {
	switch s.valid {
	case 0:
		return ""
	case 1:
		return roundRatio(s.median, round) + "x"
	}
	return fmt.Sprintf("%sx (%s–%s)", roundRatio(s.median, round), roundRatio(s.low, round), roundRatio(s.high, round))
}

// roundRatio keeps two decimal places below 2, and one above.
func roundRatio(ratio float64, round func(float64) float64) string {
	places, scale := 2, 100.0
	if ratio >= 2 {
		places, scale = 1, 10
	}
	scaled := math.Round(ratio*scale*1e6) / 1e6 // without this, 0.29 * 100 would round down to 28
	return strconv.FormatFloat(round(scaled)/scale, 'f', places, 64)
}

// markdownTable renders a header and rows with padded cells, so that the table is also readable in a terminal.
// The first textColumns columns are aligned left and the others right.
func markdownTable(lines [][]string, textColumns int) string {
	widths := make([]int, len(lines[0]))
	for _, cells := range lines {
		for i, cell := range cells {
			widths[i] = max(widths[i], len([]rune(cell)), 3)
		}
	}
	rule := make([]string, len(widths))
	for i, width := range widths {
		if rule[i] = strings.Repeat("-", width); i >= textColumns {
			rule[i] = rule[i][1:] + ":"
		}
	}
	var out strings.Builder
	for _, cells := range slices.Insert(slices.Clone(lines), 1, rule) {
		for i, cell := range cells {
			if i < textColumns {
				fmt.Fprintf(&out, "| %-*s ", widths[i], cell)
			} else {
				fmt.Fprintf(&out, "| %*s ", widths[i], cell)
			}
		}
		out.WriteString("|\n")
	}
	return out.String()
}
