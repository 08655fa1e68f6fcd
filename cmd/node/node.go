// Package node assembles a node from its components, starts them in order, and stops them in
// reverse order. It is the only package that knows all of the components.
package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/deadletter"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/listener/httpserver"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/protocol/mqtt"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cluster/roster"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cluster/usage"
	"github.com/warrenmq/warren/cmd/datadir"
	"github.com/warrenmq/warren/cmd/node/internal/removals"
	"github.com/warrenmq/warren/cmd/plugins/runner"
	"github.com/warrenmq/warren/cmd/process"
)

// Node is a running node. It connects the components and implements no feature itself.
type Node struct {
	cfg    Config
	logger *slog.Logger
	self   leader.EdgeID
	halt   context.CancelFunc // starts a graceful shutdown

	keys       *security.Keys // nil without a secret
	folder     Identity
	clock      *cluster.Clock
	discovery  discoveryPlan
	log        *log.Log
	stores     datadir.Stores
	members    *membership.Membership
	conns      *peer.Conns
	server     *peer.Server
	transports *peer.Transports
	meta       *meta.Meta
	host       *group.Host

	liveness    *cluster.Liveness
	engines     *cluster.Engines
	edge        *edge.Edge
	definitions *cluster.Definitions
	leading     *cluster.Leading
	transient   *transient.Log
	spiller     *transient.Spiller
	routes      *routing.Table
	deadLetters *deadletter.Router
	removals    *removals.Recorder
	checker     *auth.Checker
	apiChecker  *auth.Checker // for the HTTP API
	attempts    auth.Attempts
	alarms      *alarm.Alarms
	roster      *roster.Roster
	quotas      *quota.Limiter
	usage       *usage.Exchange
	management  *management.Server
	stats       stats.Node
	recorder    *observe.Recorder

	managed httpserver.Service // the HTTP API
	scraped httpserver.Service // metrics and probes

	clients    *listener.Suspendable
	clientsTLS *listener.Suspendable             // nil without TLS
	clientTLS  *tls.Config                       // for clientsTLS
	broker     atomic.Pointer[core.Broker]       // nil before clients are served
	mqtt       atomic.Pointer[mqtt.Server]       // nil before clients are served
	workers    atomic.Pointer[worker.Supervisor] // nil before clients are served
	plugins    *runner.Runner
	frontEnds  frontEnds
	outboxes   outboxes
	peerAddr   string
	started    time.Time
	closers    []io.Closer // in the order they were opened
	ready      atomic.Bool
	caughtUp   atomic.Bool // see hasCaughtUp
	ineligible ineligibility
	disk       diskHealth
	shutdowns  peerShutdowns

	xmppConnected atomic.Bool // this node holds the connection to the XMPP server

	resetMu      sync.Mutex                   // held while a reset or join command is checked; taken only with TryLock
	pendingReset atomic.Pointer[pendingReset] // nil until one is accepted
	afterReset   bool                         // this start follows a reset or join
	stopped      atomic.Bool                  // a stop command was received, so the node does not restart
	unimported   atomic.Bool                  // see stayInMaintenance
}

// Run runs a node until ctx ends or a component fails. It restarts the node after a reset or join command.
//
// If the node does not stop within Config.StopTimeout, Run returns an error and the process should exit. The data
// directory stays open and locked until then, or until the remaining components have stopped.
func Run(ctx context.Context, cfg Config) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	_, files := process.OpenFiles()
	cfg = cfg.withDefaults().withinFiles(files)
	for renewed := false; ; renewed = true {
		n := &Node{cfg: cfg, logger: cfg.Logger, started: time.Now(), afterReset: renewed}
		if err := n.run(ctx); err != nil || n.pendingReset.Load() == nil || n.stopped.Load() || ctx.Err() != nil {
			return err
		}
		n.logger.Info("restarting the node")
	}
}

// run starts the node once and stops it.
func (n *Node) run(ctx context.Context) error {
	ctx, n.halt = context.WithCancel(ctx)
	defer n.halt()
	peers, err := n.open()
	if err != nil {
		return errors.Join(n.withRecoveryAdvice(err), n.close())
	}
	p := newParts(n.logger)
	err = n.start(ctx, p, peers)
	if err == nil {
		select {
		case <-ctx.Done():
			n.logger.Info("stopping")
		case err = <-p.failed:
		}
	}
	if err != nil {
		// An essential component has failed, possibly the disk, so do not wait for the others. Unconfirmed messages
		// stay unconfirmed.
		go func() {
			if p.stopAll(n.cfg.StopTimeout) != nil {
				p.finishStopping()
			}
		}()
		return n.withRecoveryAdvice(err)
	}
	stopping := time.Now()
	var left untransferred
	if n.ready.Load() {
		if !n.disk.stalled() {
			n.engines.LowerMarks(context.WithoutCancel(ctx))
		}
		n.setIneligible(shuttingDown, true)
		n.announceAlarms(n.alarms.Short(n.self.Node))
		left = n.transferLeadership(context.WithoutCancel(ctx)) // spares the peers an election timeout
	}
	err = p.stopAll(n.cfg.StopTimeout - time.Since(stopping))
	left.report(n.logger, n.transferFailureLevel()) // by now, peers that are also stopping have announced it
	if err != nil {
		return n.abandonStop(p, err)
	}
	if r := n.pendingReset.Load(); r != nil {
		err = n.finishReset(r)
	}
	err = errors.Join(err, n.close())
	n.logger.Info("stopped")
	return err
}

