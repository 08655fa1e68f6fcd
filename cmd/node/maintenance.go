package node

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/tick"
)

const (
	// maintenanceText is the close reason for the clients of a drained node. It matches RabbitMQ's.
	maintenanceText = core.MaintenanceReason
	// maintenanceEvery is how often a drained node checks for remaining clients and leadership.
	maintenanceEvery = time.Second
	// transferTimeout limits how long a stopping or drained node waits for leadership transfers.
	transferTimeout = 5 * time.Second
)

// Drain puts the node into maintenance mode until it is revived or restarted. The node closes its client connections,
// accepts no new ones, leads no group and receives no new replicas. It keeps the replicas that it has.
func (n *Node) Drain(ctx context.Context) error {
	n.logger.Warn("this node is being put into maintenance (drain) mode")
	if err := n.meta.Maintain(ctx, true); err != nil {
		return err
	}
	n.awaitWorkersMoved(ctx)
	n.setIneligible(maintenance, true)
	err := n.suspendListeners()
	n.withdraw(ctx)
	n.logger.Info("node is in maintenance mode and can be shut down or upgraded")
	return err
}

// Maintain drains or revives the node. It implements roster.Local.
func (n *Node) Maintain(ctx context.Context, drained bool) error {
	if drained {
		return n.Drain(ctx)
	}
	return n.Revive(ctx)
}

// Revive takes the node out of maintenance.
func (n *Node) Revive(ctx context.Context) error {
	n.logger.Info("this node is being revived from maintenance (drain) mode")
	n.setIneligible(maintenance, false)
	if n.unimported.Load() { // import after queues can be placed here, but before clients connect
		if err := n.meta.Maintain(ctx, false); err != nil {
			return err
		}
		if err := n.importDefinitions(ctx); err != nil {
			return err
		}
		n.unimported.Store(false)
	}
	return errors.Join(n.resumeListeners(), n.meta.Maintain(ctx, false))
}

func (n *Node) resumeListeners() error {
	err := errors.Join(n.clients.Resume(), n.plugins.Resume())
	if n.clientsTLS != nil {
		err = errors.Join(err, n.clientsTLS.Resume())
	}
	return err
}

func (n *Node) suspendListeners() error {
	err := errors.Join(n.clients.Suspend(), n.plugins.Suspend())
	if n.clientsTLS != nil {
		err = errors.Join(err, n.clientsTLS.Suspend())
	}
	return err
}

// withdraw closes all client connections and transfers all leadership.
func (n *Node) withdraw(ctx context.Context) {
	closed := 0
	for _, c := range n.openConnections("") {
		if n.Close(c.Name, maintenanceText) {
			closed++
		}
	}
	if closed > 0 {
		n.logger.Warn("closed client connections for maintenance", "count", closed)
	}
	n.transferLeadership(ctx).report(n.logger, slog.LevelWarn)
}

// untransferred is the leadership that could not be transferred.
type untransferred struct {
	groups int
	meta   error
}

// transferLeadership transfers all leadership to other nodes, if there are any. Raft does not respond while the disk is
// stalled, so it then returns at once and leaves the work to watchDisk.
func (n *Node) transferLeadership(ctx context.Context) untransferred {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	if n.disk.stalled() {
		return untransferred{}
	}
	done := make(chan untransferred, 1)
	go func() {
		groups := n.host.HandOver(ctx)
		done <- untransferred{groups, n.meta.HandOver()}
	}()
	for check := time.Tick(stallCheck); !n.disk.stalled(); {
		select {
		case left := <-done:
			return left
		case <-check:
		}
	}
	return untransferred{}
}

func (l untransferred) report(logger *slog.Logger, level slog.Level) {
	if l.groups > 0 {
		logger.Log(context.Background(), level, "leadership of some queue groups could not be transferred to another node", "count", l.groups)
	}
	if l.meta != nil {
		logger.Log(context.Background(), level, "leadership of the meta group could not be transferred to another node", "error", l.meta)
	}
}

// maintain keeps a drained node drained, and keeps a node with a disk alarm from leading. It must repeat, because a
// handshake may complete late, the node may win an election, or another node's disk alarm may clear.
func (n *Node) maintain(ctx context.Context) error {
	for {
		select {
		case <-tick.Next(maintenanceEvery):
		case <-ctx.Done():
			return nil
		}
		switch {
		case n.ineligible.is(maintenance):
			n.withdraw(ctx)
		case n.ineligible.is(diskAlarm):
			n.moveOff(ctx)
		}
	}
}

// moveOff transfers the leadership of queue groups during a disk alarm. The meta group may stay, because it writes
// little.
func (n *Node) moveOff(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	n.host.HandOver(ctx) // failed transfers are retried, and publishers wait meanwhile
}

// wanted returns the preferred leader of a group, or "" while that node is ineligible.
func (n *Node) wanted(group uint64) string {
	g, _ := n.meta.Group(group)
	if _, known := n.meta.Node(g.Preferred); !known || n.cannotLead(g.Preferred) {
		return ""
	}
	return g.Preferred
}

// cannotLead reports whether a node is known to be ineligible for leadership.
func (n *Node) cannotLead(serverID string) bool {
	node, _ := n.meta.Node(serverID)
	return node.Drained || n.alarms.Short(serverID)&alarm.Disk != 0 || n.disk.peerHas(serverID, flagDiskStalled|flagDiskRecovering)
}

// Forget removes another node from the cluster; see meta.Forget.
func (n *Node) Forget(ctx context.Context, name string, force bool) error {
	return n.meta.Forget(ctx, name, force)
}
