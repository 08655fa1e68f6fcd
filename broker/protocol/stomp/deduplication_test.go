package stomp

import (
	"testing"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// On a SEND, x-cache-ttl and x-deduplication-header are message headers, not queue arguments.
func TestHeadersConfigureDeduplicationOnTheDeclaredQueue(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		const headers = "|x-message-deduplication:true|x-cache-size:5|x-cache-ttl:1000|x-deduplication-header:17"
		r.connect().send("SUBSCRIBE|id:1|destination:subscribed"+headers, "SEND|destination:sent"+headers)
		for name, want := range map[string]queue.Deduplication{
			"subscribed": {TTL: 1000, Size: 5, Header: "17"},
			"sent":       {TTL: queue.DefaultDeduplicationTTL, Size: 5},
		} {
			r.View(func(top *topology.Topology) {
				if got := top.Deduplication(top.Queue("/", name)); got != want {
					t.Errorf("queue %s has %+v, want %+v", name, got, want)
				}
			})
		}
	})
}
