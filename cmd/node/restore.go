package node

import (
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/restore"
)

func (n *Node) restoreService() *restore.Service {
	return &restore.Service{
		Definitions: n.definitions, Queues: queues{n.edge, n.definitions}, Groups: n.edge, Alarms: n.alarms, MQTT: n.meta.MQTT(),
		Links:       &restore.Links{Definitions: n.definitions, Workers: n.meta.Workers(), ClusterID: n.clusterID},
		Converter:   convert.Converter{},
		DefaultUser: n.cfg.First.User, DefaultVHost: n.cfg.First.VHost, Limits: n.cfg.ClusterLimits,
	}
}
