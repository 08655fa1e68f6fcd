package node

import (
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/node/internal/standby/checkpoints"
	"github.com/warrenmq/warren/cmd/node/internal/standby/mqttcopy"
	"github.com/warrenmq/warren/internal/broker/standby/round"
)

// standbyParts returns what a standby copies besides definitions and queues. Both clusters must list the parts in the same order. Call it
// once, because the parts cache their digests, and after b.retained and b.mqttFlows are set.
func (b *builder) standbyParts(groups round.Groups) []round.Part {
	m := b.cluster.Meta
	parts := mqttcopy.New(mqttcopy.Config{
		Store: b.retained, Current: m.Current, Unfinished: b.mqttFlows.Unfinished, Propose: groups.Propose, Memory: b.memory.Budget,
		HasVHost: b.view.HasVHost,
		GroupOf: func(id queue.ID) (group uint64) {
			m.View(func(t *topology.Topology) {
				if q := t.QueueByID(id); q != nil {
					group = q.Group
				}
			})
			return group
		},
		RecoveryEpochs: func() map[uint64]uint64 { return epochsOf(m.GroupsInUse()) },
	})
	return append(parts, checkpoints.New(checkpoints.Config{
		Workers: m.Workers(), Current: m.Current, ClusterID: b.view.ClusterID, Memory: b.memory.Budget,
	}))
}
