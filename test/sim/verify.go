package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cmd/node"
)

// backlog counts the messages in a node's replicas, including pending dead letters.
func backlog(n *node.Node) (messages uint64) {
	for _, g := range n.Replicas() {
		g.Locked(func(s *queue.State) {
			for id := range s.Queues() {
				messages += s.Queue(id).Messages() + s.Queue(id).PendingDeadLetters()
			}
		})
	}
	return messages
}

func hashOf(g *group.Group) (hash uint64) {
	g.Locked(func(s *queue.State) { hash = s.Hash() })
	return hash
}

// hashes returns the state hash of each group. ok reports whether all replicas agree.
func (c *Cluster) hashes() (hashes map[uint64]uint64, ok bool) {
	hashes = make(map[uint64]uint64)
	ok = true
	for _, m := range c.Machines {
		n := m.Node()
		if n == nil {
			return nil, false
		}
		for _, g := range n.Replicas() {
			h, seen := hashes[g.ID()]
			if now := hashOf(g); seen && h != now {
				ok = false
			} else {
				hashes[g.ID()] = now
			}
		}
	}
	return hashes, ok
}

// VerifyReplicas waits until all replicas are equal, and all nodes agree on the
// cluster and its definitions.
func (c *Cluster) VerifyReplicas() map[uint64]uint64 {
	var hashes map[uint64]uint64
	equal := c.Await(10*time.Second, "all replicas have equal states", func() (ok bool) {
		hashes, ok = c.hashes()
		return ok
	})
	if !equal {
		c.reportUnequalReplicas()
	}
	c.Await(5*time.Second, "all nodes know the same cluster, groups and queues", func() bool {
		views := make([]string, len(c.Machines))
		for i, m := range c.Machines {
			if n := m.Node(); n != nil {
				views[i] = definitions(n)
			}
		}
		return len(slices.Compact(views)) == 1 && views[0] != ""
	})
	return hashes
}

// reportUnequalReplicas lists the groups whose replicas differ. Their applied indexes tell a lagging replica from a divergent one.
func (c *Cluster) reportUnequalReplicas() {
	digests := make(map[uint64][]group.Digest)
	for _, m := range c.Machines {
		n := m.Node()
		if n == nil {
			c.failure("%s is not running", m.Name)
			continue
		}
		for _, g := range n.Replicas() {
			digests[g.ID()] = append(digests[g.ID()], g.Digest())
		}
	}
	for id, all := range digests {
		if slices.ContainsFunc(all, func(d group.Digest) bool { return d.Hash != all[0].Hash }) {
			c.failure("the replicas of group %d differ: %+v", id, all)
		}
	}
}

// transactionsFinished reports whether no leader has a prepared transaction or a decision left. A leader removes its last decisions
// seconds after their commit. The removal writes to the log of every participant.
func (c *Cluster) transactionsFinished() bool {
	unfinished := 0
	for _, m := range c.Machines {
		n := m.Node()
		if n == nil {
			return false
		}
		self := n.Status().ID
		for _, g := range n.Replicas() {
			switch g.Leader() {
			case "":
				return false
			case self:
				g.Locked(func(s *queue.State) { unfinished += s.PreparedCount() + len(maps.Collect(s.TxDecisions())) })
			}
		}
	}
	return unfinished == 0
}

// definitions formats the cluster state on which all nodes must agree.
func definitions(n *node.Node) string {
	s := n.Status()
	var b strings.Builder
	fmt.Fprintln(&b, s.ClusterID)
	for _, g := range s.Groups {
		fmt.Fprintln(&b, g.ID, g.Preferred, g.Replicas)
	}
	for _, q := range s.Queues {
		fmt.Fprintln(&b, q.ID, q.VHost, q.Name, q.Group)
	}
	return b.String()
}

// replicasEmpty reports whether all nodes are running and all replicas are empty.
func (c *Cluster) replicasEmpty() bool {
	return !slices.ContainsFunc(c.Machines, func(m *Machine) bool {
		n := m.Node()
		return n == nil || backlog(n) > 0
	})
}
