// Package quotas keeps a node's quota limiter up to date. The limits come from the meta group, and the other nodes report their usage.
package quotas

import (
	"strings"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/usage"
	"github.com/warrenmq/warren/internal/xmaps"
	"github.com/warrenmq/warren/internal/xslices"
)

// Quotas owns a node's limiter. Its Run method exchanges usage with the other nodes.
type Quotas struct {
	*usage.Exchange
	Limiter *quota.Limiter
	meta    *meta.Meta
}

// New creates the limiter and subscribes it to m. It fills in cfg.Limiter and cfg.Groups.
func New(m *meta.Meta, cfg usage.Config) *Quotas {
	q := &Quotas{Limiter: quota.NewLimiter(), meta: m}
	m.Watch(q.followVHosts)
	m.WatchUserLimits(func(user string, limits map[string]int64) {
		q.Limiter.Set(quota.Tenant{User: true, Name: user}, limits)
	})
	cfg.Limiter = q.Limiter
	cfg.Groups = func() map[uint64]bool {
		return xmaps.SetOf(xslices.Map(m.Groups(), func(g meta.GroupInfo) uint64 { return g.ID }))
	}
	q.Exchange = usage.New(cfg)
	return q
}

func (q *Quotas) followVHosts(changes []topology.Change) {
	for _, c := range changes {
		switch c.Kind {
		case topology.Reset: // the whole topology was replaced without listing deleted virtual hosts, so reload every known virtual host
			for _, t := range q.Limiter.Tenants() {
				if !t.User {
					q.loadVHost(t.Name)
				}
			}
		case topology.VHostAdded, topology.VHostChanged, topology.VHostRemoved:
			q.loadVHost(c.VHost)
		}
	}
}

func (q *Quotas) loadVHost(vhost string) {
	var limits map[string]int64
	q.meta.View(func(t *topology.Topology) { limits = t.Limits(vhost) })
	q.Limiter.Set(quota.Tenant{Name: vhost}, limits)
}

// Collect adds the limit and the usage of each quota.
func (q *Quotas) Collect(f *metrics.Families) {
	for _, t := range q.Limiter.Tenants() {
		for _, u := range q.Limiter.Usage(t) {
			labels := []string{"scope", t.Scope(), "name", strings.ToValidUTF8(t.Name, "\uFFFD"), "quota", u.Quota}
			f.Gauge("warren_quota_limit", "Quota of a virtual host or a user, in messages per second, bytes per second or bytes.", float64(u.Limit), labels...)
			f.Gauge("warren_quota_usage", "Use of a quota in the whole cluster, in the unit of the quota.", float64(u.Used), labels...)
		}
	}
}
