package maintenance

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
)

// stallCheck is how often to check for a disk stall while waiting for Raft.
const stallCheck = 200 * time.Millisecond

// Untransferred records the groups whose leadership could not be transferred.
type Untransferred struct {
	groups int
	meta   error
}

// TransferLeadership moves all groups that this node leads to other leaders, unless this is the only node. If the disk is stalled, it
// returns immediately, because Raft would not respond. Package diskwatch moves leadership in that case.
func (d *Drainer) TransferLeadership(ctx context.Context) Untransferred {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	if d.cfg.DiskStalled() {
		return Untransferred{}
	}
	done := make(chan Untransferred, 1)
	go func() {
		groups := d.cfg.Host.TransferLeadership(ctx)
		done <- Untransferred{groups, d.cfg.Meta.TransferLeadership()}
	}()
	for check := time.Tick(stallCheck); !d.cfg.DiskStalled(); {
		select {
		case left := <-done:
			return left
		case <-check:
		}
	}
	return Untransferred{}
}

// transferFromSlowNode transfers this node's leaderships to healthy nodes where possible.
func (d *Drainer) transferFromSlowNode(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	d.cfg.Host.TransferToHealthy(ctx)
	if slices.ContainsFunc(d.cfg.View.Others(), d.cfg.View.CannotLead) {
		return // Raft might pick a drained node as meta leader, and that node could transfer the leadership back
	}
	Untransferred{meta: d.cfg.Meta.TransferLeadership()}.Report(d.cfg.Logger, slog.LevelWarn)
}

// TransferFailureLevel returns the log level for leadership transfers that fail at shutdown. It is normally Warn. It is Info if all other
// nodes are down or stopping, because no node can take over.
func (d *Drainer) TransferFailureLevel() slog.Level {
	for _, m := range d.cfg.View.Members() {
		if m.ID != d.cfg.View.Self().Node && m.Alive && !d.cfg.View.Announced(m.ID, nodestate.FlagShuttingDown) {
			return slog.LevelWarn
		}
	}
	return slog.LevelInfo
}

// Report logs the transfers that failed.
func (l Untransferred) Report(logger *slog.Logger, level slog.Level) {
	if l.groups > 0 {
		logger.Log(context.Background(), level, "leadership of some queue groups could not be transferred to another node", "count", l.groups)
	}
	if l.meta != nil {
		logger.Log(context.Background(), level, "leadership of the meta group could not be transferred to another node", "error", l.meta)
	}
}
