//go:build linux

package bench

import (
	"fmt"
	"math"
	"slices"
	"strconv"
)

// summary summarizes the samples of one metric.
type summary struct {
	median float64
	spread float64 // (max - min) / 2, as a fraction of the median
	valid  int
	failed int
}

func summarize(samples []Result, figure func(Result) float64) summary {
	var values []float64
	for _, r := range samples {
		if r.Error == "" {
			values = append(values, figure(r))
		}
	}
	n := len(values)
	s := summary{valid: n, failed: len(samples) - n}
	if n == 0 {
		return s
	}
	slices.Sort(values)
	if s.median = (values[(n-1)/2] + values[n/2]) / 2; s.median > 0 {
		s.spread = (values[n-1] - values[0]) / 2 / s.median
	}
	return s
}

func (s summary) String() string {
	if s.valid == 0 {
		if s.failed > 0 {
			return "failed"
		}
		return "not run"
	}
	text := number(s.median)
	if s.valid > 1 {
		text += fmt.Sprintf(" ±%.0f%%", 100*s.spread)
	}
	if s.failed > 0 {
		text += fmt.Sprintf(" (%d failed)", s.failed)
	}
	return text
}

// number formats v with three significant digits and at most two decimal places.
func number(v float64) string {
	switch size := math.Abs(v); {
	case size < 9.995:
		return strconv.FormatFloat(v, 'f', 2, 64)
	case size < 99.95:
		return strconv.FormatFloat(v, 'f', 1, 64)
	default:
		unit := math.Pow(10, max(0, math.Floor(math.Log10(size))-2))
		return integer(int(math.Round(v/unit) * unit))
	}
}

// integer formats n with thousands separators.
func integer(n int) string {
	if n < 0 {
		return "-" + integer(-n)
	}
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", integer(n/1000), n%1000)
}
