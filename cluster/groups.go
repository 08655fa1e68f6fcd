package cluster

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// groupsEvery is the interval between periodic checks of the groups.
	groupsEvery = 2 * time.Second
	// groupsSoon is the delay between the steps of a move.
	groupsSoon = 100 * time.Millisecond
	// reportTimeout limits the time spent calling the meta group during one step of a replica move.
	reportTimeout = 5 * time.Second
)

// GroupsMeta is the part of the meta group that Groups uses.
type GroupsMeta interface {
	Groups() []meta.GroupInfo
	Group(id uint64) (meta.GroupInfo, bool)
	Node(id string) (meta.Node, bool)
	Ready() <-chan struct{}
	Current(ctx context.Context) error
	WatchGroups(func([]meta.GroupInfo))
	SetReplicas(ctx context.Context, group uint64, replicas []string, term, index uint64) error
}

// Groups opens this node's queue group replicas. For each group led by this node, it also moves the membership toward the target replica
// set.
//
// The meta group holds the desired membership (GroupInfo.Target). The group's Raft configuration is the actual membership. Each step of a
// move reads both, so a new leader can continue a move that the previous leader left unfinished.
type Groups struct {
	Stored  *StoredGroups // optional; set it before Run
	Removal *GroupRemoval // optional; set it before Run

	self   string // ServerID
	meta   GroupsMeta
	host   *group.Host
	logger *slog.Logger
	wake   chan struct{}
	failed map[uint64]string // the last logged error of each group that cannot be opened

	without map[uint64]bool   // groups whose local data is discarded or being discarded
	origins map[uint64]uint64 // the origins that the host has recorded
}

// NewGroups returns a Groups, which does nothing until Run.
func NewGroups(self string, m GroupsMeta, host *group.Host, logger *slog.Logger) *Groups {
	return &Groups{
		self: self, meta: m, host: host, logger: cmp.Or(logger, slog.Default()),
		wake: make(chan struct{}, 1), failed: make(map[uint64]string),
		without: make(map[uint64]bool), origins: make(map[uint64]uint64),
	}
}

// Run follows the meta group until ctx ends.
func (g *Groups) Run(ctx context.Context) error {
	g.meta.WatchGroups(func([]meta.GroupInfo) { wait.Signal(g.wake) })
	for {
		again := g.pass(ctx)
		var soon <-chan time.Time
		if again {
			soon = time.After(groupsSoon)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-g.wake:
		case <-soon:
		case <-tick.Next(groupsEvery):
		}
	}
}

// pass checks each group once. It reports whether a move has more steps.
func (g *Groups) pass(ctx context.Context) (again bool) {
	g.restoreUnknown(ctx)
	groups := g.meta.Groups()
	if g.Removal != nil {
		groups = append(groups, g.Removal.unproven()...)
		defer g.Removal.pass(ctx, g) // last, because it may wait for other nodes
	}
	for _, info := range groups {
		if !g.hold(ctx, info) {
			continue
		}
		if r, ok := g.host.Group(info.ID); ok && r.Leader() == g.self {
			if err := g.reportOrphans(ctx, info); err != nil && ctx.Err() == nil {
				g.logger.Warn("failed to report orphaned queues to the meta group; will retry", "group", info.ID, "error", err)
			}
			err := g.lead(ctx, r, info)
			again = again || err != nil
			if err != nil && !errors.Is(err, group.ErrMoving) && ctx.Err() == nil {
				g.logger.Warn("failed to move queue group replicas; will retry", "group", info.ID, "error", err)
			}
		}
	}
	return again
}

// hold opens the local replica of a group, or discards the replica if the group is no longer assigned to this node. It reports whether the
// node has a replica.
func (g *Groups) hold(ctx context.Context, info meta.GroupInfo) bool {
	hosts, err := info.Hosts(g.self), error(nil)
	switch {
	case hosts:
		delete(g.without, info.ID)
		if err = g.checkOrigin(info); err == nil {
			err = g.host.Ensure(info.ID, info.Initial)
		}
	case !g.without[info.ID] && g.unwanted(ctx, info.ID):
		if err = g.checkOrigin(info); err == nil {
			err = g.host.Discard(info.ID)
		}
		g.without[info.ID] = err == nil
	}
	g.logFailure(info.ID, hosts, err)
	return hosts && err == nil
}

// logFailure logs the outcome of opening or deleting a replica, unless it is a success or the same as before.
func (g *Groups) logFailure(id uint64, assigned bool, err error) {
	if err == nil {
		delete(g.failed, id)
	} else if text := err.Error(); g.failed[id] != text {
		g.failed[id] = text
		g.logger.Error("failed to open or delete this node's replica of a queue group", "group", id, "assigned_to_node", assigned, "error", err)
	}
}

// unwanted confirms that this node should have no replica of the group. It uses a read barrier, because the local metadata may be stale
// after a restart or a partition.
func (g *Groups) unwanted(ctx context.Context, id uint64) bool {
	if !g.current(ctx) {
		return false // the next pass asks again
	}
	info, known := g.meta.Group(id)
	return known && !info.Removed() && !info.Hosts(g.self)
}

// current reports whether the node has joined, and has passed a read barrier.
func (g *Groups) current(ctx context.Context) bool {
	if !wait.Closed(g.meta.Ready()) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	return g.meta.Current(ctx) == nil
}

// lead moves the group's membership one step toward the target, and reports the current replicas to the meta group.
func (g *Groups) lead(ctx context.Context, r *group.Group, info meta.GroupInfo) error {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	s := r.Status()
	if !same(s.Replicas, info.Target) || len(s.Learners) > 0 {
		// Refresh the target first. An earlier leader may already have moved the group to a newer target, and a stale one would undo that.
		if err := g.meta.Current(ctx); err != nil {
			return err
		}
		info, _ = g.meta.Group(info.ID)
	}
	target := slices.DeleteFunc(slices.Clone(info.Target), g.forgotten) // exclude forgotten nodes without waiting for the meta group to update the target
	if len(target) < len(info.Target) {
		// The target replica set has lost a node. Until the meta leader picks a replacement, keep every replica whose node is still a
		// member.
		for _, id := range s.Replicas {
			if g.known(id) && !slices.Contains(target, id) {
				target = append(target, id)
			}
		}
	}
	moving := r.Move(ctx, target, slices.DeleteFunc(slices.Concat(s.Replicas, s.Learners), g.known))
	if same(r.Status().Replicas, info.Replicas) && info.Term > 0 {
		return moving
	}
	voters, term, index, err := r.Members()
	if err == nil && len(voters) > 0 {
		err = g.meta.SetReplicas(ctx, info.ID, voters, term, index)
	}
	return errors.Join(moving, err)
}

// known reports whether a server is a member of the cluster.
func (g *Groups) known(id string) bool {
	_, known := g.meta.Node(id)
	return known
}

func (g *Groups) forgotten(id string) bool { return !g.known(id) }

// same reports whether two lists name the same nodes.
func same(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}
