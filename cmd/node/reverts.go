package node

import (
	"fmt"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/revert"
)

// lineageOf implements peer.TransportsConfig.Lineage.
func (b *builder) lineageOf(group uint64, earlier lineage.Point) (last lineage.Point, contained bool) {
	if group == metaGroup {
		return b.cluster.Meta.Mirror().Lineage(earlier)
	}
	g, open := b.cluster.Host.Group(group)
	if !open { // a replica that is being opened or closed contradicts nothing
		return last, true
	}
	g.Locked(func(s *queue.State) { last, contained = s.Lineage().Last(), s.Lineage().Contains(earlier) })
	return last, contained
}

// onDivergence implements peer.TransportsConfig.Diverged.
func (b *builder) onDivergence(group uint64) {
	restart := true // the meta group's store can be replaced only at a start
	if group != metaGroup {
		// If the replica has served in this process, its consumers may hold messages whose numbers now belong to other messages.
		g, open := b.cluster.Host.Group(group)
		restart = open && g.Stats().Committed > 0
		if err := b.cluster.Host.Rebuild(group, revert.ErrDiverged); err != nil {
			b.cfg.Logger.Error("replica did not stop cleanly", "group", group, "error", err)
		}
	} else if err := b.stores.DiscardMeta(); err != nil { // the next start finds the divergence again
		b.cfg.Logger.Error("cannot mark the meta group's replica for resynchronization", "error", err)
	}
	if restart {
		b.diverged.Store(true)
		b.halt()
	}
}

// onReplacing implements peer.TransportsConfig.Replacing.
func (b *builder) onReplacing(group, from uint64) error {
	if group != metaGroup {
		return b.cluster.Host.VerifyBodies(group, from)
	}
	b.cluster.Transports.Abstain()
	return nil
}

// inspectRecoverySource implements meta.Config.StoredEpoch. It also reports a replica that the meta group does not list.
func (b *builder) inspectRecoverySource(group uint64) (epoch uint64, err error) {
	has, err := b.cluster.Host.HasData(group)
	if err != nil {
		return 0, err
	}
	if g, _ := b.cluster.Meta.Group(group); has && !g.Hosts(b.cluster.Self.Node) {
		b.cluster.Reverts.Note(revert.Event{
			Cause: "unlisted_replica",
			Group: group,
			What:  fmt.Sprintf("a forced recovery continued queue group %d from this node's replica, which the meta group did not list", group),
			Loss:  "the publishes and acknowledgements that only the group's other replicas had, and the definitions that the meta group has lost",
		})
	}
	return b.cluster.Host.StoredEpoch(group)
}
