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
	for range 8 {
		group, err := place(&topology.Queue{VHost: "/", Arguments: topology.Arguments{"x-queue-leader-locator": "client-local"}})
		if err != nil {
			t.Fatal(err)
		}
		got[group]++
	}
	if want := map[uint64]int{1: 2, 2: 2, 3: 2, 4: 2}; !maps.Equal(got, want) {
		t.Errorf("queues per group: %v, want %v", got, want)
	}
}
