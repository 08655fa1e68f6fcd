package meta

import (
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
)

// maxOptInWarnings is the maximum number of queues and exchanges that warnOfOptIns logs.
const maxOptInWarnings = 100

// warnOfOptIns logs the queues and exchanges whose deduplication argument is ignored because they were declared before
// cluster level 3. Each meta leader logs them once, after the cluster has reached level 3.
func (t *leaderState) warnOfOptIns(v view) {
	if t.warnedOfOptIns || v.level < level.Third {
		return
	}
	t.warnedOfOptIns = true
	var found [][]any
	t.m.View(func(top *topology.Topology) {
		for _, vhost := range top.VHosts() {
			for _, q := range top.Queues(vhost) {
				if top.AwaitsOptIn(q) {
					found = append(found, []any{"vhost", vhost, "queue", q.Name})
				}
			}
			for _, x := range top.Exchanges(vhost) {
				if top.ExchangeAwaitsOptIn(x) {
					found = append(found, []any{"vhost", vhost, "exchange", x.Name})
				}
			}
		}
	})
	for _, attributes := range found[:min(len(found), maxOptInWarnings)] {
		t.m.log.Warn("x-message-deduplication has no effect because it was declared below cluster level 3; "+
			"to drop duplicates, set a policy with message-deduplication: true",
			append(attributes, "total", len(found))...)
	}
}
