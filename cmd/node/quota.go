package node

import (
	"strings"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/usage"
)

// assembleQuotas creates the limiter, keeps it in step with the meta group, and connects it to the other nodes.
func (n *Node) assembleQuotas() {
	n.quotas = quota.NewLimiter()
	n.meta.Watch(n.followVHostQuotas)
	n.meta.WatchUserLimits(func(user string, limits map[string]int64) { n.quotas.Set(quota.Tenant{User: true, Name: user}, limits) })
	n.usage = usage.New(usage.Config{
		Limiter: n.quotas, Conn: n.conns.Conn, Others: n.quotaPeers, Engines: n.engines.All, Logger: n.logger,
		Groups: func() map[uint64]bool {
			groups := make(map[uint64]bool)
			for _, g := range n.meta.Groups() {
				groups[g.ID] = true
			}
			return groups
		},
	})
	n.usage.Register(n.server)
}

// quotaPeers lists the other nodes that may be admitting messages. Gossip alone is not enough: after a partition,
// a node confirms messages for several seconds before gossip finds it again.
func (n *Node) quotaPeers() (ids []string) {
	for _, e := range n.liveness.Holders() {
		if e != n.self {
			ids = append(ids, e.Node)
		}
	}
	return ids
}

func (n *Node) followVHostQuotas(changes []topology.Change) {
	for _, c := range changes {
		switch c.Kind {
		case topology.Reset: // no change follows for a virtual host that is gone
			for _, t := range n.quotas.Tenants() {
				if !t.User {
					n.loadVHostQuotas(t.Name)
				}
			}
		case topology.VHostAdded, topology.VHostChanged, topology.VHostRemoved:
			n.loadVHostQuotas(c.VHost)
		}
	}
}

func (n *Node) loadVHostQuotas(vhost string) {
	var limits map[string]int64
	n.meta.View(func(t *topology.Topology) { limits = t.Limits(vhost) })
	n.quotas.Set(quota.Tenant{Name: vhost}, limits)
}

func (n *Node) addQuotaMetrics(f *metrics.Families) {
	for _, t := range n.quotas.Tenants() {
		for _, u := range n.quotas.Usage(t) {
			labels := []string{"scope", t.Scope(), "name", strings.ToValidUTF8(t.Name, "\uFFFD"), "quota", u.Quota}
			f.Gauge("warren_quota_limit", "Quota of a virtual host or a user, in messages per second, bytes per second or bytes.", float64(u.Limit), labels...)
			f.Gauge("warren_quota_usage", "Use of a quota in the whole cluster, in the unit of the quota.", float64(u.Used), labels...)
		}
	}
}