// abandonStop ends a stop that has timed out, and returns its error. Raft may still be running, so the stores are
// closed in the background once all parts have stopped. If the process exits first, the next start recovers as it does
// after a crash.
func (n *Node) abandonStop(p *parts, timeout error) error {
	if n.disk.stalled() {
		timeout = fmt.Errorf("%w: %w", timeout, errDiskStalled)
	}
	err := fmt.Errorf("stopped without closing the data directory: %w", timeout)
	if n.pendingReset.Load() != nil { // a running part could write into the new data directory
		err = fmt.Errorf("the reset or join was not completed; restart the node and repeat the command: %w", err)
	}
	go func() {
		p.finishStopping()
		if err := n.close(); err != nil {
			n.logger.Error("cannot close the data directory", "error", err)
		}
	}()
	return err
}

// open acquires the data directory, ports and other resources that can be misconfigured, and creates the components. It
// returns the listener for other nodes.
func (n *Node) open() (peers net.Listener, err error) {
	if err := n.secure(); err != nil {
		return nil, err
	}
	w := n.cfg.World
	if n.folder, err = w.Identity(n.cfg.DataDir, n.cfg.Name); err != nil {
		return nil, err
	}
	n.closers = append(n.closers, n.folder)
	if err := n.planDiscovery(); err != nil {
		return nil, err
	}
	if n.cfg.PIDFile != "" { // only after locking the directory, or the file could belong to a running node
		if f, err := process.WritePID(n.cfg.PIDFile); err != nil {
			n.logger.Warn("cannot write the PID file", "error", err)
		} else {
			n.closers = append(n.closers, f)
		}
	}
	n.self = leader.EdgeID{Node: n.cfg.Name + "@" + n.folder.Incarnation(), Epoch: n.folder.Epoch()}
	if n.cfg.TLSListen != "" {
		if n.clientsTLS, err = n.listenTLS(); err != nil {
			return nil, fmt.Errorf("AMQP with TLS: %w", err)
		}
	}
	if n.cfg.Listen == Nowhere {
		n.clients = listener.Placeholder(n.clientsTLS.Addr())
	} else if n.clients, err = n.listen(n.cfg.Listen); err != nil {
		return nil, fmt.Errorf("AMQP: %w", err)
	}
	if err = n.openManagement(); err != nil {
		return nil, fmt.Errorf("management: %w", err)
	}
	if err = n.openMetrics(); err != nil {
		return nil, fmt.Errorf("metrics: %w", err)
	}
	if peers, err = w.Listen(n.cfg.Peer); err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	n.closers = append(n.closers, peers)
	if w.Gossip == nil { // gossip binds its port later, so detect a conflict now
		probe, err := w.Listen(n.cfg.Gossip)
		if err != nil {
			return nil, fmt.Errorf("gossip: %w", err)
		}
		probe.Close()
	}
	if err := n.openPlugins(); err != nil {
		return nil, err
	}
	if err := n.openDisk(); err != nil {
		return nil, err
	}
	return peers, n.assemble(peers.Addr().String())
}

