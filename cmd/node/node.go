// Package node assembles a node from its components, starts them in order, and stops them in reverse order. It is the only package that
// knows all of the components.
//
// Node has only the exported API and the shutdown. A builder opens the stores, creates the components and starts them. A stop that times
// out returns an error, and leaves the stores open while Raft still runs.
//
// Features live in the packages under internal/, and each feature receives only its own dependencies. To add a feature, create it in
// features.go. Then register its Run method in start.go and its Collect method in metrics.go.
package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/inprocess"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cmd/node/internal/abort"
	"github.com/warrenmq/warren/cmd/node/internal/admin"
	"github.com/warrenmq/warren/cmd/node/internal/clients"
	"github.com/warrenmq/warren/cmd/node/internal/diskwatch"
	"github.com/warrenmq/warren/cmd/node/internal/endpoints"
	"github.com/warrenmq/warren/cmd/node/internal/health"
	"github.com/warrenmq/warren/cmd/node/internal/maintenance"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/cmd/node/internal/operator"
	"github.com/warrenmq/warren/cmd/node/internal/outboxes"
	"github.com/warrenmq/warren/cmd/node/internal/rejoin"
	"github.com/warrenmq/warren/cmd/node/internal/reset"
	"github.com/warrenmq/warren/cmd/node/internal/retained"
	"github.com/warrenmq/warren/cmd/node/internal/settling"
	"github.com/warrenmq/warren/cmd/node/internal/view"
	"github.com/warrenmq/warren/cmd/process"
	"github.com/warrenmq/warren/internal/broker/removal"
	"github.com/warrenmq/warren/internal/revert"
)

// Node is a running node. It connects the components and implements no feature itself.
type Node struct {
	cfg     Config
	halt    context.CancelFunc // starts a graceful shutdown
	closers []io.Closer        // open resources, in the order of opening

	cluster     view.Components
	view        *view.View
	disk        *diskwatch.Watcher
	ineligible  *nodestate.Ineligibility
	endpoints   *endpoints.Set
	outboxes    *outboxes.Outboxes
	clients     *clients.Clients
	tunnels     *inprocess.Listener // AMQP connections that arrive through the HTTP API
	health      *health.Checker
	drainer     *maintenance.Drainer
	resetter    *reset.Resetter
	rejoiner    *rejoin.Rejoiner
	survey      atomic.Value // see standalone.Survey.Previous
	rejoining   bool         // whether the stopped node must restart to rejoin its cluster
	diverged    atomic.Bool  // whether the node must restart because the cluster has abandoned a history that it has applied
	wasAhead    bool         // whether it has restarted for that reason
	retained    *retained.Store
	replication *operator.Replication
	management  *management.Server
	admin       *admin.Server
	log         *log.Log
	removed     *removal.Record
	settler     *settling.Settler
}

// stopReserve is the part of Config.StopTimeout that is kept for the components that stop after the wait for settlements.
const stopReserve = 2 * time.Second

// Run runs a node until ctx ends or a component fails. It restarts the node after a reset or join command, to rejoin a cluster,
// and to resynchronize after the other nodes' disks have gone back in time.
// It returns ErrReload if the caller must run the node again with a changed configuration.
//
// Run also returns an error if the node stopped before the settlements that it had read from its clients were committed.
//
// If the node does not stop within Config.StopTimeout, Run returns an error and the process should exit. In that case the data directory
// stays open and locked until the process exits or the remaining components stop.
func Run(ctx context.Context, cfg Config) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	_, files := process.OpenFiles()
	cfg = cfg.withDefaults().withinFiles(files)
	reverts, wasAhead := revert.NewRecord(cfg.Logger), false
	for inMaintenance := cfg.Reload.Failure != ""; ; {
		n := &Node{cfg: cfg, cluster: view.Components{Reverts: reverts}, wasAhead: wasAhead}
		err := n.run(ctx, inMaintenance)
		if err != nil || !n.restarts() || n.admin.Stopped() || ctx.Err() != nil {
			return err
		}
		if n.admin.Reloading() {
			return ErrReload
		}
		inMaintenance, wasAhead = n.resetter.Pending(), n.diverged.Load()
		n.cfg.Logger.Info("restarting the node")
	}
}

// restarts reports whether the node is stopping in order to start again.
func (n *Node) restarts() bool {
	return n.resetter.Pending() || n.rejoining || n.admin.Reloading() || n.diverged.Load()
}

