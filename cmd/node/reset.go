package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/datadir"
)

// RabbitMQ's reset and join_cluster both end in the same way: the node stops, its data directory is emptied, and the
// same process starts it again as a new server, which is drained until start_app.

var (
	errServes   = errors.New("the node is not in maintenance mode")
	errNotEmpty = errors.New("the node is not empty")
	errNotAlone = errors.New("the node is already a member of a cluster")
	errBusy     = errors.New("the node is starting, being reset, or joining a cluster")
)

// reachTimeout limits the test connection to a peer port before a join.
const reachTimeout = 3 * time.Second

// joinTimeout is how long a node searches for the cluster after a join command. It accepts no admin commands meanwhile.
const joinTimeout = time.Minute

// pendingReset is a reset or join command that has been accepted.
type pendingReset struct {
	folder  *Folder
	then    datadir.Plan
	ifEmpty bool // the directory is not marked yet, because data can still be created until the node has stopped
}

// reset schedules a reset, or returns why none is needed. A cluster member leaves its cluster first. With force, it
// also deletes the data of a single node, or of a member that cannot leave.
func (n *Node) reset(ctx context.Context, force bool) (needless string, err error) {
	cutOff := force && n.meta.Leader() == "" && len(n.meta.Status().Voters) != 1 // a node without a majority cannot be drained
	switch seeded := len(n.cfg.Seeds) > 0; {
	case !cutOff && !n.ineligible.is(maintenance):
		return "", errServes
	case !cutOff && !n.ready.Load():
		return "", errBusy
	case n.alone() && force:
		return "", n.scheduleReset(datadir.Plan{Alone: true}, false)
	case n.alone():
		if has := n.userData(); has != "" {
			return "", fmt.Errorf("%w: it has %s that exist on no other node. To delete them and all messages, use force_reset", errNotEmpty, has)
		}
		return "", n.scheduleReset(datadir.Plan{Alone: true}, true)
	case seeded && !force && n.userData() == "":
		return "Nothing to do: the node has no data to delete. It remains a member of the cluster that its seeds point to", nil
	default:
		err := n.meta.Leave(ctx)
		if force && ctx.Err() == nil && (errors.Is(err, meta.ErrStays) || errors.Is(err, meta.ErrUnavailable)) {
			n.logger.Error("node reset without leaving its cluster; data stored only on this node is lost. Run forget_cluster_node on another node. "+
				"If the remaining nodes have no majority, run force_standalone_khepri_boot on one of them", "reason", err)
		} else if errors.Is(err, meta.ErrParting) {
			return "", fmt.Errorf("the reset is incomplete: nothing was deleted, and no queue depends on this node. Repeat the reset, or empty the data directory if the node does not start. "+
				"If the remaining nodes have no majority, run force_standalone_khepri_boot on one of them. Cause: %w", err)
		} else if err != nil {
			return "", fmt.Errorf("the node could not leave its cluster, and nothing was deleted: %w", err)
		}
		return "", n.scheduleReset(datadir.Plan{Alone: !seeded}, false)
	}
}

// join schedules an empty single node to join the cluster of another node, or returns why that is not needed.
func (n *Node) join(ctx context.Context, other string) (needless string, err error) {
	if !n.ineligible.is(maintenance) {
		return "", errServes
	}
	sight, err := n.members.Probe(ctx, other[strings.LastIndexByte(other, '@')+1:])
	own := err == nil && sight.ClusterID == n.clusterID()
	switch {
	case !n.ready.Load():
		return "", errBusy
	case own && n.alone():
		return "", fmt.Errorf("%s is this node, which cannot be clustered with itself", other)
	case own:
		return "The node is already a member of this cluster", nil
	case !n.alone():
		return "", fmt.Errorf("%w that does not include %s; run reset to leave that cluster first", errNotAlone, other)
	case err == nil:
		err = n.fitsInto(ctx, sight)
	}
	if err != nil {
		return "", fmt.Errorf("cannot join %s (nothing was changed): %w", other, err)
	}
	if has := n.userData(); has != "" {
		return "", fmt.Errorf("%w: it has %s, which would be lost. To delete them and all messages, use force_reset", errNotEmpty, has)
	}
	return "", n.scheduleReset(datadir.Plan{Cluster: sight.ClusterID, Through: datadir.Seed{Address: sight.Seed, Node: sight.Name}}, true)
}

