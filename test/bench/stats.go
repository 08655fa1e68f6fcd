//go:build linux

package bench

import (
	"fmt"
	"math"
	"slices"
	"strconv"
)

// summary summarizes the samples of one metric, or the ratios of paired samples.
type summary struct {
	median    float64
	low, high float64 // the smallest and the largest value
	spread    float64 // (high - low) / 2, as a fraction of the median
	valid     int
	failed    int
}

func summarize(samples []Result, figure func(Result) float64) summary {
	var values []float64
	for _, r := range samples {
		if r.Error == "" {
			values = append(values, figure(r))
		}
	}
	s := summarizeValues(values)
	s.failed = len(samples) - len(values)
	return s
}

func summarizeValues(values []float64) summary {
	n := len(values)
	if n == 0 {
		return summary{}
	}
	values = slices.Sorted(slices.Values(values))
	s := summary{median: (values[(n-1)/2] + values[n/2]) / 2, low: values[0], high: values[n-1], valid: n}
	if s.median > 0 {
		s.spread = (s.high - s.low) / 2 / s.median
	}
	return s
}

// pairedRatio summarizes the factors by which a broker is better than a reference, one for each round in which both have a valid sample.
// The host's speed drifts, but the two samples of a round are seconds apart, so their ratio is steadier than the ratio of two medians.
func (r *Report) pairedRatio(k Key, f figure, broker, reference string) summary {
	references := map[int]float64{} // by round
	for _, s := range r.samplesOf(reference, k) {
		if s.Error == "" {
			references[s.Round] = f.value(s)
		}
	}
	var ratios []float64
	for _, s := range r.samplesOf(broker, k) {
		if s.Error == "" && f.value(s) > 0 && references[s.Round] > 0 {
			ratios = append(ratios, f.advantage(f.value(s), references[s.Round]))
		}
	}
	return summarizeValues(ratios)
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
