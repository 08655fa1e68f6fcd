package cluster

import (
	"errors"
	"maps"
	"testing"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
)

// The Definitions have no edge, so any attempt to seal the queue panics.
func TestClosedClusterSealsNoReplicatedQueue(t *testing.T) {
	top, refusal := topology.New(), errors.New("closed")
	r, err := top.Apply(topology.DeclareQueue{Queue: topology.Queue{
		VHost: "/", Name: "q", Durable: true, AutoDelete: true, Group: 1, Arguments: topology.Arguments{"x-expires": int64(1)}}})
	if err != nil {
		t.Fatal(err)
	}
	top.SetClosed(refusal)
	d := NewDefinitions(DefinitionsConfig{Meta: definedHere{top}})
	_, deleted := d.Delete(t.Context(), *r.Queue, false, false, "")
	expired, unused := d.deleteUnused(t.Context(), r.Queue.ID, true), d.deleteUnused(t.Context(), r.Queue.ID, false)
	if !errors.Is(deleted, refusal) || expired != nil || unused != nil {
		t.Errorf("delete: %v; expiry: %v; auto-delete: %v", deleted, expired, unused)
	}
}

func TestCopiesAreSpreadOverAllGroups(t *testing.T) {
	var groups []meta.GroupInfo
	for i, leader := range []string{"a", "a", "b", "b"} {
		groups = append(groups, meta.GroupInfo{ID: uint64(i + 1), Size: 3, Preferred: leader})
	}
	engines := &Engines{LeaderOf: func(id uint64) (string, bool) { return groups[id-1].Preferred, true }}
	engines.add(1, 1, nil, nil)
	d := NewDefinitions(DefinitionsConfig{Meta: grouped{definedHere{topology.New()}, groups}, Engines: engines, GroupSize: 3})
	place, got := d.PlaceCopies(t.Context(), topology.New()), make(map[uint64]int)
	for source := range uint64(8) {
		group, err := place(&topology.Queue{VHost: "/", Group: 1 + source, Arguments: topology.Arguments{"x-queue-leader-locator": "client-local"}})
		if err != nil {
			t.Fatal(err)
		}
		got[group]++
	}
	if want := map[uint64]int{1: 2, 2: 2, 3: 2, 4: 2}; !maps.Equal(got, want) {
		t.Errorf("queues per group: %v, want %v", got, want)
	}
}

func TestCopiesShareAGroupIfTheirSourcesDo(t *testing.T) {
	declare := func(top *topology.Topology, name string, group uint64) *topology.Queue {
		r, err := top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true, Group: group}})
		if err != nil {
			t.Fatal(err)
		}
		return r.Queue
	}
	primary, own := topology.New(), topology.New()
	declare(primary, "copied", 7)
	declare(own, "copied", 3)
	added := []*topology.Queue{declare(primary, "a", 8), declare(primary, "b", 7), declare(primary, "c", 9), declare(primary, "d", 8)}
	groups := []meta.GroupInfo{{ID: 1, Size: 3}, {ID: 2, Size: 3}, {ID: 3, Size: 3}}
	engines := &Engines{LeaderOf: func(uint64) (string, bool) { return "a", true }}
	engines.add(1, 1, nil, nil)
	d := NewDefinitions(DefinitionsConfig{Meta: grouped{definedHere{own}, groups}, Engines: engines, GroupSize: 3})
	place, got := d.PlaceCopies(t.Context(), primary), make(map[string]uint64)
	for _, q := range added {
		group, err := place(q)
		if err != nil {
			t.Fatal(err)
		}
		got[q.Name] = group
	}
	if want := map[string]uint64{"a": 1, "b": 3, "c": 2, "d": 1}; !maps.Equal(got, want) {
		t.Errorf("groups: %v, want %v", got, want)
	}
}
