// Package maintenance drains, revives and retires a node. It also transfers leaderships away from a node that should not lead.
//
// # Locks
//
// StopWait.mu is taken before nodestate.Flags.mu and membership.table.mu.
package maintenance

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/cmd/node/internal/clients"
	"github.com/warrenmq/warren/cmd/node/internal/endpoints"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/cmd/node/internal/view"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// maintenanceEvery is how often a drained node checks whether it still has clients or leads any group.
	maintenanceEvery = time.Second
	// transferTimeout limits how long a stopping or drained node waits for leadership transfers.
	transferTimeout = 5 * time.Second
)

// Config holds the dependencies of a Drainer.
type Config struct {
	Meta            *meta.Meta
	Host            *group.Host
	View            *view.View
	Ineligible      *nodestate.Ineligibility
	Endpoints       *endpoints.Set
	Clients         *clients.Clients
	DiskStalled     func() bool
	AwaitLinksMoved func(context.Context)
	AwaitSettled    func(context.Context) error // waits until the clients' settlements are committed
	Import          func(context.Context) error // imports the configured definitions
	Logger          *slog.Logger
}

// Drainer implements maintenance mode.
type Drainer struct {
	cfg           Config
	importPending atomic.Bool  // set while the definitions import is deferred until Revive; see StayInMaintenance
	changing      atomic.Int32 // the calls that are changing the mode
}

// New returns a Drainer.
func New(cfg Config) *Drainer { return &Drainer{cfg: cfg} }

// Drain puts the node into maintenance mode until Revive or a restart. The node closes its client connections, refuses new connections and
// leads no group. It keeps its replicas but gets no new replicas.
func (d *Drainer) Drain(ctx context.Context) error {
	defer d.change()()
	d.cfg.Logger.Warn("this node is being put into maintenance (drain) mode")
	if err := d.cfg.Meta.Maintain(ctx, true); err != nil {
		return err
	}
	d.cfg.AwaitLinksMoved(ctx)
	d.cfg.Ineligible.Set(nodestate.Maintenance, true)
	err := d.cfg.Endpoints.Suspend()
	d.withdraw(ctx)
	if err := d.cfg.AwaitSettled(ctx); err != nil {
		d.cfg.Logger.Warn("settlements are not committed yet; the node retries them until it stops", "error", err)
	}
	d.cfg.Logger.Info("node is in maintenance mode and can be shut down or upgraded")
	return err
}

// Revive takes the node out of maintenance. It fails while the node is being removed.
func (d *Drainer) Revive(ctx context.Context) error {
	defer d.change()()
	if self, _ := d.cfg.Meta.Node(d.cfg.View.Self().Node); self.Retiring {
		return errRetiring
	}
	d.cfg.Logger.Info("this node is being revived from maintenance (drain) mode")
	d.cfg.Ineligible.Set(nodestate.Maintenance, false)
	if d.importPending.Load() { // run the deferred definitions import: first let the node host queues again, then import, and only then accept clients
		if err := d.cfg.Meta.Maintain(ctx, false); err != nil {
			return err
		}
		if err := d.cfg.Import(ctx); err != nil {
			return err
		}
		d.importPending.Store(false)
	}
	return errors.Join(d.cfg.Endpoints.Resume(), d.cfg.Meta.Maintain(ctx, false))
}

// StayInMaintenance puts a node back into maintenance mode after a reset, so that the operator's earlier stop_app stays in effect. It
// defers the definitions import until Revive, because imported definitions would keep the node from joining a cluster.
func (d *Drainer) StayInMaintenance(ctx context.Context) error {
	defer d.change()()
	d.importPending.Store(true)
	if err := d.cfg.Meta.Maintain(ctx, true); err != nil {
		d.cfg.Logger.Warn("cannot notify the other nodes that this node is in maintenance mode", "error", err)
	}
	d.cfg.Ineligible.Set(nodestate.Maintenance, true)
	return d.cfg.Endpoints.Suspend()
}

func (d *Drainer) change() (end func()) {
	d.changing.Add(1)
	return func() { d.changing.Add(-1) }
}

// announce corrects the meta group's record of this node's mode, which a command without a majority can leave behind. A node that is
// recorded as drained gets no replicas.
func (d *Drainer) announce(ctx context.Context) {
	process, drained := d.cfg.View.Self(), d.cfg.Ineligible.Is(nodestate.Maintenance)
	if self, _ := d.cfg.Meta.Node(process.Node); self.Epoch != process.Epoch || self.Drained == drained || self.Retiring || d.changing.Load() > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maintenanceEvery)
	defer cancel()
	if err := d.cfg.Meta.Maintain(ctx, drained); err != nil {
		d.cfg.Logger.Debug("cannot record this node's maintenance mode; will retry", "error", err)
	}
}

// withdraw closes all client connections and transfers all leadership.
func (d *Drainer) withdraw(ctx context.Context) {
	closed := 0
	for _, c := range d.cfg.Clients.List("") {
		if d.cfg.Clients.Close(c.Name, core.MaintenanceReason) {
			closed++
		}
	}
	if closed > 0 {
		d.cfg.Logger.Warn("closed client connections for maintenance", "count", closed)
	}
	d.TransferLeadership(ctx).Report(d.cfg.Logger, slog.LevelWarn)
}

// Run periodically transfers leaderships away if the node is drained, is slow or has a disk alarm. On a drained node, it also closes client
// connections. A single attempt is not enough: a handshake may complete late, the node may win an election, or a peer may become eligible
// when its disk alarm clears.
func (d *Drainer) Run(ctx context.Context) error {
	for wait.On(ctx, tick.Next(maintenanceEvery)) {
		switch {
		case d.cfg.Ineligible.Is(nodestate.Maintenance):
			d.withdraw(ctx)
		case d.cfg.Ineligible.Is(nodestate.DiskAlarm):
			d.transferQueueGroups(ctx)
		case d.cfg.View.Slow(d.cfg.View.Self().Node) && !d.cfg.DiskStalled():
			d.transferFromSlowNode(ctx)
		}
		d.announce(ctx)
	}
	return nil
}

// transferQueueGroups transfers the leadership of queue groups during a disk alarm. The meta group writes little data, so the node may keep
// leading that group.
func (d *Drainer) transferQueueGroups(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	d.cfg.Host.TransferLeadership(ctx) // ignore failures: publishers wait until a later attempt succeeds
}
