package group

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// Deprecated: Use Stats.
type Figures = Stats

// Deprecated: Use Stats.
func (g *Group) Figures() Stats { return g.Stats() }

// Deprecated: Use HostStats.
type HostFigures = HostStats

// Deprecated: Use Stats.
func (h *Host) Figures() HostStats { return h.Stats() }

// Deprecated: Use FollowerLag.
func (g *Group) Lacks(last uint64) (bytes int64, since time.Time) { return g.FollowerLag(last) }

// Deprecated: Use CorruptReplicas.
func (h *Host) Damaged() map[uint64]error { return h.CorruptReplicas() }

// Deprecated: Use IsOpening.
func (h *Host) Comes(id uint64) bool { return h.IsOpening(id) }

// Deprecated: Use RecoveryEpoch.
type Life = RecoveryEpoch

// Deprecated: Use SetIneligible.
func (h *Host) Yield(yes bool) { h.SetIneligible(yes) }

// Deprecated: Use TransferLeadership.
func (h *Host) HandOver(ctx context.Context) (left int) { return h.TransferLeadership(ctx) }

// Deprecated: Use RecoverHardState.
func VotesLost(self string, stable raft.StableStore, entries Entries, snapshots raft.SnapshotStore) error {
	return RecoverHardState(self, stable, entries, snapshots)
}
