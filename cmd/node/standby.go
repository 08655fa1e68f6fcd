package node

import (
	"context"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/node/internal/queuemove"
	"github.com/warrenmq/warren/cmd/node/internal/replicacount"
	"github.com/warrenmq/warren/cmd/node/internal/standby/definitions"
	"github.com/warrenmq/warren/cmd/node/internal/standby/follower"
	"github.com/warrenmq/warren/cmd/node/internal/standby/groups"
	"github.com/warrenmq/warren/cmd/node/internal/standby/link"
	"github.com/warrenmq/warren/cmd/node/internal/standby/queuecopy"
	"github.com/warrenmq/warren/cmd/node/internal/standby/roles"
	"github.com/warrenmq/warren/cmd/node/internal/standby/source"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/xslices"
)

// assembleStandby creates both ends of the warm standby, because a node's cluster can take either role. It must run before
// assembleManagement.
func (b *builder) assembleStandby() {
	caller := link.NewCaller(link.Config{Dial: b.cfg.World.Dial})
	b.closers = append(b.closers, caller)
	b.certificates.Add("standby", caller.Authorities(func() string { return b.cluster.Meta.Pair().Get().Peer.CACert }))
	m, memory, leaders := b.cluster.Meta, b.memory.Budget, b.newGroupLeaders()
	b.mover = queuemove.NewMover(queuemove.MoverConfig{
		Meta: m, Groups: leaders, Admin: b.moves, Engine: b.cluster.Engines.Engine, Replica: b.cluster.Host.Group, Memory: memory, Logger: b.cfg.Logger,
	})
	m.Watch(b.mover.Changed)
	b.leading.Propose, b.leading.Reverts = leaders.Propose, b.cluster.Reverts
	counts := replicacount.Cluster{Meta: m}
	copies := definitions.New(definitions.Config{Store: m.Mirror(), Place: b.definitions.PlaceCopies, Memory: memory, Groups: counts.Groups})
	parts := b.standbyParts(leaders)
	deletions := new(source.Deletions)
	m.Watch(func(changes []topology.Change) {
		applied, _ := m.Mirror().Lineage(lineage.Point{})
		m.View(func(t *topology.Topology) { deletions.Note(changes, applied.Index, t) })
	})
	rounds := source.New(source.Config{
		Store: m.Pair(), Groups: leaders, Definitions: copies, Parts: parts, RecoveryEpochs: b.recoveryEpochs, Defined: b.isDefined,
		Uses: groupUses{m}.all, MetaLineage: m.Mirror().Lineage, Level: m.Level, Now: b.clock.Now, Memory: memory, Logger: b.cfg.Logger,
		Unlisted: groupUses{m}.unlisted, Deletions: deletions,
	})
	follow := follower.New(follower.Config{
		LostRetained: groupUses{m}.lostRetained(leaders),
		Store:        m.Pair(), Caller: caller, Groups: leaders, Definitions: copies, Parts: parts, View: m.View, BeginRound: leaders.BeginRound,
		RecoveryEpochs: b.recoveryEpochs, MetaRecoveryEpoch: m.Mirror().RecoveryEpoch, DiskShortage: b.diskShortage, Reverts: b.cluster.Reverts,
		Uses: groupUses{m}.all, Unlisted: groupUses{m}.unlisted, Level: m.Level, Now: b.clock.Now, Memory: memory, Logger: b.cfg.Logger,
		NewWriter: func(p pair.State) round.Writer {
			return queuecopy.NewWriter(queuecopy.WriterConfig{
				Epoch: p.Epoch, Shift: p.Shift, Propose: leaders.Propose, Memory: memory, Readdress: convert.Converter{}.ShiftQueue,
			})
		},
	})
	b.unreplicated = b.unreplicatedCapture(caller, leaders)
	b.roles = roles.New(roles.Config{
		Store: m.Pair(), Caller: caller, Cluster: pairedCluster{b, leaders}, DefaultUser: b.cfg.First.User, Follow: follow.Run,
		Leftovers: b.gate.Leftovers, Behind: b.gate.Behind,
		Checker: roles.Checker{
			Health:     func(ctx context.Context) *health.Cluster { return b.management.Assess(ctx) },
			NonDurable: pairedCluster{b, leaders}.nonDurable, User: m.User, DefaultPassword: b.cfg.First.Password,
			LostQueues: pairedCluster{b, leaders}.lostQueues, Nodes: counts.Nodes, QueuesAbove: counts.QueuesAbove,
		},
		Faults: func(ctx context.Context) string { return b.management.Assess(ctx).Faults() },
		Handlers: map[string]roles.Handler{
			standby.CallRound: rounds.Serve, standby.CallPositions: b.positionsHandler(leaders), standby.CallFailback: b.failbackHandler(),
		},
		Logger: b.cfg.Logger,
	})
	b.finisher = b.newFinisher(pairedCluster{b, leaders})
	b.standbyAdmin = b.newStandbyOperator(caller, pairedCluster{b, leaders})
}

