package history

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Events of the progress workload.
const (
	// Waiting is recorded before a Client of Node begins a Step. The client retries until the step succeeds.
	Waiting Type = "waiting"
	// Served means that the step of Client has succeeded.
	Served Type = "served"
	// TransientBound means that a transient queue on Node now receives the messages of StepTransient.
	TransientBound Type = "transient-bound"
	// Readiness records Node's readiness probe, requested at Event.Since. Its Outcome is OK if the node was ready.
	Readiness Type = "readiness"
	// ProgressCheck is recorded while a fault that began at Event.Since is still in effect. Name is the kind of fault, and Nodes is the
	// healthy majority. Their clients must have finished every step begun before Due, each within Limit. Count is the size of the cluster.
	ProgressCheck Type = "progress-check"
)

// Step is what a client of the progress workload waits for.
type Step string

// The steps. The last two involve a client of every node, including a faulty one, so their bound is DependentLimit.
const (
	StepConfirm    Step = "a confirm"
	StepDelivery   Step = "a delivery"
	StepDefinition Step = "a change of definitions"
	StepTransient  Step = "a response to a publish to transient queues"
	StepShared     Step = "a delivery to any node"
)

const (
	// ProgressLimit is the longest that a client of a healthy node may wait for a step while a fault lasts.
	ProgressLimit = 10 * time.Second
	// DependentLimit bounds the steps that depend on the faulty node. It is the default publish_timeout and a margin.
	DependentLimit = 35 * time.Second
	// readyLimit is the longest that a node may stay ready while it confirms nothing.
	readyLimit = 15 * time.Second
	// A wait longer than interruption is a stall. Once the cluster has had time to react to a fault, stalls may take at most one part in
	// stalledShare of a client's time.
	interruption = 2 * time.Second
	stalledShare = 3
)

func (s Step) isDependent() bool { return s == StepTransient || s == StepShared }

// clientStep is a step that one client repeats.
type clientStep struct {
	client string
	node   int
	step   Step
}

// clientWait is one execution of a step. Unless it was served, it ends at the time of the check.
type clientWait struct {
	period
	served bool
}

// after returns the length of the part of the wait that follows t.
func (w clientWait) after(t time.Duration) time.Duration { return max(0, w.to-max(w.from, t)) }

// lastingFault is what the progress workload observed between the start of a fault and its check.
type lastingFault struct {
	check   Event
	untimed bool
	waits   map[clientStep][]clientWait // has a key for every step of the history so far
	probes  map[int][]Event             // by node
	bound   map[int]bool                // nodes that had a transient queue before the fault
}

// concernsProgress reports whether observeFault needs an event.
func concernsProgress(e Event) bool {
	return e.Type == Start || e.Type == Waiting || e.Type == Served || e.Type == Readiness || e.Type == TransientBound
}

// observeFault evaluates the events that precede a check.
func observeFault(events []Event, check Event) lastingFault {
	f := lastingFault{check: check, untimed: isUntimed(events), waits: map[clientStep][]clientWait{}, probes: map[int][]Event{}, bound: map[int]bool{}}
	for _, e := range events {
		key := clientStep{e.Client, e.Node, e.Step}
		switch {
		case e.Type == Waiting:
			f.waits[key] = append(f.waits[key], clientWait{period: period{e.At, check.At}})
		case e.Type == Served && e.At < check.Since:
			f.waits[key] = f.waits[key][:0]
		case e.Type == Served && len(f.waits[key]) > 0:
			w := &f.waits[key][len(f.waits[key])-1]
			w.to, w.served = e.At, true
		case e.Type == TransientBound && e.At <= check.Since:
			f.bound[e.Node] = true
		case e.Type == Readiness && e.At >= check.Since:
			f.probes[e.Node] = append(f.probes[e.Node], e)
		}
	}
	return f
}

func lastingFaults(events []Event) (faults []lastingFault) {
	for i, e := range events {
		if e.Type == ProgressCheck {
			faults = append(faults, observeFault(events[:i], e))
		}
	}
	return faults
}

// checkProgress checks that the healthy majority served its clients during each lasting fault.
func checkProgress(events []Event) (found []Violation) {
	for _, f := range lastingFaults(events) {
		stalls := f.overLimit()
		if len(stalls) == 0 { // otherwise the check was cut short
			stalls = slices.Concat(f.unfinished(), f.flapping())
		}
		found = slices.Concat(found, stalls, f.falselyReady())
	}
	return found
}

func (f lastingFault) violation(kind Kind, format string, args ...any) Violation {
	v := violation(kind, f.check, format, args...)
	v.Detail = "during " + f.check.Name + ", " + v.Detail
	return v
}

// healthy returns the waits of the healthy nodes' clients.
func (f lastingFault) healthy() map[clientStep][]clientWait {
	waits := maps.Clone(f.waits)
	maps.DeleteFunc(waits, func(s clientStep, _ []clientWait) bool { return !slices.Contains(f.check.Nodes, s.node) })
	return waits
}

