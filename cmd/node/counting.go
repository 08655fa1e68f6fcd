package node

import (
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// forgetCounters drops the counters of deleted exchanges and virtual hosts.
func (n *Node) forgetCounters(changes []topology.Change) {
	for _, c := range changes {
		switch c.Kind {
		case topology.VHostRemoved:
			n.stats.VHosts.Forget(c.VHost)
		case topology.ExchangeRemoved:
			n.stats.Exchanges.Forget(stats.ExchangeName{VHost: c.Exchange.VHost, Name: c.Exchange.Name})
		}
	}
}
