package doctor

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/health"
)

// history builds a queue from its state at each second, counted from 0 (oldest) to Window (now).
func history(consumers int, at func(t uint64) Sample) Queue {
	q := Queue{VHost: "/", Name: "q", Consumers: consumers, Oldest: time.Hour}
	for age := range uint64(Window + 1) {
		q.Samples = append(q.Samples, at(Window-age))
	}
	return q
}

// simulate builds a queue whose consumer handles up to capacity messages per second.
func simulate(backlog, capacity uint64, publish func(t uint64) uint64) Queue {
	states, s := []Sample{}, Sample{Ready: backlog}
	for t := range uint64(Window + 1) {
		n := publish(t)
		out := min(capacity, s.Ready+n)
		s.Ready, s.Published, s.Delivered, s.Acked, s.Unacked = s.Ready+n-out, s.Published+n, s.Delivered+out, s.Acked+out, min(out, 1)
		states = append(states, s)
	}
	return history(1, func(t uint64) Sample { return states[t] })
}

func during(from, to, n uint64) func(uint64) uint64 {
	return func(t uint64) uint64 {
		if t < from || t > to {
			return 0
		}
		return n
	}
}

func kinds(r Report) string {
	var names []string
	for _, f := range r.Findings {
		names = append(names, strings.TrimSuffix(f.Kind+":"+f.Cause, ":"))
		if len(f.Evidence) == 0 || f.Remedy == "" || f.Summary == "" {
			names = append(names, "(incomplete)")
		}
	}
	return strings.Join(names, " ")
}

func TestQueueFindings(t *testing.T) {
	with := func(q Queue, change func(*Queue)) Queue { change(&q); return q }
	still := func(consumers int, s Sample) Queue { return history(consumers, func(uint64) Sample { return s }) }
	retrying := history(1, func(t uint64) Sample { return Sample{Unacked: 1, Delivered: 30 * t, Redelivered: 3 * t, Acked: 27 * t} })
	for name, tc := range map[string]struct {
		queue Queue
		want  string
	}{
		"keeps up":             {simulate(0, 100, during(0, Window, 90)), ""},
		"draining":             {simulate(100_000, 100, during(0, Window, 50)), ""},
		"steady backlog":       {simulate(100_000, 1000, during(0, Window, 1002)), ""},
		"grows for 26 s":       {simulate(0, 3, during(35, Window, 28)), "queue_growing"},
		"grows in batches":     {simulate(0, 10, func(t uint64) uint64 { return during(0, 0, 500)(t % 10) }), "queue_growing"},
		"no consumers":         {still(0, Sample{Ready: 3}), "no_consumers"},
		"just published":       {with(still(0, Sample{Ready: 3}), func(q *Queue) { q.Oldest = time.Second }), ""},
		"delay queue":          {with(still(0, Sample{Ready: 3}), func(q *Queue) { q.Parks = true }), ""},
		"polled with get":      {history(0, func(t uint64) Sample { return Sample{Ready: 3, Delivered: t} }), ""},
		"paused":               {with(still(1, Sample{Ready: 3}), func(q *Queue) { q.Paused = true }), "queue_paused"},
		"hung":                 {still(1, Sample{Ready: 3, Unacked: 1}), "consumers_not_acknowledging"},
		"hung, no prefetch":    {history(1, func(t uint64) Sample { return Sample{Unacked: 9 * t, Delivered: 9 * t} }), "consumers_not_acknowledging"},
		"rejects everything":   {history(1, func(t uint64) Sample { return Sample{Unacked: 1, Delivered: t} }), ""},
		"filter matches none":  {still(1, Sample{Ready: 3}), "deliveries_stalled"},
		"retry delay":          {with(still(1, Sample{Ready: 3}), func(q *Queue) { q.Delayed = 3 }), ""},
		"ordinary retries":     {retrying, ""},
		"poison message":       {with(retrying, func(q *Queue) { q.Looping = 1 }), "redelivery_loop"},
		"pending dead letters": {still(1, Sample{DeadLetters: 2}), "dead_letters_pending"},
		"discards":             {Queue{Discarded: map[string]uint64{"expired": 1, "maxlen": 2}}, "messages_discarded:expired messages_discarded:maxlen"},
		"lost dead letters":    {Queue{LostLetters: map[string]uint64{"no_target": 1, "cycle": 1}}, "dead_letter_target_missing messages_discarded:cycle"},
	} {
		got := kinds(Diagnose(&Facts{Queues: []Queue{tc.queue}}))
		if got != tc.want || tc.queue.Troubled() != (tc.want != "") {
			t.Errorf("%s: found %q, want %q", name, got, tc.want)
		}
	}
}

