package relay

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Ranges is a set of line numbers. Each element holds the first and the last line of a range, in ascending order.
type Ranges [][2]int

// rangesOf returns the set of the given lines. It omits 0, which stands for an input without lines.
func rangesOf(lines []int) (r Ranges) {
	for _, line := range slices.Sorted(slices.Values(lines)) {
		if last := len(r) - 1; last >= 0 && line <= r[last][1]+1 {
			r[last][1] = line
		} else if line > 0 {
			r = append(r, [2]int{line, line})
		}
	}
	return r
}

// complement returns the lines from 1 to last that are not in r. No line of r may exceed last.
func (r Ranges) complement(last int) (others Ranges) {
	next := 1
	for _, span := range append(slices.Clip(r), [2]int{last + 1, last + 1}) {
		if span[0] > next {
			others = append(others, [2]int{next, span[0] - 1})
		}
		next = span[1] + 1
	}
	return others
}

// String returns a list such as "1-3, 7".
func (r Ranges) String() string {
	texts := make([]string, len(r))
	for i, span := range r {
		texts[i] = strconv.Itoa(span[0])
		if span[1] > span[0] {
			texts[i] = fmt.Sprintf("%d-%d", span[0], span[1])
		}
	}
	return strings.Join(texts, ", ")
}
