package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/deadletter"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cmd/datadir"
	"github.com/warrenmq/warren/cmd/node/internal/adapt"
	"github.com/warrenmq/warren/cmd/node/internal/mqttflows"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/cmd/node/internal/removals"
	"github.com/warrenmq/warren/cmd/node/internal/spilling"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/wait"
)

func (b *builder) assembleQueues(incarnation string) (err error) {
	b.cluster.Liveness = b.newLiveness()
	b.conns.WatchDead(func(id string) {
		if !b.conns.Up(id) { // if the link is up again, the node has restarted and must not be marked dead
			b.cluster.Liveness.Dead(id)
		}
	})
	b.conns.WatchDead(func(string) { b.cluster.Meta.WakeHousekeeping() })
	b.conns.WatchDead(b.cluster.Alarms.ClearPeerAlarms)
	b.conns.Watch(func(id string, up bool) {
		if up {
			b.cluster.Liveness.Up(id)
		}
	})
	b.cluster.Engines = &cluster.Engines{LeaderOf: b.view.LeaderHere}
	if err := b.assembleEdge(incarnation); err != nil {
		return err
	}
	b.definitions = cluster.NewDefinitions(cluster.DefinitionsConfig{
		Self: b.cluster.Self, Meta: b.cluster.Meta, Edge: b.edge, Engines: b.cluster.Engines, Logger: b.cfg.Logger,
		GroupSize: b.cluster.Meta.Replicas(), EnsureGroup: b.cluster.Meta.EnsureGroup, Locator: b.cfg.LeaderLocator, Alive: b.view.Alive,
		ReplicateTransient: b.cfg.ReplicateTransient, Change: b.cluster.Meta.Change, QueuesPerGroup: b.cfg.QueuesPerGroup,
		Route: func(vhost, exchange string, m *queue.Message) []queue.ID {
			return deadletter.Queues(b.routes, vhost, exchange, m)
		},
		Rebalance: func(ctx context.Context) {
			nodequery.Client{Broadcast: b.roster.AskAll, Logger: b.cfg.Logger}.Query(ctx, nodequery.Request{Kind: nodequery.Rebalance})
		},
		Stats: &b.stats, Extra: &cluster.ExtraGroups{Meta: b.cluster.Meta, PerNode: cmp.Or(b.cfg.GroupsPerNode, 4), Fit: b.view.Fit},
	})
	b.assembleStreamTracker()
	b.routes = routing.NewTable(routing.Config{Local: b.definitions.Led, Random: rand.IntN})
	queueLogger := b.cfg.Logger.With("category", "queue")
	b.deadLetters = deadletter.New(deadletter.Config{
		Routes: b.routes, Publisher: adapt.DeadLetterPublisher{Edge: b.edge}, Ready: b.cluster.Meta.Ready(), Current: b.current, Level: b.cluster.Meta.Level,
		InDoubt: b.cluster.Meta.InDoubt, Name: b.view.QueueName, Logger: queueLogger, Stats: &b.stats,
	})
	b.removals = removals.New(&b.stats, queueLogger)
	b.leading = &cluster.Leading{
		Self: b.cluster.Self, Meta: b.cluster.Meta, Edge: b.edge, Engines: b.cluster.Engines, Liveness: b.cluster.Liveness, Clock: b.clock.Now,
		Unused: b.definitions.Unused, Expired: b.definitions.Expired, DeadLetter: b.deadLetters.DeadLetter, Ledger: b.removals.Observe, Memory: b.memory.Budget,
		CountReturns: b.cfg.CountReturns, VHosts: &b.stats.VHosts, Filters: &b.stats.Filters, Releases: &b.stats.Releases, Logger: queueLogger,
		DroppedAnnotations: &b.stats.DroppedAnnotations, Stopping: func() bool { return b.ineligible.Is(nodestate.ShuttingDown) },
		Lease: b.cluster.Meta.Lease(), WindowLimit: func(group, current uint64) uint64 { return b.deduplicationIDs().Limit(group, current) },
		Freeze: func() queue.Freeze {
			p := b.cluster.Meta.Pair().Get()
			return queue.Freeze{Epoch: p.Epoch, Frozen: p.Frozen, ForcedEpoch: p.ForcedEpoch, CopyEpoch: p.CopyEpoch}
		},
		Standby: func() bool { return b.cluster.Meta.Pair().Get().Role == pair.Standby },
		Closing: func() bool { return b.cluster.Meta.Pair().Get().Closed },
	}
	b.transient = transient.NewLog(b.cfg.transientBytes(), func(touched []queue.ID) { b.cluster.Engines.Applied(cluster.TransientGroup, touched) })
	b.transient.Clock = b.clock.Now
	removed := observe.CountRefusals(&b.stats, b.removed.Observer(b.transient, b.transient.Resident))
	b.transient.Locked(func(s *queue.State) { s.ObserveRemovals(0, removed) })
	spillConfig := transient.SpillConfig{CheckSpace: b.cluster.Alarms.CheckDisk, Logger: queueLogger}
	if b.spiller, err = spilling.New(b.transient, b.cfg.World.FS, b.cfg.path(spillDirectory), spillConfig); err != nil {
		return err
	}
	return b.assembleHost()
}

