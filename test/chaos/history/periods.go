package history

import (
	"math"
	"slices"
	"time"
)

type period struct{ from, to time.Duration }

type periods []period

// healthyPeriods returns the times from each recovery to the next fault.
func healthyPeriods(events []Event) (healthy periods) {
	for _, e := range events {
		switch last := len(healthy) - 1; {
		case e.Type == Recovered:
			healthy = append(healthy, period{e.At, math.MaxInt64})
		case e.Type == Fault && last >= 0:
			healthy[last].to = min(healthy[last].to, e.At)
		}
	}
	return healthy
}

// cover reports whether a single period contains the whole interval [from, to].
func (ps periods) cover(from, to time.Duration) bool {
	return slices.ContainsFunc(ps, func(p period) bool { return p.from <= from && to <= p.to })
}