func TestBurstsThatDrainAreNotGrowth(t *testing.T) {
	for period := uint64(4); period <= 2*Window; period++ {
		for _, length := range []uint64{1, min(period/4, 10), min(period/2, 16)} {
			for phase := range period {
				q := simulate(0, 100, func(t uint64) uint64 { return during(0, length-1, 95*period/length)((t + phase) % period) })
				if got := kinds(Diagnose(&Facts{Queues: []Queue{q}})); got != "" {
					t.Fatalf("bursts of %d s every %d s, phase %d: %s", length, period, phase, got)
				}
			}
		}
	}
}

func TestClusterFindingsAndVerdicts(t *testing.T) {
	three := func(third health.NodeFacts, replica health.ReplicaFacts) Cluster {
		var f health.Facts
		for _, name := range []string{"a", "b"} {
			f.Nodes = append(f.Nodes, health.NodeFacts{Name: name, Contact: health.Responded, Report: &health.Report{CertificatesChecked: true}})
			f.Meta.Replicas = append(f.Meta.Replicas, health.ReplicaFacts{Node: name, Reported: true, Voter: true})
		}
		third.Name, replica.Node, replica.Voter, replica.Reported = "c", "c", true, third.Contact == health.Responded
		f.Nodes, f.Meta.Replicas = append(f.Nodes, third), append(f.Meta.Replicas, replica)
		f.Groups = []health.GroupFacts{{ID: 1, Leader: "a", Size: 3, Replicas: f.Meta.Replicas}}
		return Cluster{Health: *health.Assess(&f)}
	}
	node := func(n health.NodeFacts) Cluster {
		n.Contact, n.Report = health.Responded, cmp.Or(n.Report, &health.Report{CertificatesChecked: true})
		return three(n, health.ReplicaFacts{})
	}
	reporting := func(r health.Report) Cluster { return node(health.NodeFacts{Report: &r}) }
	slow := func(cause string) Facts {
		return Facts{Cluster: node(health.NodeFacts{Slow: true, SlowCause: cause, Delay: time.Second})}
	}
	unchecked := node(health.NodeFacts{})
	unchecked.Unchecked = []string{"c"}
	for name, tc := range map[string]struct {
		facts         Facts
		verdict, want string
	}{
		"healthy":      {Facts{Cluster: node(health.NodeFacts{Skew: time.Second})}, Healthy, ""},
		"down":         {Facts{Cluster: three(health.NodeFacts{}, health.ReplicaFacts{})}, HasFindings, "node_down no_failure_tolerance"},
		"no response":  {Facts{Cluster: three(health.NodeFacts{Contact: health.Connected}, health.ReplicaFacts{})}, Unknown, ""},
		"old release":  {Facts{Cluster: unchecked}, Unknown, ""},
		"slow":         {slow("cpu"), HasFindings, "slow_node:cpu"},
		"slow disk":    {slow("disk"), HasFindings, "slow_node:disk"},
		"slow network": {slow("network"), HasFindings, "slow_node:network"},
		"skew":         {Facts{Cluster: node(health.NodeFacts{Skew: time.Minute})}, HasFindings, "clock_skew"},
		"drained":      {Facts{Cluster: reporting(health.Report{Drained: true})}, HasFindings, "node_not_serving:maintenance"},
		"relayed":      {Facts{Cluster: reporting(health.Report{Relayed: []string{"a"}})}, HasFindings, "relayed_link:unknown no_failure_tolerance"},
		"missing files": {
			Facts{Cluster: three(health.NodeFacts{Contact: health.Responded, Report: new(health.Report)}, health.ReplicaFacts{MissingSegments: 4})},
			HasFindings, "replicas_degraded:missing_segments no_failure_tolerance",
		},
		"no majority": {
			Facts{Cluster: Cluster{Health: *health.Assess(&health.Facts{Groups: []health.GroupFacts{{ID: 1}}})}}, HasFindings, "no_metadata_majority no_leader",
		},
		"alarm": {
			Facts{Cluster: reporting(health.Report{DiskAlarm: true}), Blocked: []Client{{Reason: "low on disk"}}, Starved: []Client{{}}},
			HasFindings, "resource_alarm:disk publishers_blocked no_failure_tolerance consumers_wait_for_memory",
		},
		"unroutable": {Facts{Unroutable: []Unroutable{{Dropped: 1}}}, HasFindings, "unroutable_messages"},
		"one finding per missing target": {
			Facts{Targets: []MissingTarget{{Queue: "q"}}, Queues: []Queue{{Name: "q", LostLetters: map[string]uint64{noTarget: 1}}}},
			HasFindings, "dead_letter_target_missing",
		},
	} {
		if r := Diagnose(&tc.facts); r.Verdict != tc.verdict || kinds(r) != tc.want {
			t.Errorf("%s: %s %q, want %s %q", name, r.Verdict, kinds(r), tc.verdict, tc.want)
		}
	}
}