// fitsInto checks that this node can join a cluster that gossip has reached.
func (n *Node) fitsInto(ctx context.Context, sight membership.Sight) (err error) {
	if sight.ClusterID == "" {
		return errors.New("that node does not belong to a cluster yet")
	}
	if slices.ContainsFunc(sight.Members, func(m membership.Member) bool { return m.Name == n.cfg.Name }) {
		return fmt.Errorf("a node named %s is already running in that cluster", n.cfg.Name)
	}
	for _, m := range sight.Members {
		if err = n.reach(ctx, m.PeerAddr); err == nil {
			return nil
		}
	}
	return fmt.Errorf("its gossip port responds, but no node of its cluster is reachable on the peer port: %w", err)
}

func (n *Node) reach(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	conn, err := n.cfg.World.Dial(ctx, addr)
	if err != nil {
		return err
	}
	return conn.Close()
}

// awaitCluster returns when the node belongs to a cluster or must stop. An empty node that cannot find the cluster of a
// join command restarts as a single-node cluster.
func (n *Node) awaitCluster(ctx context.Context, p *parts) error {
	if !n.discovery.joining {
		return p.waitFor(ctx, n.meta.Formed())
	}
	patience, cancel := context.WithTimeout(ctx, cmp.Or(n.cfg.World.JoinTimeout, joinTimeout))
	defer cancel()
	if err := p.waitFor(patience, n.meta.Formed()); err != nil || ctx.Err() != nil {
		return err
	}
	if n.clusterID() != "" {
		return p.waitFor(ctx, n.meta.Formed())
	}
	n.logger.Error("join failed because the cluster was not found; restarting as a single-node cluster", "cluster", n.discovery.cluster)
	defer n.halt()
	return n.scheduleReset(datadir.Plan{Alone: true}, true)
}

// alone reports whether the cluster has no other node. It also checks the Raft configuration, because the log is not
// applied without a majority.
func (n *Node) alone() bool {
	s := n.meta.Status()
	return len(n.meta.Nodes()) <= 1 && len(s.Voters)+len(s.NonVoters) <= 1
}

// userData lists the kinds of objects that the cluster has beyond those of a first start, or returns "".
func (n *Node) userData() string {
	var kinds []string
	note := func(kind string, has bool) {
		if has && !slices.Contains(kinds, kind) {
			kinds = append(kinds, kind)
		}
	}
	given := n.cfg.NewVHosts
	for _, u := range n.meta.Users() {
		note("users", u.Name != n.cfg.First.User && !slices.ContainsFunc(given.Users, func(g VHostUser) bool { return g.Permission.User == u.Name }))
	}
	n.meta.View(func(t *topology.Topology) {
		note("queues", t.QueueCount() > 0)
		note("parameters", len(t.Parameters()) > 0)
		for _, vhost := range t.VHosts() {
			note("virtual hosts", vhost != n.cfg.First.VHost)
			note("exchanges", slices.ContainsFunc(t.Exchanges(vhost), func(x *topology.Exchange) bool { return x.Name != "" && !strings.HasPrefix(x.Name, "amq.") }))
			note("bindings", len(t.Bindings(vhost)) > 0)
			note("policies", len(t.Policies(vhost, false)) > 0)
			for _, p := range t.Policies(vhost, true) {
				note("policies", !slices.ContainsFunc(given.Policies, func(g VHostPolicy) bool { return g.Policy.Name == p.Name }))
			}
		}
	})
	return strings.Join(kinds, ", ")
}

// scheduleReset makes Run restart the node with an empty data directory after it has stopped.
func (n *Node) scheduleReset(then datadir.Plan, ifEmpty bool) error {
	f, ok := n.folder.(*Folder)
	if !ok {
		return errors.New("the data directory is managed by the program that embeds this node")
	}
	if !ifEmpty {
		if err := f.MarkForReset(then); err != nil {
			return err
		}
	}
	n.pendingReset.Store(&pendingReset{f, then, ifEmpty})
	return nil
}

// finishReset runs after the node has stopped, while it still holds the lock on its data directory.
func (n *Node) finishReset(r *pendingReset) error {
	switch {
	case !r.ifEmpty:
		return nil
	case n.userData() != "" || !n.alone(), !n.ready.Load() && n.clusterID() != "": // the second case: a join succeeded after its timeout
		n.logger.Warn("reset or join canceled and data kept, because definitions or cluster membership changed while the node was stopping")
		return nil
	}
	return r.folder.MarkForReset(r.then)
}

// stayInMaintenance keeps a node that was reset in the state that stop_app left it in. Its definitions are imported only
// when it is revived, because a node with definitions is not empty and cannot join a cluster.
func (n *Node) stayInMaintenance(ctx context.Context) error {
	n.unimported.Store(true)
	if err := n.meta.Maintain(ctx, true); err != nil {
		n.logger.Warn("cannot notify the other nodes that this node is in maintenance mode", "error", err)
	}
	n.setIneligible(maintenance, true)
	return n.suspendListeners()
}