func (b *builder) assembleHost() (err error) {
	b.assembleClaim()
	checkOwner, _ := b.claimFuncs()
	b.cluster.Host, err = group.NewHost(group.Config{
		Self:    b.cluster.Self.Node,
		Entries: func(id uint64) (group.Entries, error) { return b.log.Group(id), nil },
		Stable: func(id uint64) (raft.StableStore, error) {
			return b.disk.Stable.Stable(b.stores.HardState.Group(id)), nil
		},
		Snapshots: b.disk.OpenSnapshots,
		Transport: func(id uint64) group.Transport {
			return adapt.GroupTransport{Transport: b.cluster.Transports.Transport(id)}
		},
		Lead:        b.lead,
		Life:        b.view.RecoveryEpoch,
		Queues:      b.view.QueuesIn,
		Resign:      b.cluster.Engines.Resign,
		Presettling: b.cluster.Engines.Presettling,
		Applied:     b.cluster.Engines.Applied,
		Replicas:    b.view.Replicas,
		Expel:       b.cluster.Transports.RequestDemotion,
		Conn:        b.conns.Conn,
		Wipe: func(id uint64) error {
			return errors.Join(b.log.DropGroup(id), b.cfg.World.DropSnapshots(b.cfg.path("groups"), id))
		},
		Forgot:         b.stores.MayHaveLost,
		Preferred:      b.view.Preferred,
		Yields:         b.view.CannotTakeOver,
		Slow:           b.view.Slow,
		Flapping:       b.slowNodes.Flapping,
		LowDisk:        b.cluster.Alarms.LowDisk,
		Clock:          b.clock.Now,
		SnapshotLimits: b.cfg.World.SnapshotLimits,
		LogLossWait:    b.cfg.LogLossWait,
		Logger:         b.cfg.Logger,
		SegmentRepair: group.SegmentRepairConfig{
			Nodes: b.view.Running, Throttle: b.cluster.Transports.Throttle, ScrubRate: b.cfg.ScrubRate, LossWait: b.cfg.StreamLossWait,
		},
		Streams: group.StreamConfig{
			FS: b.cfg.World.FS, Dir: b.cfg.path(datadir.StreamsDir), Limits: b.cfg.World.SegmentLimits,
			CheckSpace: b.cluster.Alarms.CheckHeadroom, CheckTieringSpace: b.tiering.CheckSpace, Memory: b.memory.Budget,
			DiskAlarms: func(id uint64) (alarmed, blocked bool) {
				alarms, replicas := b.cluster.Alarms, b.view.Replicas(id)
				reason, _, blocked := alarms.BlockedOn(b.cluster.Self.Node, replicas)
				blocked = blocked && reason != alarm.Memory.Reason()
				return blocked || slices.ContainsFunc(replicas, func(node string) bool { return alarms.PeerAlarms(node)&alarm.Disk != 0 }), blocked
			},
			Objects: b.objects(), ClusterID: func() string { return b.cluster.Meta.Status().ClusterID }, CheckOwner: checkOwner, Arguments: b.queueArguments,
			KeepObjects:     func() bool { return !b.claim.KeepUntil().IsZero() },
			ObjectScrubRate: b.cfg.ObjectStore.scrubRate(), ObjectScrubInterval: b.cfg.ObjectStore.scrubInterval(),
		},
	})
	if err != nil {
		return err
	}
	b.cluster.Host.Register(b.server)
	return nil
}

