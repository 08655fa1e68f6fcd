//go:build linux

package bench

import (
	"testing"
	"time"
)

func TestResumedRunTakesOnlyMissingSamples(t *testing.T) {
	plan := Plan{Brokers: brokers(IDWarren), Setups: []Setup{Cloud}, Workloads: []Workload{{Name: "get-ack", Kind: Pattern, Clients: 32}}}
	sample := func(setup Setup, clients, round int, failure string) Result {
		return Result{Broker: IDWarren, Workload: "get-ack", Setup: setup, Clients: clients, Round: round, Error: failure}
	}
	failed := sample(Cloud, 32, 1, "timeout")
	for _, tc := range []struct {
		name  string
		saved []Result
		want  int
	}{
		{"other setups and client counts", []Result{sample(Local, 32, 1, ""), sample(Cloud, 1, 1, "")}, 2},
		{"one of two rounds", []Result{sample(Cloud, 32, 1, "")}, 1},
		{"both rounds", []Result{sample(Cloud, 32, 1, ""), sample(Cloud, 32, 2, "")}, 0},
		{"one failure", []Result{failed}, 2},
		{"two failures", []Result{failed, failed}, 1},
	} {
		r := &Report{Brokers: plan.Brokers, Rounds: 2}
		check(t, r.Resume(&Report{Brokers: brokers(IDClassic, IDWarren), Samples: tc.saved}))
		if got := plan.Missing(r); got != tc.want || r.Brokers[0].ID != IDClassic {
			t.Errorf("%s: %d samples are missing, want %d; the first column is %s", tc.name, got, tc.want, r.Brokers[0].ID)
		}
	}
}

func TestRunIsNotResumedUnderOtherConditions(t *testing.T) {
	for name, earlier := range map[string]*Report{
		"machine":    {Machine: Machine{Cores: 4}},
		"duration":   {Duration: time.Second},
		"version":    {Brokers: []Broker{{ID: IDWarren, Version: "2.0"}}},
		"executable": {Brokers: []Broker{{ID: IDWarren, Version: "1.0", Digest: "other"}}},
	} {
		if r := (&Report{Brokers: brokers(IDWarren)}); r.Resume(earlier) == nil {
			t.Errorf("a run with another %s was resumed", name)
		}
	}
}
