package workload

import (
	"context"
	"fmt"
	"net/http"

	"github.com/warrenmq/warren/test/chaos/history"
)

const (
	quotaRate     = 4  // messages per second
	quotaMessages = 15 // number of messages that fit in a storage quota
)

// quotas returns a workload in which three tenants try to exceed their quotas. The first publishes too fast through two nodes. The other
// two fill a storage quota, one for a virtual host and one for a user, and then stay blocked until the final drain.
func (c *Clients) quotas() feature {
	rateNodes := []int{1, 2}
	// Each node may exceed the rate by the documented burst (0.5 s worth of messages) plus 2 messages. One extra message is admitted ahead
	// of the quota, and the other is waiting for its confirm.
	throttled := history.Rules{Rate: quotaRate, RateNodes: len(rateNodes), Burst: len(rateNodes) * (quotaRate/2 + 2)}
	capped := history.Rules{Ordered: true, Deferred: true, Capacity: quotaMessages + len(c.hosts)}
	tenant := func(name string, home int, rules history.Rules) queue {
		return queue{name: name, vhost: name, home: home, readers: on(rules, 3)}
	}
	f := feature{queues: []queue{tenant("throttled", 3, throttled), tenant("full-vhost", 1, capped), tenant("full-user", 2, capped)}}
	addPublisher := func(q queue, name string, node int) {
		f.clients = append(f.clients, func(ctx context.Context) {
			p := &publisher{Clients: c, name: name, node: node, vhost: q.vhost}
			defer p.waiters.Wait()
			for c.pace(ctx, retryDelay) {
				if p.connect(ctx) == nil {
					p.publish("", q.name, q.name).wait()
				}
			}
		})
	}
	for _, node := range rateNodes {
		addPublisher(f.queues[0], fmt.Sprint("throttled-", node), node)
	}
	for _, q := range f.queues[1:] {
		addPublisher(q, q.name, c.after(q.home, 1))
	}
	f.setUp = func(ctx context.Context) error {
		for _, node := range rateNodes {
			c.rec.Record(history.Event{Type: history.Publisher, Client: fmt.Sprint("throttled-", node), Node: node})
		}
		for path, value := range map[string]int{
			"/api/vhost-limits/throttled/max-publish-rate":  quotaRate,
			"/api/vhost-limits/full-vhost/max-stored-bytes": quotaMessages * len(body("full-vhost", 1)),
			"/api/user-limits/full-user/max-stored-bytes":   quotaMessages * len(body("full-user", 1)),
		} {
			if _, err := c.callAPI(ctx, 1, http.MethodPut, path, fmt.Sprintf(`{"value":%d}`, value)); err != nil {
				return err
			}
		}
		return nil
	}
	return f
}
