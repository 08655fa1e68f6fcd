package history

import (
	"maps"
	"slices"
	"time"
)

// Events of the health workload.
const (
	// Verdict records Node's report on the cluster, requested at Event.Since. Name is the verdict, or "" if the request failed. Count is
	// the number of node failures that the cluster claims to tolerate, and Detail has the reasons.
	Verdict Type = "verdict"
	// Unavailable is recorded after Node was stopped, killed or drained.
	Unavailable Type = "unavailable"
	// Returning is recorded before Node is started or revived.
	Returning Type = "returning"
	// HealthOverdue means that a node's verdict did not become healthy after the faults had ended. Detail has its last report.
	HealthOverdue Type = "health-overdue"
)

// Healthy is the verdict on a cluster without problems.
const Healthy = "healthy"

// ToleranceTest is the Name of a Checkpoint that follows a kill which the cluster had claimed to tolerate.
const ToleranceTest = "tolerance"

// healthyStall is how long a probe may go without a confirm while a node keeps reporting a healthy cluster. It allows for one connection
// attempt that began during a fault.
const healthyStall = 5 * time.Second

// checkVerdicts compares the cluster's reports on itself with the faults and with the progress of clients.
func checkVerdicts(events []Event) []Violation {
	found := checkVerdictsDuringOutages(events)
	if !isUntimed(events) {
		found = append(found, checkVerdictsDuringStalls(events)...)
	}
	for _, e := range events {
		if e.Type == HealthOverdue {
			found = append(found, violation(WrongVerdict, e, "the faults have ended, but %s", e.Detail))
		}
	}
	return found
}

// checkVerdictsDuringOutages finds healthy verdicts whose whole request fell into the outage of a node. It reports one per outage.
func checkVerdictsDuringOutages(events []Event) (found []Violation) {
	outSince := map[int]time.Duration{}
	for _, e := range events {
		switch {
		case e.Type == Unavailable || e.Type == Paused:
			outSince[e.Node] = e.At
		case e.Type == Returning || e.Type == Resuming:
			delete(outSince, e.Node)
		case e.Type == Verdict && e.Name == Healthy:
			for node, since := range outSince {
				if since < e.Since {
					found = append(found, violation(WrongVerdict, e, "n%d reported a healthy cluster, but n%d has served no client since %s", e.Node, node, seconds(since)))
					delete(outSince, node)
				}
			}
		}
	}
	return found
}

// checkVerdictsDuringStalls finds probes that got no confirm during a series of healthy verdicts. It reports one verdict per stall.
func checkVerdictsDuringStalls(events []Event) (found []Violation) {
	confirmed, healthySince := map[string]time.Duration{}, map[int]time.Duration{}
	probes := map[string]bool{}
	for _, e := range events {
		switch {
		case e.Type == Declare && e.Rules != nil && e.Rules.Probe:
			probes[e.Queue] = true
		case e.Type == Confirm && probes[e.Client]:
			confirmed[e.Client] = e.At
		case e.Type == Verdict && e.Name != Healthy:
			delete(healthySince, e.Node)
		case e.Type == Verdict:
			if _, ok := healthySince[e.Node]; !ok {
				healthySince[e.Node] = e.At
			}
			for _, probe := range slices.Sorted(maps.Keys(confirmed)) {
				if from := max(confirmed[probe], healthySince[e.Node]); e.Since-from > healthyStall {
					found = append(found, violation(WrongVerdict, e, "n%d has reported a healthy cluster since %s, but %s got no confirm", e.Node, seconds(from), probe))
					delete(confirmed, probe)
				}
			}
		}
	}
	return found
}
