package workerstate

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/topology"
)

var (
	a, b, c = Process{"a", 1}, Process{"b", 1}, Process{"c", 1}
	shovel  = Key{Shovel, "/", "s"}
)

func assign(to Process, replaces, revision uint64) Command {
	return Command{Action: Assign, Key: shovel, Assignment: Assignment{to, replaces}, Revision: revision}
}

func save(by Process, generation, sequence uint64, checkpoint string) Command {
	return Command{Action: Save, Key: shovel, Assignment: Assignment{by, generation}, Sequence: sequence, Checkpoint: []byte(checkpoint)}
}

func release(by Process, generation uint64) Command {
	return Command{Action: Release, Key: shovel, Assignment: Assignment{by, generation}}
}

func TestCheckpointsAreFenced(t *testing.T) {
	keeping := assign(b, 3, 3)
	keeping.KeepCheckpoint = true
	s := New()
	for _, step := range []struct {
		name       string
		command    Command
		accepted   bool
		checkpoint string
	}{
		{"save without a record", save(a, 1, 1, "x"), false, ""},
		{"assign", assign(a, 0, 1), true, ""},
		{"a plan from an older state", assign(b, 0, 1), false, ""},
		{"the owner saves", save(a, 1, 5, "1"), true, "1"},
		{"an overtaken save", save(a, 1, 4, "x"), false, "1"},
		{"an oversized save", save(a, 1, 6, string(make([]byte, MaxCheckpointBytes+1))), false, "1"},
		{"another process saves", save(b, 1, 6, "x"), false, "1"},
		{"move", assign(b, 1, 1), true, "1"},
		{"the previous owner saves while it stops", save(a, 1, 6, "2"), true, "2"},
		{"release", release(a, 1), true, "2"},
		{"the previous owner saves afterward", save(a, 1, 7, "x"), false, "2"},
		{"the definition changes", assign(b, 2, 2), true, ""},
		{"the old definition saves while it stops", save(b, 2, 1, "x"), false, ""},
		{"the new definition saves", save(b, 3, 2, "3"), true, "3"},
		{"a plan from older definitions", assign(b, 3, 1), false, "3"},
		{"a change that keeps the checkpoint", keeping, true, "3"},
		{"remove", Command{Action: Remove, Key: shovel, Assignment: Assignment{b, 4}}, true, ""},
		{"save after removal", save(b, 4, 3, "x"), false, ""},
		{"define it again", assign(c, 5, 3), true, ""},
		{"its earlier life saves", save(b, 4, 4, "x"), false, ""},
	} {
		accepted := s.Apply(topology.New(), []Command{step.command}).Accepted[0]
		if r, _ := s.Record(shovel); accepted != step.accepted || string(r.Checkpoint) != step.checkpoint {
			t.Fatalf("%s: accepted %v with checkpoint %q, want %v with %q", step.name, accepted, r.Checkpoint, step.accepted, step.checkpoint)
		}
	}
}

func TestFinishedWorkerDeletesItsDefinitionOnlyIfItIsUnchanged(t *testing.T) {
	s, definitions := New(), topology.New()
	for _, value := range []string{"first", "second"} {
		if _, err := definitions.Apply(topology.SetParameter{Parameter: topology.Parameter{VHost: "/", Component: "shovel", Name: "s", Value: value}}); err != nil {
			t.Fatal(err)
		}
	}
	finish := func(by Process, revision uint64) Command {
		return Command{Action: Finish, Key: shovel, Assignment: Assignment{by, 1}, Revision: revision, Parameter: "s"}
	}
	result := s.Apply(definitions, []Command{assign(a, 0, 2), finish(a, 1), finish(b, 2), finish(a, 2)})
	if !slices.Equal(result.Accepted, []bool{true, false, false, true}) || len(result.Changes) != 1 || definitions.HasLinks() {
		t.Errorf("got %+v and parameters %v", result, definitions.Parameters())
	}
}