// secure derives the cluster's keys from the secret. Without a secret, it requires the cluster ports to be on loopback.
func (n *Node) secure() (err error) {
	own := n.cfg.PeerFiles
	own.Logger = n.logger
	if n.cfg.Secret != "" {
		n.keys, err = security.New(n.cfg.Secret)
		if err == nil && own.Cert+own.Key+own.CA != "" {
			n.keys, err = n.keys.WithFiles(own)
		}
		return err
	}
	if own.Cert+own.Key+own.CA != "" {
		return errors.New("cluster certificates also require a cluster secret, which encrypts gossip; set one with --secret-file")
	}
	for _, addr := range []string{n.cfg.Peer, n.cfg.Gossip} {
		if err := security.RequireLoopback(addr); err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) path(elem ...string) string {
	return filepath.Join(append([]string{n.cfg.DataDir}, elem...)...)
}

// openDisk opens the shared log, the meta group's stores and the Raft hard state.
func (n *Node) openDisk() (err error) {
	w := n.cfg.World
	if n.log, err = log.Open(w.FS, n.path("log"), log.Config{
		SegmentBytes: w.Segments, CacheBytes: n.cfg.CacheBytes, StallTimeout: n.cfg.StallTimeout, ScrubBytes: n.cfg.ScrubRate, Thin: queue.Thin, Logger: n.logger, OnCorrupt: n.corrupt, Spare: n.spares,
		RepairRecords: true,
	}); err != nil {
		return err
	}
	n.closers = append(n.closers, n.log)
	n.stores = datadir.Stores{
		Path: n.cfg.DataDir, ServerID: n.self.Node, Log: n.log, Logger: n.logger, OpenMeta: w.MetaStores, OpenSnapshots: w.Snapshots,
		OpenHardState: func(path string) (datadir.HardState, error) { return w.Stable(path, n.cfg.StallTimeout) },
	}
	n.closers = append(n.closers, &n.stores)
	return n.stores.Open()
}

// withRecoveryAdvice adds the remedy to an error about corruption that stops the node. In most cases the next start
// repairs it.
func (n *Node) withRecoveryAdvice(err error) error {
	if !errors.Is(err, meta.ErrCorrupt) && !errors.Is(err, log.ErrCorrupt) {
		return err
	}
	return fmt.Errorf("data directory %s is corrupt. Restart the node to resynchronize it from the other nodes. If this error repeats, empty the directory and restart. "+
		"For a single-node cluster, restore the directory from a backup instead. Cause: %w", n.cfg.DataDir, err)
}

func (n *Node) close() error {
	var errs []error
	for i := len(n.closers) - 1; i >= 0; i-- {
		err := n.closers[i].Close()
		if !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	if n.clients != nil {
		n.clients.Close() // already closed if it was ever served
	}
	if n.clientsTLS != nil {
		n.clientsTLS.Close()
	}
	return errors.Join(errs...)
}

// start starts the components in order, and returns when clients are served.
func (n *Node) start(ctx context.Context, p *parts, peers net.Listener) error {
	if err := n.startMetrics(p); err != nil {
		return err
	}
	p.startStore("log", n.log.Run)
	if watched, ok := n.stores.HardState.(interface{ Run(context.Context) error }); ok {
		p.start("votes and terms", watched.Run) // a stall of this store also stops the node
	}
	p.start("disk stall monitor", n.watchDisk)
	p.start("membership", n.members.Run)
	p.start("outgoing cluster connections", n.conns.Run)
	p.start("fencing", n.stopWhenFenced)
	p.start("cluster listener", func(ctx context.Context) error { return n.server.Run(ctx, peers) })
	p.start("raft transports", n.transports.Run)
	p.start("alarms", n.alarms.Run)
	p.start("statistics", n.recorder.Run)
	p.start("meta group", n.meta.Run)
	if err := n.awaitCluster(ctx, p); err != nil || ctx.Err() != nil {
		return err
	}
	n.members.UpdateClusterID()
	p.start("spilling of transient messages", n.spiller.Run)
	p.start("discard warnings", n.removals.Run)
	p.start("dead-lettering", n.deadLetters.Run)
	p.start("queue groups", n.host.Run)
	p.start("edge", n.edge.Run)
	p.start("definitions", n.definitions.Run)
	n.startOutboxes(p)
	p.start("quotas", n.usage.Run)
	n.leading.Stopping = func() bool { return n.ineligible.is(shuttingDown) }
	p.start("transient queues", func(ctx context.Context) error {
		n.leading.Lead(ctx, cluster.TransientGroup, n.self.Epoch, n.transient)
		return nil
	})
	p.start("groups", cluster.NewGroups(n.self.Node, n.meta, n.host, n.logger).Run)
	if !n.cfg.World.NoControl {
		serve, err := n.openControl()
		if err != nil { // some file systems cannot hold a socket
			n.logger.Warn("cannot open the control socket; warrenctl cannot reach this node locally", "error", err)
		} else {
			p.start("control socket", serve)
		}
	}
	if n.managed.Enabled() {
		p.start("management", n.serveManagement)
	}
	if err := p.waitFor(ctx, n.meta.Ready()); err != nil || ctx.Err() != nil {
		return err
	}
	p.start("cluster time", func(ctx context.Context) error {
		return n.clock.Run(ctx, func() int { return len(n.meta.Nodes()) }, n.log)
	})
	if err := p.waitFor(ctx, n.clock.Ready()); err != nil || ctx.Err() != nil {
		return err
	}
	if f, ok := n.folder.(*Folder); ok {
		if err := f.ClearPlan(); err != nil {
			return err
		}
		if len(n.cfg.Seeds) == 0 || len(n.discovery.kept) > 0 {
			p.start("seeds", func(ctx context.Context) error { return n.followSeeds(ctx, f) })
		}
	}
	prepare := n.importDefinitions
	if n.afterReset {
		prepare = n.stayInMaintenance
	}
	if err := errors.Join(n.stores.BoundLoss(n.meta.Groups()), prepare(ctx)); err != nil {
		return err
	}
	return n.serveClients(p)
}
