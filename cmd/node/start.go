package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/datadir"
	"github.com/warrenmq/warren/cmd/node/internal/discovery"
	"github.com/warrenmq/warren/cmd/node/internal/outboxes"
	"github.com/warrenmq/warren/internal/controlnet"
	"github.com/warrenmq/warren/internal/optional"
	"github.com/warrenmq/warren/internal/xslices"
)

// start starts the components in order. It returns once the node accepts clients.
func (b *builder) start(ctx context.Context, p *parts, inMaintenance bool) error {
	if err := b.startMetrics(p); err != nil {
		return err
	}
	p.startStore("log", b.log.Run)
	if watched, ok := b.stores.HardState.(optional.StallWatcher); ok {
		p.start("votes and terms", watched.Run) // Run stops the node if this store stalls
	}
	p.start("disk stall monitor", b.disk.Run)
	p.start("certificates", b.certificates.Run)
	p.start("membership", b.cluster.Members.Run)
	p.start("listener addresses", b.addresses.Run)
	p.start("stream addresses", b.endpoints.FollowStreams)
	p.start("outgoing cluster connections", b.conns.Run)
	p.start("link diagnosis", b.peerLinks.Run)
	p.start("fencing", b.stopWhenFenced)
	p.start("cluster listener", b.servePeers)
	p.start("raft transports", b.cluster.Transports.Run)
	p.start("alarms", b.cluster.Alarms.Run)
	p.start("memory budget", b.memory.Run)
	p.start("statistics", b.recorder.Run)
	if b.objectStore != nil {
		p.start("object store probe", b.objectStore.Run)
	}
	if b.tokens != nil {
		p.start("OAuth 2 signing keys", b.tokens.Run)
	}
	p.start("meta group", b.runMeta)
	b.health.SetWaiting(b.awaitedCluster)
	b.startControl(ctx, p)
	if err := b.awaitCluster(ctx, p); err != nil || ctx.Err() != nil {
		return err
	}
	b.waitsFor("a majority of its cluster's nodes")
	b.cluster.Members.UpdateClusterID()
	b.startQueues(p)
	b.admin.Joined()
	p.moveToEnd(controlSocket) // it now uses the components above, so it must stop before them
	if b.endpoints.Management.Enabled() {
		p.start("management", b.serveManagement)
	}
	if err := p.waitFor(ctx, b.cluster.Meta.Ready()); err != nil || ctx.Err() != nil {
		return err
	}
	b.waitsFor("the cluster time")
	p.start("cluster time", func(ctx context.Context) error {
		return b.clock.Run(ctx, func() int { return len(b.view.Names()) }, b.log)
	})
	if err := p.waitFor(ctx, b.clock.Ready()); err != nil || ctx.Err() != nil {
		return err
	}
	if b.dir != nil {
		if err := b.dir.ClearPlan(); err != nil {
			return err
		}
		p.start("rejoin", b.rejoiner.Run)
		if len(b.cfg.Seeds) == 0 || len(b.discovery.Saved) > 0 {
			seeds := discovery.SeedWriter{
				Name: b.cfg.Name, Dir: b.dir, Saved: b.discovery.Saved, Meta: b.cluster.Meta, Members: b.cluster.Members, Logger: b.cfg.Logger,
			}
			p.start("seeds", seeds.Run)
		}
	}
	if b.startStandby(ctx, p); ctx.Err() != nil {
		return nil
	}
	prepare := b.importDefinitions
	if inMaintenance {
		prepare = b.drainer.StayInMaintenance
	}
	if err := b.stores.BoundLoss(append(b.cluster.Meta.Groups(), b.cluster.Meta.UnlistedGroups()...)); err != nil {
		return err
	}
	b.waitsFor("the import of definitions, by this node or another")
	if err := prepare(ctx); err != nil && ctx.Err() != nil { // shut down normally; the next start repeats the import
		b.cfg.Logger.Info("startup interrupted", "error", err)
		return nil
	} else if err != nil {
		return err
	}
	b.waitsFor("its client listeners")
	return b.serveClients(p)
}

// controlSocket is the name of the component that serves the control socket.
const controlSocket = "control socket"

// startControl opens the control socket before the node has a cluster, so that the tools can tell a waiting node from a stopped one.
func (b *builder) startControl(ctx context.Context, p *parts) {
	if b.cfg.World.NoControl {
		return
	}
	listen := control.Listen
	if simulated := controlnet.From(ctx); simulated != nil {
		listen = simulated.Listen
	}
	ln, err := listen(b.cfg.DataDir)
	if err != nil { // not fatal, because some file systems do not support Unix sockets
		b.cfg.Logger.Warn("cannot open the control socket; warrenctl cannot reach this node locally", "error", fmt.Errorf("control socket: %w", err))
		return
	}
	p.start(controlSocket, func(ctx context.Context) error { return b.admin.Run(ctx, ln) })
}

// waitsFor records the next step of the startup.
func (b *builder) waitsFor(what string) { b.health.SetWaiting(func() string { return what }) }

// awaitedCluster describes what a node without a cluster waits for.
func (b *builder) awaitedCluster() string {
	others := xslices.Count(b.view.Members(), func(m membership.Member) bool { return m.Alive && m.ID != b.cluster.Self.Node })
	switch expect, other := b.discovery.Expect, b.cluster.Members.OtherSecret(); {
	case other != "":
		return "its cluster (" + other + " has a different cluster secret)"
	case b.view.ClusterID() != "":
		return "its cluster"
	case expect == 0:
		return fmt.Sprintf("an existing cluster to join (other nodes found: %d)", others)
	default:
		return fmt.Sprintf("its cluster to form (nodes found: %d, expected: %d)", others+1, expect)
	}
}

