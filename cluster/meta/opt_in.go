package meta

import (
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
)

// maxOptInWarnings is the maximum number of queues and exchanges logged by warnOfOptIns.
const maxOptInWarnings = 100

// warnOfOptIns warns about queues and exchanges with an ignored deduplication argument. The argument is ignored if the object was declared
// before cluster level 3. Each meta leader logs the warnings once, after the cluster has reached level 3.
func (t *leaderState) warnOfOptIns(v view) {
	if t.warnedOfOptIns || v.level < level.Third {
		return
	}
	t.warnedOfOptIns = true
	var found [][]any
	t.local.View(func(top *topology.Topology) {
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
		t.log.Warn("x-message-deduplication has no effect because it was declared below cluster level 3; "+
			"to drop duplicates, set a policy with message-deduplication: true",
			append(attributes, "total", len(found))...)
	}
}
