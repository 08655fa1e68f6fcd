package history

import (
	"errors"
	"fmt"
	"strings"
	"text/tabwriter"
)

// shownPerKind is the maximum number of violations of each kind shown in the text report.
const shownPerKind = 5

// Report is the verdict on a history.
type Report struct {
	Passed     bool          `json:"passed"`
	Replay     string        `json:"replay"`
	Directory  string        `json:"directory,omitempty"` // where the history and node logs are kept
	Seconds    float64       `json:"seconds"`
	Faults     int           `json:"faults"`
	Published  int           `json:"published"`
	Confirmed  int           `json:"confirmed"`
	Delivered  int           `json:"delivered"`
	Flagged    int           `json:"redelivered"`
	Operations int           `json:"metadata_operations"`
	Seams      SeamStats     `json:"seams"`
	Streams    StreamStats   `json:"streams"`
	Moves      MoveStats     `json:"moves"`
	Counts     Tallies       `json:"replica_counts,omitempty"`
	Progress   ProgressStats `json:"lasting_faults"`
	Kinds      []FaultStats  `json:"fault_kinds"`
	Skipped    []string      `json:"skipped_faults,omitempty"`
	Violations []Violation   `json:"violations"`
}

// Judge checks and measures a history.
func Judge(events []Event) *Report {
	r := &Report{Seams: MeasureSeams(events), Streams: MeasureStreams(events), Progress: MeasureProgress(events), Kinds: measureFaults(events), Violations: Check(events)}
	r.Moves, r.Counts = MeasureMoves(events), measureTallies(events)
	r.Passed = len(r.Violations) == 0
	counts := map[Type]int{}
	for _, e := range events {
		counts[e.Type]++
		r.Seconds = e.At.Seconds()
		if e.Type == Start {
			r.Replay = e.Detail
		}
		if e.Type == FaultSkipped {
			r.Skipped = append(r.Skipped, e.Detail)
		}
		if e.Redelivered {
			r.Flagged++
		}
	}
	r.Faults, r.Published, r.Confirmed, r.Delivered, r.Operations = counts[Fault], counts[Publish], counts[Confirm], counts[Deliver], counts[Metadata]
	return r
}

// Err returns the first few violations as an error, or nil if there are none.
func (r *Report) Err() (err error) {
	for _, v := range r.Violations[:min(shownPerKind, len(r.Violations))] {
		err = errors.Join(err, fmt.Errorf("%s at %s: %s", v.Kind, seconds(v.At), v.Detail))
	}
	if more := len(r.Violations) - shownPerKind; more > 0 {
		err = errors.Join(err, fmt.Errorf("and %d more violations", more))
	}
	return err
}

// String formats the report for a terminal.
func (r *Report) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d faults in %.0f s; %d messages published, %d confirmed, %d deliveries (%d flagged redelivered); %d metadata operations\n\n",
		r.Faults, r.Seconds, r.Published, r.Confirmed, r.Delivered, r.Flagged, r.Operations)
	if r.Seams.Rounds > 0 {
		fmt.Fprintf(&b, "Seam workload: %s\n\n", r.Seams)
	}
	if r.Streams.Reads > 0 {
		fmt.Fprintf(&b, "Streams workload: %s\n\n", r.Streams)
	}
	if r.Moves.Requested > 0 {
		fmt.Fprintf(&b, "Moves of queues: %s\n\n", r.Moves)
	}
	if len(r.Counts) > 0 {
		fmt.Fprintf(&b, "Replica counts, with a standby:\n%s\n", r.Counts)
	}
	b.WriteString("Longest gaps in seconds. Targets are in parentheses and do not affect the result.\n")
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "FAULT\tCOUNT\tEXITS\tCONFIRM\tDELIVERY\tCONFIRM AFTER HEALING\tDELIVERY AFTER HEALING")
	for _, k := range r.Kinds {
		fmt.Fprintf(table, "%s\t%d\t%d\t%s\t%s\t%s\t%s\n", k.Name, k.Count, k.Exits, gap(k.During.Confirm, k.Target.Confirm),
			gap(k.During.Delivery, k.Target.Delivery), gap(k.AfterHealing.Confirm, 0), gap(k.AfterHealing.Delivery, 0))
	}
	table.Flush() // a strings.Builder cannot fail
	b.WriteString("\n")
	if len(r.Progress) > 0 {
		fmt.Fprintln(&b, r.Progress)
	}
	counts := map[Kind]int{}
	for _, v := range r.Violations {
		if counts[v.Kind]++; counts[v.Kind] <= shownPerKind {
			fmt.Fprintf(&b, "%s at %s: %s\n", v.Kind, seconds(v.At), v.Detail)
		}
	}
	for _, reason := range r.Skipped {
		fmt.Fprintf(&b, "SKIPPED %s\n", reason)
	}
	if r.Passed {
		b.WriteString("PASS\n")
	} else {
		fmt.Fprintf(&b, "FAIL: %s\n", strings.TrimPrefix(fmt.Sprint(counts), "map"))
	}
	fmt.Fprintf(&b, "Replay: %s\n", r.Replay)
	if r.Directory != "" {
		fmt.Fprintf(&b, "History and node logs: %s\nJudge again: go run ./test/chaos/cmd -judge %[1]s\n", r.Directory)
	}
	return b.String()
}

func gap(measured, target float64) string {
	switch {
	case measured == 0:
		return "-"
	case target == 0:
		return fmt.Sprintf("%.2f", measured)
	case measured > target:
		return fmt.Sprintf("%.2f (over %g)", measured, target)
	}
	return fmt.Sprintf("%.2f (%g)", measured, target)
}