// run starts the node once and stops it.
func (n *Node) run(ctx context.Context, inMaintenance bool) error {
	ctx, n.halt = context.WithCancel(ctx)
	defer n.halt()
	b := &builder{Node: n, started: time.Now()}
	err := b.open()
	if err != nil {
		return errors.Join(n.withRecoveryAdvice(err), n.close())
	}
	p := &parts{logger: n.cfg.Logger, failed: make(chan error, 1)}
	err = b.start(ctx, p, inMaintenance)
	if err == nil {
		select {
		case <-ctx.Done():
			n.cfg.Logger.Info("stopping")
		case err = <-p.failed:
		}
	}
	if err != nil && n.cfg.Reload.Trial && !n.health.Serving() {
		return n.undoStart(p, err)
	}
	if err != nil {
		// An essential component has failed, possibly because of the disk. Return without waiting for the other components to stop.
		// In-flight publishes are never confirmed.
		n.disk.AnnounceFailure(err)
		go func() {
			if p.stopAll(n.cfg.StopTimeout) != nil {
				p.finishStopping()
			}
		}()
		return n.withRecoveryAdvice(err)
	}
	stopping := time.Now()
	var left maintenance.Untransferred
	settled := func() error { return nil }
	if n.health.Serving() && !n.diverged.Load() && !errors.Is(context.Cause(ctx), abort.ErrAborted) {
		settled = b.settleOnStop(stopping.Add(n.cfg.StopTimeout - stopReserve))
		if !n.disk.Stalled() {
			n.cluster.Engines.LowerMarks(context.WithoutCancel(ctx))
		}
		n.ineligible.Set(nodestate.ShuttingDown, true)
		n.announceAlarms(n.cluster.Alarms.PeerAlarms(n.cluster.Self.Node))
		left = n.drainer.TransferLeadership(context.WithoutCancel(ctx)) // a transfer saves the peers from waiting for an election timeout
	}
	err = p.stopAll(n.cfg.StopTimeout - time.Since(stopping))
	left.Report(n.cfg.Logger, n.drainer.TransferFailureLevel()) // log failed transfers only now, because their log level depends on whether the peers are stopping too
	if err != nil {
		return n.abandonStop(p, err)
	}
	if !n.resetter.Pending() {
		n.rejoining, err = n.rejoiner.Finish()
	}
	if !n.restarts() { // an error would keep the node from restarting
		err = errors.Join(err, settled())
	}
	err = errors.Join(err, n.resetter.Finish(), n.close())
	n.cfg.Logger.Info("stopped")
	return err
}

// settleOnStop makes the shutdown wait for the clients' last settlements, until the deadline. The returned function reports the result
// once all components have stopped.
func (b *builder) settleOnStop(deadline time.Time) (result func() error) {
	dropped := b.leading.DroppedOutcomes.Load()
	var err error
	b.settler.BeginStop()
	b.finishSettling = func() {
		if err = b.settler.FinishStop(deadline); err != nil {
			b.cfg.Logger.Error("stopping without committing all settlements; their messages will be delivered again", "error", err)
		}
	}
	return func() error {
		if n := b.leading.DroppedOutcomes.Load() - dropped; n > 0 {
			err = errors.Join(err, fmt.Errorf("%w because the meta group is unreachable: %d rejections or requeues", settling.ErrUncommitted, n))
		}
		if err == nil {
			return nil
		}
		return fmt.Errorf("some messages will be delivered again: %w", err)
	}
}

// abandonStop gives up on a shutdown that has timed out, and returns the error to report. Raft may still be using the stores, so a
// goroutine closes them once all components have stopped. If the process exits first, the next start performs normal crash recovery.
func (n *Node) abandonStop(p *parts, timeout error) error {
	if n.disk.Stalled() {
		timeout = fmt.Errorf("%w: %w", timeout, diskwatch.ErrStalled)
	}
	err := fmt.Errorf("stopped without closing the data directory: %w", timeout)
	if n.resetter.Pending() { // the reset must not run now, because a component may still be writing to the data directory
		err = fmt.Errorf("the reset or join was not completed; restart the node and repeat the command: %w", err)
	}
	go func() {
		p.finishStopping()
		if err := n.close(); err != nil {
			n.cfg.Logger.Error("cannot close the data directory", "error", err)
		}
	}()
	return err
}