func TestWorkerAssignmentsAreUpdatedAsNodesAndWorkersChange(t *testing.T) {
	var wanted []Wanted
	for i := range 3000 {
		wanted = append(wanted, Wanted{Key: Key{Federation, "/", fmt.Sprint(i)}, Revision: 1})
	}
	sticky := slices.Clone(wanted)
	for i := range sticky {
		sticky[i].Sticky = true
	}
	s := New()
	for _, step := range []struct {
		name     string
		wanted   []Wanted
		eligible []Process
		balance  bool
		assigned int
		want     map[Process]int
	}{
		{"spread", wanted, []Process{a, b, c}, false, 3000, map[Process]int{a: 1000, b: 1000, c: 1000}},
		{"a node fails", wanted, []Process{a, b}, false, 1000, map[Process]int{a: 1500, b: 1500}},
		{"it returns", wanted, []Process{a, b, c}, false, 0, map[Process]int{a: 1500, b: 1500}},
		{"sticky workers stay", sticky, []Process{a, b, c}, true, 0, map[Process]int{a: 1500, b: 1500}},
		{"balance", wanted, []Process{a, b, c}, true, 1000, map[Process]int{a: 1000, b: 1000, c: 1000}},
		{"all nodes are drained", wanted, nil, true, 3000, map[Process]int{{}: 3000}},
		{"one is revived", wanted, []Process{a}, false, 3000, map[Process]int{a: 3000}},
		{"all workers are deleted", nil, []Process{a}, false, 0, map[Process]int{}},
	} {
		cluster := Cluster{Eligible: step.eligible, Balance: step.balance,
			Keeps: func(p Process) bool { return slices.Contains(step.eligible, p) }, Stopped: func(Assignment) bool { return true }}
		assigned := 0
		for range 2 { // the first round reassigns the workers, and the second releases their old assignments
			batch := s.Plan(step.wanted, cluster)
			s.Apply(nil, batch)
			assigned += len(slices.DeleteFunc(batch, func(c Command) bool { return c.Action != Assign }))
		}
		got := make(map[Process]int)
		for r := range s.Records() {
			got[r.Owner.Process]++
		}
		if left := len(s.Plan(step.wanted, cluster)); left > 0 || assigned != step.assigned || !reflect.DeepEqual(got, step.want) {
			t.Fatalf("%s: %d assignments gave %v with %d commands left, want %d and %v", step.name, assigned, got, left, step.assigned, step.want)
		}
	}
}

// randomCommand returns a random command, usually for an existing assignment.
func randomCommand(rng *rand.Rand, s *State) Command {
	key := Key{Shovel, "/", fmt.Sprint(rng.IntN(3))}
	r := s.records[key]
	held := append([]Assignment{r.Owner, r.Owner, {a, rng.Uint64N(9)}}, r.Stopping...)
	command := Command{Action: Assign + Action(rng.IntN(6)), Key: key, Assignment: held[rng.IntN(len(held))], Revision: r.Revision + rng.Uint64N(2),
		KeepCheckpoint: rng.IntN(2) == 0, Sequence: rng.Uint64N(9), Checkpoint: fmt.Append(nil, rng.IntN(9)), Parameter: key.Name}
	if command.Action == Assign {
		command.Process = []Process{a, b, c, {}}[rng.IntN(4)]
	}
	return command
}

func TestReplicaRestoredFromSnapshotMatchesOriginal(t *testing.T) {
	rng, definitions := rand.New(rand.NewPCG(1, 2)), topology.New()
	first, second := New(), New()
	for i := range 1000 {
		batch := []Command{randomCommand(rng, first), randomCommand(rng, first)}
		decoded, err := DecodeBatch(EncodeBatch(batch))
		if err != nil {
			t.Fatal(err)
		}
		if want, got := first.Apply(definitions, batch), second.Apply(definitions, decoded); !reflect.DeepEqual(got, want) || !bytes.Equal(first.Snapshot(), second.Snapshot()) {
			t.Fatalf("batch %d, %+v: the replicas differ", i, batch)
		}
		if second, err = Restore(second.Snapshot()); err != nil {
			t.Fatal(err)
		}
	}
}

func FuzzDecodeBatch(f *testing.F) {
	f.Add(EncodeBatch([]Command{assign(a, 0, 1), save(a, 1, 1, "x"), assign(b, 1, 1), release(a, 1)}))
	f.Fuzz(func(t *testing.T, in []byte) {
		batch, err := DecodeBatch(in)
		if err != nil {
			return
		}
		s := New()
		s.Apply(topology.New(), batch)
		if _, err := Restore(s.Snapshot()); err != nil {
			t.Fatalf("%+v leaves a state that cannot be restored: %v", batch, err)
		}
	})
}

func FuzzRestore(f *testing.F) {
	s := New()
	s.Apply(nil, []Command{assign(a, 0, 1), save(a, 1, 1, "x"), assign(b, 1, 1)})
	f.Add(s.Snapshot())
	f.Fuzz(func(t *testing.T, in []byte) {
		s, err := Restore(in)
		if err != nil {
			return
		}
		if again, err := Restore(s.Snapshot()); err != nil || !reflect.DeepEqual(again, s) {
			t.Fatalf("the state changed in a snapshot: %v", err)
		}
	})
}