// newGroupLeaders makes this node's queue groups available to rounds on all nodes.
func (b *builder) newGroupLeaders() *groups.Groups {
	service := groups.New(groups.Config{
		Self: b.cluster.Self.Node, Leaders: edge.Leaders{Edge: b.edge}, Conn: b.conns.Conn, Group: b.cluster.Host.Group,
		Replicas: b.view.Replicas, Alarms: b.cluster.Alarms, Memory: b.memory.Budget, Status: queuecopy.Status,
		Start: func(g *group.Group, since uint64) (round.Capture, error) {
			capture, err := queuecopy.Start(g, since, b.memory.Budget)
			if err != nil {
				return nil, err
			}
			return capture, nil
		},
	})
	service.Register(b.server)
	return service
}

func (b *builder) recoveryEpochs() map[uint64]uint64 { return epochsOf(b.cluster.Meta.Groups()) }

func epochsOf(groups []meta.GroupInfo) map[uint64]uint64 {
	epochs := make(map[uint64]uint64)
	for _, g := range groups {
		epochs[g.ID] = g.Life
	}
	return epochs
}

// groupUses tells the standby which queue groups it needs.
type groupUses struct{ m *meta.Meta }

func (u groupUses) all() map[uint64]round.Use {
	uses := make(map[uint64]round.Use)
	for _, g := range u.m.GroupsInUse() {
		uses[g.ID] = round.Used
	}
	u.m.MQTT().Read(func(s *mqttstate.State) { uses[s.RetainedGroup()] = round.Essential })
	return uses
}

// unlisted implements source.Config.Unlisted.
func (u groupUses) unlisted() (recovered map[uint64]uint64, unproven []uint64) {
	recovered = make(map[uint64]uint64)
	for _, g := range u.m.UnlistedGroups() {
		if g.Life > 0 {
			recovered[g.ID] = g.Life
		}
		if !g.Removed() {
			unproven = append(unproven, g.ID)
		}
	}
	return recovered, unproven
}

func (u groupUses) used() []uint64 {
	return xslices.Map(u.m.GroupsInUse(), func(g meta.GroupInfo) uint64 { return g.ID })
}

func (u groupUses) empty(group uint64) bool { return u.all()[group] == round.Unused }

func (c pairedCluster) lostQueues(ctx context.Context) (queues int, err error) {
	for _, group := range c.Groups() {
		status, err := c.groups.Status(ctx, group, 0)
		if err != nil {
			return 0, err
		}
		queues += status.LostQueues
	}
	return queues, nil
}

func (b *builder) diskShortage() uint64 { return b.tiering.Lacking(b.cluster.Alarms.Status()) }

func (b *builder) isDefined(id queue.ID) (defined bool) {
	b.definitions.View(func(t *topology.Topology) { defined = t.QueueByID(id) != nil })
	return defined
}

// startStandby returns when the node may admit clients, if its cluster is open. It needs the metadata and the cluster time.
func (b *builder) startStandby(ctx context.Context, p *parts) {
	p.start("standby roles", b.roles.Run)
	p.start("leftovers of a promotion", b.finisher.Run)
	b.waitsFor("a response from its cluster's standby")
	b.roles.AwaitPeer(ctx)
}
