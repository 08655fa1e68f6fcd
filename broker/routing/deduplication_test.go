package routing

import (
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
)

// windows formats a result's duplicate check as "exchange:queues". An asterisk means all queues.
func (f *fixture) windows(r Result) string {
	var list []string
	for _, w := range r.DuplicateCheck.Windows() {
		exchanges := f.top.Exchanges(topology.DefaultVHost)
		x := exchanges[slices.IndexFunc(exchanges, func(x *topology.Exchange) bool { return x.Serial == w.Exchange })]
		queues := "*"
		if w.Queues != nil {
			queues = f.names(w.Queues)
		}
		list = append(list, x.Name+":"+queues)
	}
	return strings.Join(list, ", ")
}

func TestExchangeDeduplicationAppliesToDestinationQueues(t *testing.T) {
	f := newFixture(t)
	for _, q := range []string{"a", "b", "c"} {
		f.queue(q)
	}
	f.exchange("x", topology.Deduplicating, nil)
	f.bind("x", "a", "ignored", nil)
	f.bind("x", "b", "", nil)
	f.exchange("series", topology.Deduplicating, nil)
	f.link("series", "x", "")
	f.link("series", "series", "")
	f.bind("series", "c", "", nil)
	f.exchange("front", topology.Fanout, nil)
	f.link("front", "x", "")
	f.exchange("fallback", topology.Direct, topology.Arguments{"alternate-exchange": "x"})
	f.exchange("detour", topology.Fanout, nil)
	f.bind("detour", "a", "", nil)
	f.exchange("mixed", topology.Fanout, nil)
	f.link("mixed", "x", "")
	f.link("mixed", "detour", "")
	f.exchange("direct", topology.Direct, topology.Arguments{"x-message-deduplication": true})
	f.bind("direct", "c", "key", nil)
	f.bind("direct", "a", "other", nil)

	cache := NewCache(f.table, topology.DefaultVHost)
	for exchange, want := range map[string][2]string{
		"x": {"a b", "x:*"}, "front": {"a b", "x:*"}, "fallback": {"a b", "x:*"}, "detour": {"a", ""},
		"mixed": {"a b", "x:b"}, "series": {"a b c", "series:*, x:a b"}, "direct": {"c", "direct:*"},
	} {
		for range 2 * admitEvery { // repeat often enough to get cached results too
			r := cache.Route(exchange, "key", nil, nil)
			if got := [2]string{f.names(r.Queues), f.windows(r)}; got != want {
				t.Fatalf("%s: %q, want %q", exchange, got, want)
			}
		}
	}
	if n := testing.AllocsPerRun(10, func() { cache.Route("mixed", "key", nil, nil) }); n > 0 {
		t.Errorf("a cached route takes %v allocations", n)
	}
	f.apply(topology.SetPolicy{VHost: topology.DefaultVHost, Policy: policy.Policy{Name: "p", Pattern: "^x$", Definition: map[string]any{"x-cache-size": int64(5)}}})
	if w := cache.Route("front", "key", nil, nil).DuplicateCheck.Windows(); w[0].Settings.Size != 5 {
		t.Errorf("after a policy change: %+v", w)
	}
}
