package routing

import (
	"testing"

	"github.com/warrenmq/warren/broker/topology"
)

func TestAFederationUpstreamExchangeStopsAtTheHopLimitAndAtCycles(t *testing.T) {
	f := newFixture(t)
	f.exchange("link", topology.FederationUpstream,
		topology.Arguments{topology.MaxHops: int64(2), topology.DownstreamName: "down", topology.DownstreamVHost: "v"})
	f.link("amq.topic", "link", "key")
	f.queue("q")
	f.bind("link", "q", "", nil)
	hop := func(cluster, vhost any) any { return map[string]any{"cluster-name": cluster, "vhost": vhost} }
	cache := NewCache(f.table, "/")
	for range admitEvery { // repeat enough times to expose a wrongly cached result
		for _, c := range []struct {
			received any
			want     string
		}{
			{nil, "q"},
			{"not a list", "q"},
			{[]any{"not a table"}, "q"},
			{[]any{hop([]byte("down"), []any{})}, "q"},
			{[]any{hop("other", "v")}, "q"},
			{[]any{hop("down", "other")}, "q"},
			{[]any{hop("down", "v")}, ""},
			{[]any{hop("a", "v"), hop("b", "v")}, ""},
		} {
			r := cache.Route("amq.topic", "key", nil, message{headers: topology.Arguments{topology.ReceivedFrom: c.received}})
			if got := f.names(r.Queues); got != c.want {
				t.Errorf("a message from %v is routed to %q, want %q", c.received, got, c.want)
			}
		}
	}
}