// startQueues starts the components that require cluster membership.
func (b *builder) startQueues(p *parts) {
	p.start("spilling of transient messages", b.spiller.Run)
	p.start("discard warnings", b.removals.Run)
	p.start("record of removals", func(ctx context.Context) error { return b.removed.Run(ctx, b.view.HasVHost) })
	p.start("dead-lettering", b.deadLetters.Run)
	p.start("slow node detection", b.slowNodes.Run)
	if b.claim != nil {
		p.start("object store claim", b.claim.Run)
		p.start("disk space for tiering", func(ctx context.Context) error { return b.tiering.Run(ctx, b.cluster.Alarms, b.cluster.Host) })
	}
	p.start("queue groups", b.cluster.Host.Run)
	p.start("edge", b.edge.Run)
	p.start("definitions", b.definitions.Run)
	// Start the event outboxes before the core, so that they stop after it and can still report connections closed during shutdown.
	b.eventExchange.Watch()
	forEvents, forTraces := outboxes.Targets(b.routes, b.edge, b.cluster.Alarms, b.gate.Closed)
	b.cluster.Meta.Pair().Watch(b.cluster.Alarms.Measure) // max-lag may have changed
	p.start("events", func(ctx context.Context) error { return b.outboxes.Events.Run(ctx, forEvents) })
	p.start("firehose", func(ctx context.Context) error { return b.outboxes.Firehose.Run(ctx, forTraces) })
	p.start("event exchange", b.eventExchange.Run)
	p.start("announced deletions", func(ctx context.Context) error {
		<-ctx.Done()
		b.cluster.Meta.AwaitDeletions(context.WithoutCancel(ctx)) // only this process publishes their events
		return nil
	})
	p.start("stream tracking", b.tracker.Run)
	p.start("MQTT flow cleanup", b.mqttFlows.Run)
	p.start("retained MQTT messages", b.retained.Run)
	p.start("queue moves", b.mover.Run)
	p.start("quotas", b.quotas.Run)
	b.startBalancing(p)
	p.start("transient queues", func(ctx context.Context) error {
		b.leading.Lead(ctx, cluster.TransientGroup, b.cluster.Self.Epoch, b.transient)
		return nil
	})
	groups := cluster.NewGroups(b.cluster.Self.Node, b.cluster.Meta, b.cluster.Host, b.cfg.Logger)
	groups.Stored = &cluster.StoredGroups{
		IDs: b.log.Groups, Level: b.cluster.Meta.Level, Reverts: b.cluster.Reverts,
		HasOrphans: b.cluster.Engines.HasOrphans, SetOrphans: b.cluster.Meta.SetOrphans,
	}
	groups.Removal = &cluster.GroupRemoval{
		Meta: b.cluster.Meta, Engines: b.cluster.Engines, Alive: b.view.Alive, Replica: b.cluster.Transports.Replica, Reverts: b.cluster.Reverts,
		Stable: func(id uint64) raft.StableStore { return b.disk.Stable.Stable(b.stores.HardState.Group(id)) },
	}
	p.start("groups", groups.Run)
}

// joinTimeout limits the search for the cluster after a join command. The node accepts no admin commands during the search.
const joinTimeout = time.Minute

// awaitCluster blocks until the node has joined a cluster or must stop. If an empty node cannot find the target of join_cluster, it
// restarts as a single-node cluster.
func (b *builder) awaitCluster(ctx context.Context, p *parts) error {
	if !b.discovery.Joining {
		return p.waitFor(ctx, b.cluster.Meta.Formed())
	}
	search, cancel := context.WithTimeout(ctx, cmp.Or(b.cfg.World.JoinTimeout, joinTimeout))
	defer cancel()
	if err := p.waitFor(search, b.cluster.Meta.Formed()); err != nil || ctx.Err() != nil {
		return err
	}
	if b.view.ClusterID() != "" {
		return p.waitFor(ctx, b.cluster.Meta.Formed())
	}
	b.cfg.Logger.Error("join failed because the cluster was not found; restarting as a single-node cluster", "cluster", b.discovery.Cluster)
	defer b.halt()
	return b.resetter.Schedule(datadir.Plan{Alone: true}, true)
}

// stopWhenFenced stops the node if another process turns out to be running with the same node identity.
func (b *builder) stopWhenFenced(ctx context.Context) error {
	cause := b.conns.AwaitFenced(ctx)
	if cause == nil {
		return nil
	}
	b.cluster.Members.SkipLeaveNotice()
	err := datadir.FencedError(b.cfg.DataDir, cause)
	if b.dir != nil {
		err = errors.Join(err, b.dir.MarkFenced(cause))
	}
	return err
}

// importDefinitions imports the configured definitions. A failure does not keep clients out if the definitions are optional, or if the node
// has returned to its previous configuration, because that configuration may name the very file that has failed.
func (b *builder) importDefinitions(ctx context.Context) error {
	var err error
	closed := b.gate.Refusal()
	if closed == "" {
		if err = b.importer.Import(ctx); err != nil {
			closed = b.gate.Refusal() // the cluster may have closed during the import
		}
	}
	if closed != "" {
		if b.cfg.Definitions != nil {
			b.cfg.Logger.Warn("definitions import skipped until this node starts in a cluster that admits clients", "reason", closed)
		}
		return nil
	}
	if err != nil && ctx.Err() == nil && (b.cfg.DefinitionsOptional || b.cfg.Reload.Failure != "") {
		b.cfg.Logger.Error("definitions import failed; continuing with the existing definitions", "error", err)
		return nil
	}
	return err
}
