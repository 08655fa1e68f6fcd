package cluster

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/meta"
)

func TestNewQueuesAvoidGroupsThatAreAboutToChangeTheirLeader(t *testing.T) {
	for _, c := range []struct {
		name     string
		ownAfter time.Duration // when the node begins to lead its own group, 2
		epoch    uint64
		want     uint64
		waits    time.Duration
	}{
		{"the node leads its own group", 0, 1, 2, 0},
		{"a new node will soon lead it", time.Second - time.Millisecond, 1, 2, time.Second},
		{"a new node does not wait long", time.Hour, 1, 1, firstLeadershipWait},
		{"a restarted node does not wait", time.Second, 2, 1, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				engines := &Engines{LeaderOf: func(uint64) (string, bool) { return "b", true }}
				engines.add(1, 1, nil, nil)
				defer time.AfterFunc(c.ownAfter, func() { engines.add(2, 1, nil, nil) }).Stop()
				synctest.Wait()
				groups := []meta.GroupInfo{{ID: 1, Size: 3, Preferred: "b"}, {ID: 2, Size: 3, Preferred: "a"}}
				d := NewDefinitions(DefinitionsConfig{
					Self: leader.EdgeID{Node: "a", Epoch: c.epoch}, Meta: grouped{definedHere{topology.New()}, groups},
					Edge: edge.New(edge.Config{}), Engines: engines, GroupSize: 3,
				})
				began := time.Now()
				if got, err := d.placeReplicated(t.Context(), "", 3, nil); got != c.want || err != nil || time.Since(began) != c.waits {
					t.Errorf("group %d, %v after %v; want group %d after %v", got, err, time.Since(began), c.want, c.waits)
				}
			})
		})
	}
}

func TestFirstQueueGetsAGroupOfItsNodeHoweverTheElectionsGo(t *testing.T) {
	for name, elected := range map[string]map[uint64]time.Duration{ // when node b wins each group's election
		"both groups have a leader":     {},
		"the node's own group has none": {2: time.Second},
		"no group has one for long":     {1: 2 * firstLeadershipWait, 2: 2*firstLeadershipWait + time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began, requests := time.Now(), atomic.Int32{}
				engines := &Engines{LeaderOf: func(group uint64) (string, bool) {
					if time.Since(began) < elected[group] {
						return "", true
					}
					return "b", true
				}}
				groups := []meta.GroupInfo{{ID: 1, Size: 3, Preferred: "b"}, {ID: 2, Size: 3, Preferred: "a"}}
				d := NewDefinitions(DefinitionsConfig{
					Self: leader.EdgeID{Node: "a", Epoch: 1}, Meta: grouped{definedHere{topology.New()}, groups},
					Edge: edge.New(edge.Config{}), Engines: engines, GroupSize: 3,
					Rebalance: func(context.Context) {
						if requests.Add(1) == 2 { // the first request finds this node's replica behind
							engines.add(2, 1, nil, nil)
						}
					},
				})
				if got, err := d.placeReplicated(t.Context(), "", 3, nil); got != 2 || err != nil {
					t.Errorf("group %d, %v after %d requests; want group 2", got, err, requests.Load())
				}
			})
		})
	}
}

// growing is a cluster whose list of groups can change.
type growing struct {
	grouped
	list *[]meta.GroupInfo
}

func (g growing) Groups() []meta.GroupInfo { return *g.list }

// With one replica, the group decides which disk holds the only copy.
func TestAQueueWaitsForTheGroupThatWasCreatedForItsNode(t *testing.T) {
	for name, byAnotherClient := range map[string]bool{"created by this declaration": false, "created by another": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				engines := &Engines{LeaderOf: func(uint64) (string, bool) { return "", false }} // no replica is open here yet
				groups := []meta.GroupInfo{{ID: 1, Size: 1, Preferred: "b", Replicas: []string{"b"}, Term: 1}}
				create := func(context.Context, int) error {
					groups = append(groups, meta.GroupInfo{ID: 2, Size: 1, Preferred: "a", Replicas: []string{"a"}})
					return nil
				}
				if byAnotherClient {
					create(t.Context(), 1)
				}
				defer time.AfterFunc(time.Second, func() { engines.add(2, 1, nil, nil) }).Stop()
				d := NewDefinitions(DefinitionsConfig{
					Self: leader.EdgeID{Node: "a", Epoch: 2}, Meta: growing{grouped{definedHere{topology.New()}, nil}, &groups},
					Edge: edge.New(edge.Config{}), Engines: engines, GroupSize: 3, EnsureGroup: create, Alive: func(string) bool { return true },
				})
				if got, err := d.placeReplicated(t.Context(), "", 1, nil); got != 2 || err != nil {
					t.Errorf("group %d, %v; want group 2", got, err)
				}
			})
		})
	}
}

func TestDeclarationsWaitOnceForAGroupThatElectsNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		groups := []meta.GroupInfo{
			{ID: 1, Size: 2, Preferred: "c", Replicas: []string{"c", "d"}, Term: 1}, {ID: 2, Size: 2, Preferred: "a", Replicas: []string{"a", "b"}},
		}
		d := NewDefinitions(DefinitionsConfig{
			Self: leader.EdgeID{Node: "a", Epoch: 2}, Meta: grouped{definedHere{topology.New()}, groups}, Edge: edge.New(edge.Config{}),
			Engines: &Engines{LeaderOf: func(id uint64) (string, bool) { return "", id == 2 }}, GroupSize: 3, Alive: func(string) bool { return true },
		})
		began := time.Now()
		for range 3 {
			if got, err := d.placeReplicated(t.Context(), "", 2, nil); got != 1 || err != nil {
				t.Errorf("group %d, %v; want group 1", got, err)
			}
		}
		if took := time.Since(began); took != firstLeadershipWait {
			t.Errorf("three placements took %v, want %v", took, firstLeadershipWait)
		}
	})
}
