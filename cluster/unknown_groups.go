package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/revert"
)

// A meta group that has gone back in time may not know a queue group of which this node has a replica. The node then defines the group
// again, so that the queues that had moved there return, and the group's other queues are reported as orphans.

// StoredGroups tells Groups about the replicas on this node's disk.
type StoredGroups struct {
	IDs     func() []uint64
	Level   func() uint64 // the cluster level
	Reverts *revert.Record

	HasOrphans func(group uint64) (has, known bool)
	SetOrphans func(ctx context.Context, group uint64, present bool) error
}

// reportOrphans tells the meta group whether a group that this node leads has orphaned queues with messages.
func (g *Groups) reportOrphans(ctx context.Context, info meta.GroupInfo) error {
	if g.Stored == nil || g.Stored.HasOrphans == nil {
		return nil
	}
	has, known := g.Stored.HasOrphans(info.ID)
	if !known || has == info.Orphans {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	return g.Stored.SetOrphans(ctx, info.ID, has)
}

// restoreUnknown defines each stored group that the meta group lacks.
func (g *Groups) restoreUnknown(ctx context.Context) {
	if g.Stored == nil || g.Stored.Level() < level.Seventh {
		return
	}
	for _, id := range g.Stored.IDs() {
		if _, known := g.meta.Group(id); !known && id != TransientGroup && !g.without[id] {
			g.logFailure(id, false, g.restore(ctx, id))
		}
	}
}

func (g *Groups) restore(ctx context.Context, id uint64) error {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if !g.current(ctx) {
		return nil
	}
	if _, known := g.meta.Group(id); known {
		return nil
	}
	if has, err := g.host.HasData(id); !has || err != nil {
		g.without[id] = err == nil
		return err
	}
	if err := g.host.Ensure(id, nil); err != nil {
		return err
	}
	r, open := g.host.Group(id)
	if !open {
		return nil
	}
	s := r.Status()
	if len(s.Replicas) == 0 { // the replica had not received its first entry
		return nil
	}
	// The report states only the recovery epoch, so that any report of a leader replaces it.
	if err := g.meta.SetReplicas(ctx, id, s.Replicas, peer.FirstTerm(peer.RecoveryEpochOf(s.Term)), 0); err != nil {
		return err
	}
	g.Stored.Reverts.Note(revert.Event{
		Cause: "unknown_queue_group",
		What:  fmt.Sprintf("the meta group did not know queue group %d, of which this node has a replica, so the group was added again", id),
		Loss:  "the definitions and users that were changed since that group was created",
	})
	return nil
}

// checkOrigin keeps a group from opening or discarding the replica of another group with the same ID.
func (g *Groups) checkOrigin(info meta.GroupInfo) error {
	if g.origins[info.ID] == info.Origin {
		return nil
	}
	hosts := info.Hosts(g.self)
	err := g.host.CheckOrigin(info.ID, info.Origin, hosts)
	if err == nil && hosts {
		g.origins[info.ID] = info.Origin
	}
	if errors.Is(err, group.ErrOtherOrigin) && g.Stored != nil {
		g.Stored.Reverts.Note(revert.Event{
			Cause: "queue_group_id_reused", What: fmt.Sprintf("queue group %d cannot use this node: %v", info.ID, group.ErrOtherOrigin),
			Loss: "the messages of the earlier queue group",
		})
	}
	return err
}
