package node

import (
	"github.com/warrenmq/warren/broker/shovel"
	"github.com/warrenmq/warren/broker/topology"
)

func (n *Node) shovelProvider() *shovel.Provider {
	return &shovel.Provider{
		Client: n.linkDialing(), Predeclared: n.cfg.PredeclaredShovels, Level: n.meta.Level, Clock: n.clock.Now,
		ClusterName: func() (name string) {
			n.meta.View(func(t *topology.Topology) { name = t.ClusterName(n.cfg.ClusterName) })
			return name
		},
	}
}
