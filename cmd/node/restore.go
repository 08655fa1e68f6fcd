package node

import "github.com/warrenmq/warren/broker/restore"

func (n *Node) restoreService() *restore.Service {
	return &restore.Service{
		Definitions: n.definitions, Queues: queues{n.edge, n.definitions}, Groups: n.edge, Alarms: n.alarms, MQTT: n.meta.MQTT(),
		DefaultUser: n.cfg.First.User, DefaultVHost: n.cfg.First.VHost, Limits: n.cfg.ClusterLimits,
	}
}
