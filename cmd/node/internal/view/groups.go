package view

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/group"
)

// ReplicaTimeout is the response timeout after which a replica counts as down.
const ReplicaTimeout = time.Second

// Replicas returns the ServerIDs of a group's replicas.
func (v *View) Replicas(id uint64) []string {
	g, _ := v.c.Meta.Group(id)
	return g.Replicas
}

// RecoveryEpoch describes the latest forced recovery of a group.
func (v *View) RecoveryEpoch(id uint64) group.RecoveryEpoch {
	g, _ := v.c.Meta.Group(id)
	return group.RecoveryEpoch{Number: g.Life, Heir: g.Heir, Empty: g.Empty, Stamp: g.RecoveryStamp}
}

// CanRebuild reports whether a group's other replicas are healthy enough to rebuild the local replica.
func (v *View) CanRebuild(id uint64) bool {
	return v.c.Host.Spares(id, v.Alive)
}

// LeaderHere returns a group's leader according to the local replica. hosted is false if there is no local replica, or if the replica has
// been removed from the group or has not joined it yet. The caller must then ask other nodes for the leader.
func (v *View) LeaderHere(id uint64) (serverID string, hosted bool) {
	g, _ := v.c.Meta.Group(id)
	if !g.Hosts(v.c.Self.Node) {
		return "", false
	}
	serverID, hosted = v.c.Host.Leader(id)
	return serverID, hosted && (serverID != "" || slices.Contains(g.Replicas, v.c.Self.Node))
}

// Preferred returns the preferred leader of a group, or "" while that node is ineligible or slow.
func (v *View) Preferred(group uint64) string {
	g, _ := v.c.Meta.Group(group)
	if _, known := v.c.Meta.Node(g.Preferred); !known || v.CannotLead(g.Preferred) || v.Slow(g.Preferred) {
		return ""
	}
	return g.Preferred
}

// StoredAt returns a queue's presumed leader and the nodes that store the queue's messages.
func (v *View) StoredAt(id queue.ID) (leader string, replicas []string, ok bool) {
	var group uint64
	v.c.Meta.View(func(t *topology.Topology) {
		if q := t.QueueByID(id); q != nil {
			group, leader, ok = q.Group, q.Home, true
		}
	})
	if id == mqttstate.RetainedQueue {
		v.c.Meta.MQTT().Read(func(s *mqttstate.State) { group = s.RetainedGroup() })
		ok = group != 0
	}
	if !ok || group == cluster.TransientGroup {
		return leader, nil, ok
	}
	g, _ := v.c.Meta.Group(group)
	return v.leaderOf(group), g.Replicas, true
}

// leaderOf returns the presumed leader of a group. If this node has no replica of the group, leaderOf guesses the preferred leader, which
// is almost always right. If it would have to guess a node known to be ineligible, it returns "".
func (v *View) leaderOf(group uint64) string {
	if id, hosted := v.LeaderHere(group); hosted {
		return id
	}
	return v.Preferred(group)
}

// Unlisted implements edge.Config.Unlisted.
func (v *View) Unlisted(id uint64) (unlisted, empty bool) {
	g, _ := v.c.Meta.Group(id)
	return g.Unlisted, g.Removed()
}

// GroupUse implements observe.Config.Groups.
func (v *View) GroupUse() map[uint64]bool {
	inUse := make(map[uint64]bool)
	for _, g := range v.c.Meta.Groups() {
		inUse[g.ID] = false
	}
	for _, g := range v.c.Meta.GroupsInUse() {
		inUse[g.ID] = true
	}
	return inUse
}

// AnyLedGroup returns a queue group of the default size that has a leader. It prefers groups led by this node.
func (v *View) AnyLedGroup() (id uint64, ok bool) {
	for _, g := range v.c.Meta.Groups() {
		switch leader, hosted := v.LeaderHere(g.ID); {
		case g.Size != v.c.Meta.Replicas():
		case leader == v.c.Self.Node:
			return g.ID, true
		case !ok && (!hosted || leader != ""):
			id, ok = g.ID, true
		}
	}
	return id, ok
}

// RemoteLeaders finds the leader of each group without a local replica, by querying the group's replicas. A group is omitted if no replica
// claims leadership within ReplicaTimeout.
func (v *View) RemoteLeaders() map[uint64]string {
	var (
		queries sync.WaitGroup
		mu      sync.Mutex
		leaders = make(map[uint64]string)
	)
	for _, g := range v.c.Meta.Groups() {
		if _, hosted := v.LeaderHere(g.ID); hosted {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), ReplicaTimeout)
		defer cancel()
		for _, id := range g.Replicas {
			if id == v.c.Self.Node || !v.Alive(id) {
				continue
			}
			queries.Go(func() {
				if r, err := v.c.Transports.Replica(ctx, id, g.ID); err == nil && r.State == "leader" {
					cancel() // the leader is found, so stop waiting for the other replicas
					mu.Lock()
					defer mu.Unlock()
					leaders[g.ID] = id
				}
			})
		}
	}
	queries.Wait()
	return leaders
}

// leaderCacheTime is the minimum time for which a result of RemoteLeaders is cached.
const leaderCacheTime = 100 * time.Millisecond

// LeaderCache finds the leader of any group. It caches the responses of other nodes, because listing queues needs one lookup per queue.
type LeaderCache struct {
	View   *View
	latest atomic.Pointer[cachedLeaders]
}

type cachedLeaders struct {
	remote  map[uint64]string
	expires time.Time
}

// Leader returns the ServerID of a group's leader, or "" if it has none.
func (c *LeaderCache) Leader(group uint64) string {
	if id, hosted := c.View.LeaderHere(group); hosted {
		return id
	}
	cached := c.latest.Load()
	if began := time.Now(); cached == nil || began.After(cached.expires) {
		cached = &cachedLeaders{remote: c.View.RemoteLeaders()}
		// Cache the result of a slow lookup for longer. Otherwise a long listing would spend most of its time on repeated timeouts.
		cached.expires = time.Now().Add(max(leaderCacheTime, 2*time.Since(began)))
		c.latest.Store(cached)
	}
	return cached.remote[group]
}
