//go:build linux

package bench

import (
	"errors"
	"fmt"
)

// maxDisagreement is how much larger a headline ratio may be in one run than in the other.
const maxDisagreement = 0.20

// Compare renders the headline ratios of two main runs as Markdown. It also returns an error if a ratio is missing or the runs disagree.
func Compare(a, b *Report) (string, error) {
	lines := [][]string{{"Workload", "Figure", "Ratio", "First run", "Second run", "Difference"}}
	var problems []error
	for _, h := range headlines {
		first, second, format := h.ratio(a, IDWarren), h.ratio(b, IDWarren), formatRatios
		name := map[string]string{IDRabbitMQ: "vs. quorum", IDClassic: "vs. classic", IDFloor: "÷ floor"}[h.reference]
		if h.reference == IDFloor { // as in floorTable
			first, second = a.pairedRatio(h.key, h.figure, IDFloor, IDWarren), b.pairedRatio(h.key, h.figure, IDFloor, IDWarren)
			format = formatMultiples
		}
		verdict := "missing"
		if first.valid == 0 || second.valid == 0 {
			problems = append(problems, fmt.Errorf("a run lacks the ratio of %s %s; compare complete runs", h.key.Workload, name))
		} else {
			difference := max(first.median, second.median)/min(first.median, second.median) - 1
			if verdict = fmt.Sprintf("%.1f%%", 100*difference); difference > maxDisagreement+1e-9 {
				problems = append(problems, fmt.Errorf("the ratio of %s %s differs by %s, which is more than %.0f%%; measure on a quieter machine",
					h.key.Workload, name, verdict, 100*maxDisagreement))
			}
		}
		lines = append(lines, []string{titleOf(h.key), h.figure.title, name, format(first), format(second), verdict})
	}
	return markdownTable(lines, 3), errors.Join(problems...)
}