// overLimit reports the first wait of each step that exceeded its bound.
func (f lastingFault) overLimit() (found []Violation) {
	if f.untimed {
		return nil
	}
	for s, waits := range f.healthy() {
		limit := f.check.Limit
		if s.step.isDependent() {
			limit = max(limit, DependentLimit)
		}
		if i := slices.IndexFunc(waits, func(w clientWait) bool { return w.after(f.check.Since) > limit }); i >= 0 {
			found = append(found, f.violation(Stalled, "%s on n%d waited for %s from %s for at least %s; the limit is %s",
				s.client, s.node, s.step, seconds(waits[i].from), seconds(waits[i].after(f.check.Since)), limit))
		}
	}
	return found
}

// unfinished reports the evidence of progress that is still missing.
func (f lastingFault) unfinished() (found []Violation) {
	covered := map[clientStep]bool{}
	for s, waits := range f.healthy() {
		covered[clientStep{node: s.node, step: s.step}] = true
		switch last := len(waits) - 1; {
		case last >= 0 && !waits[last].served && waits[last].from <= f.check.Due:
			found = append(found, f.violation(Stalled, "%s on n%d has waited for %s since %s", s.client, s.node, s.step, seconds(waits[last].from)))
		case s.step == StepShared: // it follows only a confirm, and its publish may get a nack
		case !slices.ContainsFunc(waits, func(w clientWait) bool { return w.served && w.from >= f.check.Since }):
			found = append(found, f.violation(Stalled, "%s on n%d never got %s", s.client, s.node, s.step))
		}
	}
	if 2*len(f.check.Nodes) <= f.check.Count {
		found = append(found, f.violation(Incomplete, "the checked nodes %v are not a majority", f.check.Nodes))
	}
	for _, node := range f.check.Nodes {
		for _, step := range []Step{StepConfirm, StepDelivery, StepDefinition, StepTransient} {
			if !covered[clientStep{node: node, step: step}] {
				found = append(found, f.violation(Incomplete, "no client of n%d waited for %s", node, step))
			}
		}
		if !slices.ContainsFunc(f.probes[node], func(e Event) bool { return e.Outcome == OK && e.Since >= f.check.Due }) {
			found = append(found, f.violation(WrongReadiness, "the healthy node n%d passed no readiness probe after %s", node, seconds(f.check.Due)))
		}
	}
	for node := 1; node <= f.check.Count; node++ {
		if !f.bound[node] && !f.untimed { // on a slow machine, the first fault can precede the queue
			found = append(found, f.violation(Incomplete, "n%d had no transient queue", node))
		}
		if len(f.probes[node]) == 0 {
			found = append(found, f.violation(Incomplete, "the readiness of n%d was not probed", node))
		}
	}
	return found
}

// flapping finds clients that kept stalling, although each stall was within the limit.
func (f lastingFault) flapping() (found []Violation) {
	if f.untimed {
		return nil
	}
	settled := f.check.Since + f.check.Limit
	for s, waits := range f.healthy() {
		count, total := 0, time.Duration(0)
		for _, w := range waits {
			if d := w.after(settled); d > interruption {
				count, total = count+1, total+d
			}
		}
		if count > 1 && total > (f.check.At-settled)/stalledShare && !s.step.isDependent() {
			found = append(found, f.violation(Flapping, "%s on n%d stalled %d more times after %s, and waited %s for %s",
				s.client, s.node, count, seconds(settled), seconds(total), s.step))
		}
	}
	return found
}

// falselyReady finds nodes, healthy or not, that passed every readiness probe for readyLimit while they confirmed nothing.
func (f lastingFault) falselyReady() (found []Violation) {
	if f.untimed {
		return nil
	}
	for node, probes := range f.probes {
		first := 0 // the first of the current series of passed probes
		for i, e := range probes {
			if e.Outcome != OK {
				first = i + 1
			} else if p := (period{e.Since - readyLimit, e.Since}); probes[first].At <= p.from && f.confirmedNothing(node, p) {
				found = append(found, f.violation(WrongReadiness, "n%d was ready from %s to %s, but confirmed nothing", node, seconds(p.from), seconds(p.to)))
				break
			}
		}
	}
	return found
}

// confirmedNothing reports whether a client of a node waited for a confirm throughout p, and no other client of the node got one.
func (f lastingFault) confirmedNothing(node int, p period) (waited bool) {
	for s, waits := range f.waits {
		if s.node != node || s.step != StepConfirm {
			continue
		}
		for _, w := range waits {
			if w.served && p.from <= w.to && w.to <= p.to {
				return false
			}
			waited = waited || (w.from <= p.from && p.to <= w.to)
		}
	}
	return waited
}

// longest returns the longest wait of a healthy node's client for a step, in seconds.
func (f lastingFault) longest(step Step) (longest float64) {
	for s, waits := range f.healthy() {
		if s.step == step && len(waits) > 0 {
			w := slices.MaxFunc(waits, func(a, b clientWait) int { return cmp.Compare(a.after(f.check.Since), b.after(f.check.Since)) })
			longest = max(longest, w.after(f.check.Since).Seconds())
		}
	}
	return longest
}
