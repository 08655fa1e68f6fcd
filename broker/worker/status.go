package worker

import (
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/events"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
	"github.com/warrenmq/warren/internal/xslices"
)

// State is a worker's current activity.
type State string

// The states of a worker.
const (
	Starting State = "starting" // connecting for the first time, or waiting to be assigned to a node
	Running  State = "running"
	Failed   State = "failed" // an attempt failed, and no retry has reached Running yet
	Paused   State = "paused"
)

// Stats are a worker's counters.
type Stats struct {
	Forwarded uint64         // messages forwarded by this attempt; in a Report or Status, by all attempts on the current node
	Pending   uint64         // messages received but not yet settled
	Blocked   string         // "", "flow" or "blocked"
	Failure   string         // why the worker is reconnecting without ending its attempt; if set, the worker is shown as Failed
	Details   map[string]any // additional status fields that change at run time; sent between nodes as JSON
}

// Report is a node's status report for one worker. Nodes exchange reports as JSON, so the field names must not change.
type Report struct {
	Key        Key
	Generation uint64
	State      State
	Reason     string
	Since      time.Time
	Failures   uint64 // failed attempts since the worker was assigned to this node
	Stats
}

// Status is the state of a worker in the cluster.
type Status struct {
	Key       Key
	Parameter string
	Info      map[string]any // shared with the Spec; must not be modified
	State     State
	Reason    string // why the worker is not running
	Pause     topology.Pause
	Node      string // "" if the worker is not assigned
	Since     time.Time
	Stats
}

const (
	reasonUnassigned = "waiting to be assigned to a node"
	reasonNoNode     = "no node can run it, because all nodes are down or in maintenance mode"
	reasonHandover   = "waiting for its previous run to stop"
	reasonNoLease    = "its node cannot confirm the assignment with a majority of the cluster"
	reasonNoReport   = "its node has not reported on it; the node is unreachable or still starting"
)

// PauseReason returns the text that tells an operator why a worker is paused.
func PauseReason(kind Kind, pause topology.Pause) string {
	resume := "resume it with warrenctl resume_shovel"
	if kind == Federation {
		resume = "resume it with warrenctl resume_federation_upstream"
	}
	switch pause {
	case topology.PausedByUpgrade:
		return "it was stored by a version of Warren that did not run it; check that it is still needed and does not run elsewhere, then " + resume
	case topology.PausedByImport:
		return "it was imported as paused; check that it does not run elsewhere, then " + resume
	}
	return "paused by an operator"
}

// Reports returns the state of the workers on this node, sorted by key.
func (s *Supervisor) Reports() []Report {
	s.mu.Lock()
	reports := make([]Report, 0, len(s.slots))
	for _, slot := range s.slots {
		reports = append(reports, slot.report())
	}
	s.mu.Unlock()
	slices.SortFunc(reports, func(a, b Report) int { return a.Key.Compare(b.Key) })
	return reports
}

// ReportsOf returns the state of those of the given workers that are on this node.
func (s *Supervisor) ReportsOf(keys []Key) (reports []Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, key := range keys {
		if slot := s.slots[key]; slot != nil {
			reports = append(reports, slot.report())
		}
	}
	return reports
}

// Statuses returns the status of every defined worker selected by match, sorted by key. The collect callback must return their reports from all
// reachable nodes. It is not called if no worker matches. The match callback must not call the supervisor.
func (s *Supervisor) Statuses(match func(Key) bool, collect func() []Report) []Status {
	var workers []*defined
	s.catalog.read(func(l *listing) {
		workers = xslices.Filter(l.sorted, func(d *defined) bool { return match(d.Key) })
	})
	if len(workers) == 0 {
		return nil
	}
	reports := make(map[uint64]Report)
	for _, r := range collect() {
		reports[r.Generation] = r
	}
	records := make([]workerstate.Record, len(workers))
	s.cfg.Store.Read(func(state *workerstate.State) {
		for i, d := range workers {
			records[i], _ = state.Record(d.Key)
		}
	})
	list, closed := make([]Status, len(workers)), s.cfg.Closed()
	for i, d := range workers {
		list[i] = s.status(d, &records[i], reports)
		if closed != "" && list[i].State != Paused {
			list[i].State, list[i].Reason = Paused, closed
		}
	}
	return list
}

func (s *Supervisor) status(d *defined, r *workerstate.Record, reports map[uint64]Report) Status {
	status := Status{Key: d.Key, Parameter: d.Parameter, Info: d.Info, Pause: d.Pause, State: Starting, Since: d.since}
	if r.Owner.Process.Node != "" {
		status.Node = s.cfg.NodeName(r.Owner.Process.Node)
	}
	report, reported := reports[r.Owner.Generation]
	if reported {
		status.Stats, status.Since = report.Stats, report.Since
	}
	switch {
	case d.Pause != topology.NotPaused:
		status.State, status.Reason = Paused, d.pauseReason
	case d.Err != nil:
		status.State, status.Reason = Failed, d.Err.Error()
	case r.Owner.Generation == 0 || r.Removed:
		status.Reason = reasonUnassigned
	case r.Owner.Process.Node == "":
		status.Reason = reasonNoNode
	case len(r.Stopping) > 0 || r.Revision != d.Revision:
		status.Reason = reasonHandover
	case !reported:
		status.Reason = reasonNoReport
	case report.State != Paused: // a Paused report is stale here, so skip it: the worker was resumed, but its node does not know yet
		status.State, status.Reason = report.State, report.Reason
	}
	return status
}

// Event keys, fields and state names match RabbitMQ's. Warren adds the "paused" state and the "leftovers" field.

func publishStatus(p events.Publisher, spec *Spec, state State, reason string) {
	if !p.Wanted() {
		return
	}
	fields := eventFields(spec)
	fields["status"] = rabbitMQState(spec.Key.Kind, state)
	if spec.Key.Kind == Shovel {
		fields["type"] = "dynamic"
		if state == Failed {
			fields["reason"] = reason
		}
		p.Publish("shovel.worker.status", fields)
		return
	}
	fields["timestamp"] = time.Now().Format(time.DateTime)
	if state == Failed {
		fields["error"] = reason
	}
	p.Publish("federation.link.status", fields)
}

func publishRemoved(p events.Publisher, spec *Spec, leftovers string) {
	if !p.Wanted() {
		return
	}
	key, fields := "federation.link.removed", eventFields(spec)
	if spec.Key.Kind == Shovel {
		key, fields = "shovel.worker.removed", events.Fields{"name": spec.Key.Name, "vhost": spec.Key.VHost}
	}
	if leftovers != "" {
		fields["leftovers"] = leftovers
	}
	p.Publish(key, fields)
}

func eventFields(spec *Spec) events.Fields {
	fields := events.Fields{"vhost": spec.Key.VHost}
	maps.Copy(fields, spec.Info)
	if spec.Key.Kind == Shovel {
		fields["name"] = spec.Key.Name
	}
	return fields
}
