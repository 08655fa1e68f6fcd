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
	// maintenanceText is what clients of a node that is drained are told, in RabbitMQ's words.
	maintenanceText = core.MaintenanceReason
	// maintenanceEvery is how often a drained node looks whether it leads or serves anything.
	maintenanceEvery = time.Second
	// transferTimeout bounds how long a node that stops, or is drained, waits for others to
	// take over what it leads.
	transferTimeout = 5 * time.Second
)

// Drain puts the node into maintenance: it lets its clients go and no others in, leads
// nothing, and nothing new is placed on it, until it is revived or starts anew. What it
// stores it goes on storing.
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

// Maintain drains the node or revives it: roster.Local.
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
	if n.unimported.Load() { // before clients come, and when queues can be placed here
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

// withdraw closes the clients' connections and gives all leaderships away.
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

// maintain keeps a drained node drained, and one that is short of disk from leading: a
// connection may have been on its way, an election may have been won, others may have
// room now.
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

// moveOff gives to others what is led here while this node is short of disk. The meta
// group may stay: what it writes is little.
func (n *Node) moveOff(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	n.host.HandOver(ctx) // what is left is tried again, and its publishers wait
}

// wanted is the node that should lead a group: nobody in particular while the one that is
// preferred leads nothing.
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

// Forget removes another node from the cluster, as meta.Forget says.
func (n *Node) Forget(ctx context.Context, name string, force bool) error {
	return n.meta.Forget(ctx, name, force)
}
