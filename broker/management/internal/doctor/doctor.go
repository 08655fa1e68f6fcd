// Package doctor turns facts about a cluster into findings, each with its evidence and a remedy. It is pure: the caller gathers the facts.
// docs/operate/doctor.md lists the findings, and docs/reference/limits.md their main thresholds.
package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/internal/remedy"
	"github.com/warrenmq/warren/internal/xslices"
)

// The verdicts of a Report.
const (
	Healthy     = "healthy"
	HasFindings = "findings"
	Unknown     = "unknown" // nothing was found, but some facts are missing
)

// The severities of a Finding.
const (
	Critical = "critical" // messages cannot flow
	Warning  = "warning"
)

// maxPerKind limits the findings of one kind, because a longer list would not help an operator.
const maxPerKind = 100

// Facts is the input of Diagnose.
type Facts struct {
	Cluster    Cluster
	OnlyHealth bool     // leave out the findings about the cluster that the health model does not count
	Queues     []Queue  // the queues that may be in trouble, worst first
	VHosts     []string // those that the report covers
	Targets    []MissingTarget
	Unroutable []Unroutable // from nodes of release 0.3.0; the others report Refusals
	Blocked    []Client     // publishers that an alarm or a quota blocks
	Starved    []Client     // consumers that wait for memory

	Holders   []*Holder  // largest first
	Declarers []Declarer // most queues first
	Budgets   []Budget

	Refusals  []Refusal
	Consumers []Consumer // the notable ones
	Overtaken []Overtaken
	Links     []Link
	Unknown   []string // outcomes that could not be checked
	// SilencedBy returns the name of the policy that silences a finding, or "". It may be nil.
	SilencedBy func(*Finding) string
	// Policies returns the policies that match a finding's queue or exchange, the effective one first. It may be nil.
	Policies func(f *Finding, operator bool) []*policy.Policy
}

// Report is the result of Diagnose.
type Report struct {
	Verdict  string    `json:"verdict"`
	Summary  string    `json:"summary"`
	Findings []Finding `json:"findings"` // critical ones first
	Unknown  []string  `json:"unknown"`  // what could not be checked

	Silenced []Finding `json:"silenced,omitempty"` // findings that a policy keeps out of the verdict
	Notes    []string  `json:"notes,omitempty"`    // remarks that do not affect the verdict
}

// Finding is one problem. Programs may rely on Kind, Severity and Cause. The texts are for people.
type Finding struct {
	Kind       string           `json:"kind"`
	Severity   string           `json:"severity"`
	Summary    string           `json:"summary"`
	Node       string           `json:"node,omitempty"`
	VHost      string           `json:"vhost,omitempty"`
	Queue      string           `json:"queue,omitempty"`
	Exchange   string           `json:"exchange,omitempty"`
	Link       string           `json:"link,omitempty"` // the name of a shovel or federation link
	Cause      string           `json:"cause,omitempty"`
	Evidence   []string         `json:"evidence"`
	Publishers []Client         `json:"publishers,omitempty"`
	Consumers  []Client         `json:"consumers,omitempty"`
	Clients    []Client         `json:"clients,omitempty"` // those whose requests are refused, or that hold too much
	Remedy     string           `json:"remedy"`
	Commands   []remedy.Command `json:"commands,omitempty"`    // the changing commands that Remedy names
	SilencedBy string           `json:"silenced_by,omitempty"` // the name of a policy

	subject string // the stream consumer or queue ID that a command names
	user    string // whose logins fail, or who leaks
	history int    // the seconds of a queue's history that the finding relies on
}

// CauseName returns the name that policies match if the finding has no queue or exchange, such as "tls_failed" or "login_failed:guest".
func (f *Finding) CauseName() string {
	if f.user != "" {
		return f.Cause + ":" + f.user
	}
	return f.Cause
}

// Diagnose applies all rules to the facts.
func Diagnose(f *Facts) Report {
	if f.Cluster.Health.Pair.Refusal != "" { // without clients, stopped links and unconsumed queues are normal
		f = &Facts{Cluster: f.Cluster, OnlyHealth: f.OnlyHealth, VHosts: f.VHosts}
	}
	outcomes, unproven := f.outcomeFindings()
	outcomes, silenced := f.splitSilenced(append(outcomes, f.leaks()...))
	unproven, _ = f.splitSilenced(unproven)
	found := slices.Concat(f.Cluster.findings(), f.beyondHealth(), f.fullBudgets(),
		blockedPublishers(f.Blocked), starvedConsumers(f.Starved), outcomes)
	slices.SortStableFunc(found, func(a, b Finding) int { return cmp.Compare(a.Severity, b.Severity) }) // "critical" sorts before "warning"
	r := Report{Verdict: Healthy, Summary: "No problems found", Findings: limitKinds(found), Unknown: append(f.Cluster.unknowns(), f.Unknown...)}
	r.Unknown, r.Notes = append(r.Unknown, shortHistories(unproven)...), slices.Concat(f.Cluster.notes(), f.Cluster.throttlingNotes(), f.Cluster.singleReplicaNotes())
	r.Notes = slices.Concat(f.Cluster.flappingNotes(), r.Notes, runningJobNotes(f.Queues))
	for i := range r.Findings {
		f.explainByPolicies(&r.Findings[i])
		f.explainByBudget(&r.Findings[i])
		f.Cluster.explainByStandby(&r.Findings[i], f.VHosts)
		f.Cluster.explainByOpenFiles(&r.Findings[i])
		r.Findings[i].Commands = f.Cluster.commands(&r.Findings[i])
	}
	switch {
	case len(found) > 0:
		r.Verdict, r.Summary = HasFindings, count(len(r.Findings), "problem")+" found"
		if len(found) > len(r.Findings) {
			r.Summary = "More than " + r.Summary
		}
	case len(r.Unknown) > 0:
		r.Verdict, r.Summary = Unknown, "No problems found, but some checks could not be made"
	}
	if len(silenced) > 0 {
		r.Silenced, r.Summary = limitKinds(silenced), fmt.Sprintf("%s (%d silenced)", r.Summary, len(silenced))
	}
	return r
}

func (f *Facts) beyondHealth() []Finding {
	if f.OnlyHealth {
		return nil
	}
	return slices.Concat(f.Cluster.fullHTTPPorts(), f.Cluster.leftovers(), f.reverts(), f.orphans(), f.Cluster.replacedData())
}

func (f *Facts) splitSilenced(all []Finding) (found, silenced []Finding) {
	for _, finding := range all {
		if f.SilencedBy != nil {
			finding.SilencedBy = f.SilencedBy(&finding)
		}
		if finding.SilencedBy != "" {
			silenced = append(silenced, finding)
		} else {
			found = append(found, finding)
		}
	}
	return found, silenced
}

// limitKinds returns the first maxPerKind findings of each kind. The result is not nil.
func limitKinds(all []Finding) []Finding {
	kept, listed := []Finding{}, make(map[string]int)
	for _, finding := range all {
		listed[finding.Kind]++
		if listed[finding.Kind] <= maxPerKind {
			kept = append(kept, finding)
		}
	}
	return kept
}

// count formats a number with a noun that has a regular plural.
func count[N int | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// list joins values with commas, and abbreviates a long list.
func list[T any](values []T) string {
	const shown = 12
	texts := xslices.Map(values[:min(shown, len(values))], func(v T) string { return fmt.Sprint(v) })
	if len(values) > shown {
		texts = append(texts, fmt.Sprintf("and %d more", len(values)-shown))
	}
	return strings.Join(texts, ", ")
}
