package node

import (
	"cmp"

	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/cmd/node/internal/balancing"
	"github.com/warrenmq/warren/cmd/node/internal/queuemove"
)

// assembleBalancing creates what starts the automatic moves of queues. It must run before assembleManagement.
func (b *builder) assembleBalancing() {
	self, m := b.cluster.Self.Node, b.cluster.Meta
	b.meter = &balancing.Meter{
		Self: self, Engines: b.cluster.Engines.All, Replica: b.cluster.Host.Group, Others: b.view.Others, Conn: b.conns.Conn,
		MessageCost: b.cfg.World.MessageCost, Logger: b.cfg.Logger,
	}
	b.meter.Register(b.server)
	b.placing = balancing.Config{
		Self: self, Meta: m, Loads: b.meter.Collect, Led: b.cluster.Engines.Led, QueuesPerGroup: b.cfg.QueuesPerGroup, Logger: b.cfg.Logger,
		Start: b.moves.Start, Fit: b.view.Fit,
		Sizes: queuemove.Survey{Peers: nodequery.Client{Broadcast: b.roster.AskAll, Logger: b.cfg.Logger}}.Sizes,
	}
	b.spreader = balancing.NewSpreader(b.placing)
}

func (b *builder) startBalancing(p *parts) {
	p.start("replica policies", (&balancing.Grower{Config: b.placing}).Run)
	p.start("rebalancing", b.spreader.Run)
	if b.cfg.BalanceQueues {
		p.start("queue balancing", (&balancing.Balancer{Config: b.placing, Space: b.moves.Space, GroupsPerNode: cmp.Or(b.cfg.GroupsPerNode, 4)}).Run)
	}
}
