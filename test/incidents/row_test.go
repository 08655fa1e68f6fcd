//go:build long

package incidents

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/testbed"
)

const (
	rowFile     = "row.json"
	tableHeader = "| Incident | Nodes | Stall, other/affected | Not ready | Confirms resumed | Recovery | Findings of doctor, with their share of runs |\n|---|---|---|---|---|---|---|\n"
)

// row is the result of one infrastructure incident.
type row struct {
	Name, Effect     string
	Nodes            []int // the affected nodes
	Others, Affected stall
	Readiness        [nodeCount]readiness
	Exits            []testbed.Exit
	Recovery         time.Duration // from the repair until full replication, or 0 if that never came
	Verdicts         []string      // one for each run of doctor
	Findings         []sighting
	Unknown          []string // of the last run
}

// readiness holds the times at which a node, which was ready at first, changed its readiness.
type readiness []time.Duration

func (r readiness) isReady() bool { return len(r)%2 == 0 }

func (r *readiness) add(ready bool, at time.Duration) {
	if ready != r.isReady() {
		*r = append(*r, at)
	}
}

// sighting summarizes the findings of one kind and cause.
type sighting struct {
	Latest        finding
	First         time.Duration
	Runs, LastRun int
}

func (f finding) label() string { return strings.TrimSuffix(f.Kind+"/"+f.Cause, "/") }

func (r *row) addDiagnosis(d diagnosis, at time.Duration) {
	r.Verdicts, r.Unknown = append(r.Verdicts, d.Verdict), d.Unknown
	for _, f := range d.Findings {
		i := slices.IndexFunc(r.Findings, func(s sighting) bool { return s.Latest.label() == f.label() })
		if i < 0 {
			i, r.Findings = len(r.Findings), append(r.Findings, sighting{First: at})
		}
		if s := &r.Findings[i]; s.LastRun < len(r.Verdicts) {
			s.Latest, s.Runs, s.LastRun = f, s.Runs+1, len(r.Verdicts)
		}
	}
}

func (r *row) save(dir string) error {
	encoded, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, rowFile), encoded, 0o644)
}

func (r *row) load(dir string) error {
	encoded, err := os.ReadFile(filepath.Join(dir, rowFile))
	if err != nil {
		return err
	}
	return json.Unmarshal(encoded, r)
}

func (s stall) continues() bool { return s.Current > history.ProgressLimit }

func (s stall) String() string {
	if s.continues() {
		return seconds(s.Longest) + "+"
	}
	return seconds(s.Longest)
}

func seconds(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f", d.Seconds())
}

// resumed says whether the connected clients got confirms again before the repair.
func (r *row) resumed() string {
	switch {
	case r.Others.continues(), r.Affected.continues() && len(r.Nodes) == nodeCount:
		return "No"
	case r.Affected.continues():
		return "Partly"
	}
	return "Yes"
}

// line formats the row for tableHeader.
func (r *row) line() string {
	var unready, findings []string
	for i, changes := range r.Readiness {
		for period := range slices.Chunk(changes, 2) {
			end := "end"
			if len(period) == 2 {
				end = seconds(period[1])
			}
			unready = append(unready, fmt.Sprintf("n%d %s-%s", i+1, seconds(period[0]), end))
		}
	}
	for _, s := range r.Findings {
		findings = append(findings, fmt.Sprintf("%s %d/%d", s.Latest.label(), s.Runs, len(r.Verdicts)))
	}
	list := func(items []string) string { return cmp.Or(strings.Join(items, ", "), "-") }
	return fmt.Sprintf("| %s | %v | %s/%s | %s | %s | %s | %s |\n", r.Name, r.Nodes, r.Others, r.Affected, list(unready), r.resumed(), seconds(r.Recovery), list(findings))
}

// details returns the texts that do not fit in the table.
func (r *row) details() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s; verdicts: %v\n", r.Effect, r.Verdicts)
	for _, e := range r.Exits {
		fmt.Fprintf(&b, "n%d exited: %s\n", e.Node, e.Detail)
	}
	for _, s := range r.Findings {
		f := s.Latest
		fmt.Fprintf(&b, "%s, first after %s s: %s\n  evidence: %q\n  remedy: %s\n", f.label(), seconds(s.First), f.Summary, f.Evidence, f.Remedy)
	}
	for _, text := range r.Unknown {
		fmt.Fprintf(&b, "unknown: %s\n", text)
	}
	return b.String()
}
