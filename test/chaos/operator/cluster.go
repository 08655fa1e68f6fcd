package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/standby"
)

// queryTime limits a query of a node's own state.
const queryTime = 2 * time.Second

// node is a machine, with what the operator knows about it.
type node struct {
	Machine
	slot   int
	member bool // it has been started as a member, and has not been removed
	listed bool // the cluster has listed it since then
	lost   bool // it is down for good
	empty  bool // it has not served since its disk was emptied
	old    bool // it runs the earlier release
	// sawOutage means that the cluster has been without a majority since the node got its disk, so its logs may end in uncommitted entries.
	sawOutage bool
}

// placement records which nodes are known to store the messages of a queue.
type placement struct {
	group uint64
	// synced has, for each replica, a time before which it stores all of the cluster's messages.
	synced map[*node]time.Time
}

// cluster is a Cluster, with what the operator knows about it.
type cluster struct {
	Cluster
	index  int
	nodes  []*node
	queues map[string]*placement
	pair   standby.Status // the last one seen
	seen   time.Time      // when pair was read
	paired atomic.Bool

	gone     bool // all its disks were lost, and it has not been paired since
	lostData bool // a disk was lost
	// mayLackUsers means that the cluster was promoted without a recovery point, and has not been given the link's user since.
	mayLackUsers bool
	// handingOver means that a command may have made this cluster the standby, which has not been seen yet.
	handingOver bool
	handOverEnd time.Time // when that command has certainly ended
	promoted    time.Time // the last attempt to promote it by force
	excused     time.Time // the last forced command that named some of its messages
}

func newCluster(c Cluster, index int, old bool) *cluster {
	k := &cluster{Cluster: c, index: index, queues: map[string]*placement{}}
	for slot, m := range c.Machines {
		k.nodes = append(k.nodes, &node{Machine: m, slot: slot, old: old})
	}
	return k
}

func (c *cluster) where(holds func(*node) bool) []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return !holds(n) })
}

func (c *cluster) running() []*node { return c.where((*node).Running) }
func (c *cluster) members() []*node { return c.where(func(n *node) bool { return n.member }) }

// intact returns the members that have their data.
func (c *cluster) intact() []*node {
	return c.where(func(n *node) bool { return n.member && !n.lost && !n.empty })
}

// survivors returns the running members that have their data.
func (c *cluster) survivors() []*node {
	return slices.DeleteFunc(c.intact(), func(n *node) bool { return !n.Running() })
}

func (c *cluster) named(name string) *node {
	if i := slices.IndexFunc(c.nodes, func(n *node) bool { return n.Name() == name }); i >= 0 {
		return c.nodes[i]
	}
	return nil
}

// form starts a new cluster on empty disks.
func (c *cluster) form() error {
	for _, n := range c.nodes[:c.Size] {
		if err := c.wipe(n, c.Size); err != nil {
			return err
		}
		n.member, n.listed, n.lost = true, false, false
		if err := n.Start(); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) wipe(n *node, expect int) error {
	if err := n.Kill(); err != nil {
		return err
	}
	c.forgetReplicas(n)
	return n.Wipe(expect)
}

func (c *cluster) forgetReplicas(n *node) {
	n.empty, n.sawOutage = true, false
	for _, p := range c.queues {
		delete(p.synced, n)
	}
}

// retire takes a node out of service for good.
func (c *cluster) retire(n *node) error {
	n.member, n.listed, n.lost = false, false, false
	return c.wipe(n, 0)
}

// stores reports whether one of the nodes is known to store a message.
func (c *cluster) stores(nodes []*node, m *message) bool {
	p := c.queues[m.queue]
	return p != nil && slices.ContainsFunc(nodes, func(n *node) bool { return p.synced[n].After(m.since[c.index]) })
}

func (n *node) get(ctx context.Context, path string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, queryTime)
	defer cancel()
	return control.NewClient(n.Dir()).Get(ctx, path, into)
}

// status returns nil if the node does not respond, or has no cluster yet.
func (n *node) status(ctx context.Context) (s *control.Status) {
	if !n.Running() || n.get(ctx, "/status?queues=true", &s) != nil {
		return nil
	}
	return s
}

func memberNames(s *control.Status) (names []string) {
	for _, id := range slices.Concat(s.Meta.Voters, s.Meta.NonVoters) {
		name, _, _ := strings.Cut(id, "@")
		names = append(names, name)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

func (c *cluster) observeOutage() {
	if len(c.running()) > len(c.members())/2 {
		return
	}
	for _, n := range c.intact() {
		n.sawOutage = true
	}
}

// observe updates the members, the placements and the role from the running nodes.
func (c *cluster) observe(ctx context.Context) error {
	c.observeOutage()
	began, views := time.Now(), map[*node]*control.Status{}
	var leader *node
	for _, n := range c.members() {
		if s := n.status(ctx); s != nil {
			if views[n] = s; s.Ready && slices.Contains(s.Meta.Voters, s.ID) {
				n.empty = false
			}
			if s.Meta.Leader == s.ID {
				leader = n
			}
		}
	}
	if leader == nil {
		return nil
	}
	for _, q := range views[leader].Queues {
		c.observeQueue(q, views, began)
	}
	if pair := new(standby.Status); leader.get(ctx, "/api/standby", pair) == nil {
		c.pair, c.seen = *pair, began
		c.paired.Store(pair.Role != "none")
	}
	for _, n := range c.members() {
		if slices.Contains(memberNames(views[leader]), n.Name()) {
			n.listed = true
		} else if n.listed && (!n.empty || !n.Running()) || n.lost { // a removed node may end before it has served
			if err := c.retire(n); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *cluster) observeQueue(q control.Queue, views map[*node]*control.Status, began time.Time) {
	p := c.queues[q.Name]
	if p == nil || p.group != q.Group {
		p = &placement{group: q.Group, synced: map[*node]time.Time{}}
		c.queues[q.Name] = p
	}
	replicas, leader := map[*node]control.Group{}, control.Group{}
	for n, s := range views {
		i := slices.IndexFunc(s.Groups, func(g control.Group) bool { return g.ID == q.Group })
		if i < 0 || s.Groups[i].Damaged != "" || !slices.Contains(s.Groups[i].Replicas, s.ID) || !slices.Contains(s.Groups[i].Target, s.ID) {
			delete(p.synced, n)
		} else if replicas[n] = s.Groups[i]; s.Groups[i].Leader == s.ID && s.Groups[i].Term >= leader.Term {
			leader = s.Groups[i]
		}
	}
	for n, g := range replicas {
		if leader.Leader != "" && g.Term == leader.Term && g.Applied >= leader.Last {
			p.synced[n] = began
		}
	}
}

// fingerprint describes the state that only commands change. It is empty if a node cannot report that state.
func (n *node) fingerprint(ctx context.Context) string {
	s, pair := n.status(ctx), standby.Status{}
	if s == nil || n.get(ctx, "/api/standby", &pair) != nil {
		return ""
	}
	text := fmt.Sprintf("cluster %s, members %v, role %s in generation %d, max-lag suspended %t", s.ClusterID, memberNames(s), pair.Role, pair.Generation, pair.MaxLagSuspended)
	for _, m := range s.Nodes {
		if m.Drained && m.ID == s.ID {
			text += ", drained"
		}
	}
	if pair.Role != "standby" { // a standby changes its queues by itself
		for _, q := range slices.SortedFunc(slices.Values(s.Queues), func(a, b control.Queue) int { return strings.Compare(a.Name, b.Name) }) {
			text += fmt.Sprintf(", %s has ID %d", q.Name, q.ID)
		}
	}
	return text
}
