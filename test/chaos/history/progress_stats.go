package history

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
)

// Waits holds the longest wait of a healthy node's client for each Step, over Count lasting faults.
type Waits struct {
	Count      int     `json:"count"`
	Confirm    float64 `json:"confirm_seconds"`
	Delivery   float64 `json:"delivery_seconds"`
	Definition float64 `json:"definition_seconds"`
	Transient  float64 `json:"transient_seconds"`
	Shared     float64 `json:"shared_seconds"`
}

// ProgressStats holds the longest waits for each kind of lasting fault.
type ProgressStats map[string]Waits

// MeasureProgress summarizes the progress checks of a history.
func MeasureProgress(events []Event) ProgressStats {
	stats := ProgressStats{}
	for _, f := range lastingFaults(events) {
		stats.Add(ProgressStats{f.check.Name: {
			1, f.longest(StepConfirm), f.longest(StepDelivery), f.longest(StepDefinition), f.longest(StepTransient), f.longest(StepShared),
		}})
	}
	return stats
}

// Add merges other into s.
func (s ProgressStats) Add(other ProgressStats) {
	for name, b := range other {
		a := s[name]
		s[name] = Waits{
			a.Count + b.Count, max(a.Confirm, b.Confirm), max(a.Delivery, b.Delivery),
			max(a.Definition, b.Definition), max(a.Transient, b.Transient), max(a.Shared, b.Shared),
		}
	}
}

// String formats the statistics as a table.
func (s ProgressStats) String() string {
	var b strings.Builder
	b.WriteString("Longest waits of the healthy nodes' clients during lasting faults, in seconds.\n")
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "FAULT\tCOUNT\tCONFIRM\tDELIVERY\tDEFINITION\tTRANSIENT QUEUES\tSHARED QUEUE")
	for _, name := range slices.Sorted(maps.Keys(s)) {
		w := s[name]
		fmt.Fprintf(table, "%s\t%d\t%.2f\t%.2f\t%.2f\t%.2f\t%.2f\n", name, w.Count, w.Confirm, w.Delivery, w.Definition, w.Transient, w.Shared)
	}
	table.Flush() // a strings.Builder cannot fail
	return b.String()
}
