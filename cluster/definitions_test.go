package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/meta"
)

type grouped struct {
	definedHere
	groups []meta.GroupInfo
}

func (g grouped) Groups() []meta.GroupInfo { return g.groups }

// A queue is not placed in a leaderless group, even if that group has the fewest queues.
func TestQueuesAreNotPlacedInLeaderlessGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leaders := map[uint64]string{1: "", 2: "b"} // leader of each group that has a local replica
		var c atomic.Bool                           // whether node "c" is alive; nodes "a" and "b" are always alive
		d := NewDefinitions(DefinitionsConfig{
			Meta: grouped{definedHere{topology.New()}, []meta.GroupInfo{
				{ID: 1, Size: 3, Replicas: []string{"a", "b", "c"}}, {ID: 2, Size: 3, Replicas: []string{"a", "b", "c"}},
				{ID: 3, Size: 3, Replicas: []string{"b", "c", "d"}}, {ID: 4, Size: 3, Replicas: []string{"b", "e", "f"}},
			}},
			Edge: edge.New(edge.Config{}), GroupSize: 3, Alive: func(id string) bool { return id <= "b" || (id == "c" && c.Load()) },
			Engines: &Engines{LeaderOf: func(group uint64) (string, bool) { id, hosted := leaders[group]; return id, hosted }},
		})
		place := func() (uint64, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			return d.placeReplicated(ctx, "", 3, nil)
		}
		d.queues[2] = 100
		if id, err := place(); id != 2 || err != nil {
			t.Errorf("group %d, %v, want the only one that is led", id, err)
		}
		c.Store(true)
		if id, err := place(); id != 3 || err != nil {
			t.Errorf("group %d, %v, want the one elsewhere that has a majority", id, err)
		}
		c.Store(false)
		leaders[2] = ""
		if id, err := place(); !errors.Is(err, leader.ErrUnavailable) {
			t.Errorf("group %d, %v, though none is led", id, err)
		}
		time.AfterFunc(time.Second, func() { c.Store(true) })
		if id, err := place(); id != 3 || err != nil {
			t.Errorf("group %d, %v, after a second without a leader", id, err)
		}
	})
}

// Without a leader, if-unused and if-empty cannot be checked, but the definition can still be deleted.
func TestLeaderlessQueueCanBeDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		top := topology.New()
		for _, c := range []topology.Command{
			topology.DeclareVHost{VHost: topology.VHost{Name: "v"}},
			topology.DeclareQueue{Queue: topology.Queue{VHost: "v", Name: "q", Durable: true}},
		} {
			if _, err := top.Apply(c); err != nil {
				t.Fatal(err)
			}
		}
		d := NewDefinitions(DefinitionsConfig{Meta: definedHere{top}, Edge: edge.New(edge.Config{
			Local:  &Engines{LeaderOf: func(uint64) (string, bool) { return "", true }},
			Locate: func(queue.ID) (edge.Target, bool) { return edge.Target{Group: 1}, true },
		})})
		remove := func(ifUnused, ifEmpty bool) error {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			_, err := d.Delete(ctx, *top.Queue("v", "q"), ifUnused, ifEmpty, "")
			return err
		}
		if a, b := remove(true, false), remove(false, true); !errors.Is(a, leader.ErrUnavailable) || !errors.Is(b, leader.ErrUnavailable) {
			t.Errorf("if-unused: %v, if-empty: %v", a, b)
		}
		if err := remove(false, false); err != nil || top.Queue("v", "q") != nil {
			t.Errorf("%v, queue exists: %t", err, top.Queue("v", "q") != nil)
		}
	})
}

// deletedAtOnce is a fake Meta. It simulates another client that deletes each queue right after the declaration.
type deletedAtOnce struct{ definedHere }

func (d deletedAtOnce) Apply(ctx context.Context, c topology.Command) (topology.Result, error) {
	r, err := d.definedHere.Apply(ctx, c)
	if err != nil {
		return r, err
	}
	_, err = d.definedHere.Apply(ctx, topology.DeleteQueue{VHost: r.Queue.VHost, Name: r.Queue.Name})
	return r, err
}

func TestDeclareSucceedsIfTheQueueIsDeletedImmediately(t *testing.T) {
	top := topology.New()
	if _, err := top.Apply(topology.DeclareVHost{VHost: topology.VHost{Name: "v"}}); err != nil {
		t.Fatal(err)
	}
	d := NewDefinitions(DefinitionsConfig{
		Self: leader.EdgeID{Node: "a", Epoch: 1}, Meta: deletedAtOnce{definedHere{top}},
		Edge: edge.New(edge.Config{Locate: func(queue.ID) (edge.Target, bool) { return edge.Target{}, false }}),
	})
	if r, err := d.Apply(t.Context(), topology.DeclareQueue{Queue: topology.Queue{VHost: "v", Name: "q"}}); err != nil || !r.Created {
		t.Errorf("created: %t, error: %v; want a created queue", r.Created, err)
	}
}
