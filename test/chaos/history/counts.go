package history

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Events of the campaign with replica counts, whose checks must read the clusters while a fault lasts.
const (
	// Tally records that the step or check in Name has succeeded Count times.
	Tally Type = "tally"
	// CheckFailed records a violation. Name is its Kind.
	CheckFailed Type = "check-failed"
)

// Tallies holds how often each step or check has succeeded.
type Tallies map[string]int

func measureTallies(events []Event) Tallies {
	t := Tallies{}
	for _, e := range events {
		if e.Type == Tally {
			t[e.Name] += e.Count
		}
	}
	return t
}

func (t Tallies) String() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(t)) {
		fmt.Fprintf(&b, "%6d %s\n", t[name], name)
	}
	return b.String()
}

func failedChecks(events []Event) (found []Violation) {
	for _, e := range events {
		if e.Type == CheckFailed {
			found = append(found, violation(Kind(e.Name), e, "%s", e.Detail))
		}
	}
	return found
}

// AddCounts adds the report of the campaign with replica counts. Its violations get the given prefix, because their times refer to another
// history.
func (r *Report) AddCounts(counts *Report, prefix string) {
	r.Passed, r.Replay, r.Counts = r.Passed && counts.Passed, counts.Replay, counts.Counts
	r.Seconds += counts.Seconds
	r.Faults += counts.Faults
	r.Published += counts.Published
	r.Confirmed += counts.Confirmed
	r.Delivered += counts.Delivered
	r.Flagged += counts.Flagged
	r.Kinds, r.Skipped = append(r.Kinds, counts.Kinds...), append(r.Skipped, counts.Skipped...)
	for _, v := range counts.Violations {
		v.Detail = prefix + v.Detail
		r.Violations = append(r.Violations, v)
	}
}
