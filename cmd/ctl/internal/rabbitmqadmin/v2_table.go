package rabbitmqadmin

import (
	"maps"
	"slices"
	"strings"
)

// tableStyle has the characters of a table in version 2. Each field lists the left edge, the fill, the column separator and the right edge.
// An empty rule is omitted.
type tableStyle struct{ top, row, belowHeading, betweenRows, bottom string }

var tableStyles = map[string]tableStyle{
	"modern":     {"┌─┬┐", "│ ││", "├─┼┤", "├─┼┤", "└─┴┘"},
	"sharp":      {"┌─┬┐", "│ ││", "├─┼┤", "", "└─┴┘"},
	"ascii":      {"+-++", "| ||", "+-++", "+-++", "+-++"},
	"dots":       {"....", ": ::", ":.::", ":.::", ":.::"},
	"markdown":   {"", "| ||", "|-||", "", ""},
	"psql":       {"", "  | ", " -+ ", "", ""},
	"borderless": {"", "    ", "", "", ""},
}

func tableStyleNames() string { return strings.Join(slices.Sorted(maps.Keys(tableStyles)), ", ") }

// render returns a table whose first row has the headings. A cell may have several lines.
func (s tableStyle) render(rows [][]string) string {
	var b strings.Builder
	widths := columnWidths(rows)
	line := func(characters string, cells []string) {
		c := strings.Split(characters, "")
		if len(c) == 0 {
			return
		}
		padded := make([]string, len(cells))
		for i, text := range cells {
			padded[i] = c[1] + text + strings.Repeat(c[1], widths[i]-width(text)+1)
		}
		b.WriteString(c[0] + strings.Join(padded, c[2]) + c[3] + "\n")
	}
	rule, above := make([]string, len(widths)), []string{s.top, s.belowHeading, s.betweenRows}
	for i, row := range rows {
		line(above[min(i, 2)], rule)
		rest := slices.Clone(row)
		for more := true; more; more = strings.Join(rest, "") != "" {
			cells := make([]string, len(rest))
			for j := range rest {
				cells[j], rest[j], _ = strings.Cut(rest[j], "\n")
			}
			line(s.row, cells)
		}
	}
	line(s.bottom, rule)
	return b.String()
}

// plainTable returns the output of --non-interactive: one line for each row, with aligned columns. It changes rows.
func plainTable(rows [][]string) string {
	for _, row := range rows {
		for i := range row {
			row[i] = strings.ReplaceAll(row[i], "\n", ",")
		}
	}
	var b strings.Builder
	widths := columnWidths(rows)
	for _, row := range rows {
		for i, text := range row {
			b.WriteString(text + spaces(widths[i]-width(text)+1))
		}
		b.WriteString("\n")
	}
	return b.String()
}

func columnWidths(rows [][]string) map[int]int {
	widths := map[int]int{}
	for _, row := range rows {
		for i, text := range row {
			for line := range strings.SplitSeq(text, "\n") {
				widths[i] = max(widths[i], width(line))
			}
		}
	}
	return widths
}