func (b *builder) assembleEdge(hexIncarnation string) error {
	incarnation, err := strconv.ParseUint(hexIncarnation, 16, 64)
	if err != nil {
		return fmt.Errorf("incarnation: %w", err)
	}
	losses := &lossReporter{reverts: b.cluster.Reverts, current: b.cluster.Meta.Current, recoveries: make(map[uint64]seenRecovery)}
	b.cluster.Meta.WatchGroups(losses.noteRecoveries)
	b.edge = edge.New(edge.Config{
		Self:       b.cluster.Self,
		Session:    queue.Session{Incarnation: incarnation, Epoch: b.cluster.Self.Epoch},
		Local:      b.cluster.Engines,
		Conns:      b.conns,
		Memory:     b.memory.Budget,
		VHostOf:    func(id queue.ID) string { return cluster.VHostOf(b.cluster.Meta, id) },
		Locate:     func(id queue.ID) (edge.Target, bool) { return cluster.Locate(b.cluster.Meta, id) },
		Moving:     func(id queue.ID) bool { return cluster.Moving(b.cluster.Meta, id) },
		Replicas:   b.view.Replicas,
		HomeAlive:  b.view.HomeAlive,
		CutOff:     b.view.CutOffFrom,
		CannotSend: b.view.CannotSendTo,
		AnyGroup:   b.view.AnyLedGroup,
		Unlisted:   b.view.Unlisted,
		Current:    b.cluster.Meta.Current,
		Caller:     adapt.Caller,
		OnLoss:     losses.report,
		Match:      management.MatchMessages,
		Streams: edge.StreamConfig{
			Level: b.cluster.Meta.Level, Replica: b.streamReplica, Name: b.view.QueueName, Clock: b.clock.Now, Filters: &b.stats.Filters.Streams,
		},
		Logger: b.cfg.Logger,

		UnconfirmedBytes: b.cfg.UnconfirmedBytes, PublishTimeout: b.cfg.PublishTimeout,
	})
	b.mqttFlows = &mqttflows.Store{Flows: edge.NewFlows(b.edge), Meta: b.cluster.Meta, Engines: b.cluster.Engines, Logger: b.cfg.Logger}
	b.retained = b.newRetainedStore()
	b.edge.Register(b.server)
	return nil
}

func (b *builder) streamReplica(id uint64) (edge.StreamReplica, bool) {
	return b.cluster.Host.Group(id)
}

// lead serves a group as its leader, unless a forced recovery of the group has made the local replica stale.
func (b *builder) lead(ctx context.Context, g *group.Group, term uint64) {
	if !wait.On(ctx, b.clock.Ready()) { // this also waits for the meta group, which becomes ready before the clock does
		return
	}
	if g.Lives() {
		g.Locked(func(s *queue.State) {
			s.ObserveRemovals(term, observe.CountRefusals(&b.stats, b.removed.Observer(g, nil)))
		})
		var tracking sync.WaitGroup
		defer tracking.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		tracking.Go(func() { b.tracker.Lead(ctx, g.ID(), g) })
		b.leading.Lead(ctx, g.ID(), term, g)
	}
}

// newLiveness connects a cluster.Liveness to gossip, the meta group and the links to other nodes.
func (b *builder) newLiveness() *cluster.Liveness {
	l := &cluster.Liveness{Self: b.cluster.Self, Peers: b.view.Peers, Registered: b.view.RegisteredPeers, Connected: b.view.Connected}
	b.cluster.Members.Watch(func(e membership.Event) {
		if e.Kind == membership.Left {
			l.Left(leader.EdgeID{Node: e.Member.ID, Epoch: e.Member.Epoch})
		}
	})
	return l
}

// current blocks until this node has applied every acknowledged metadata change. It has no timeout, in order to keep dead letters in order:
// if one dead letter timed out while waiting here, the next one could overtake it.
func (b *builder) current(ctx context.Context) error {
	return b.cluster.Meta.Lease().Await(ctx, time.Now())
}

func (b *builder) queues() adapt.Queues {
	return adapt.Queues{Edge: b.edge, Definitions: b.definitions}
}
