package node

import "github.com/warrenmq/warren/broker/federation"

func (n *Node) federationProvider() *federation.Provider {
	p := federation.NewProvider(federation.Config{Client: n.linkDialing(), View: n.meta.View, ClusterName: n.cfg.ClusterName, AwaitDemand: n.edge.AwaitDemand})
	n.meta.Watch(p.Apply)
	return p
}
