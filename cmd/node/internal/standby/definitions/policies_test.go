package definitions

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

type keys = map[string]any

func setPolicy(name, pattern string, priority int64, definition keys) topology.Command {
	p := policy.Policy{Name: name, Pattern: pattern, Priority: priority, ApplyTo: policy.All, Definition: definition}
	return topology.SetPolicy{VHost: "/", Policy: p}
}

func lower(a, b queue.Limit) bool { return a.Set && (!b.Set || a.N < b.N) }

func (s *site) listPolicies() (lines []string) {
	for _, vhost := range s.defs.VHosts() {
		for _, operator := range []bool{false, true} {
			for _, p := range s.defs.Policies(vhost, operator) {
				lines = append(lines, fmt.Sprintln(vhost, operator, p.Name, p.Pattern, p.Priority, p.Definition))
			}
		}
	}
	return lines
}

func TestOnlyHarmlessChangesApplyBeforeTheAdditions(t *testing.T) {
	primary, standby := newSite(), newSite()
	limit := func(n int64) topology.Command { return setPolicy("p", "", 0, keys{"max-length": n}) }
	b := topology.Binding{VHost: "/", Source: "amq.topic", Destination: "q"}
	must(t, primary.apply(durable("q"), limit(10)))
	standby.copy(t, primary, 0, true)
	must(t, primary.apply(limit(20), topology.Bind{Binding: b}))
	if kept := standby.copy(t, primary, 0, false); kept || standby.settings[1].MaxLength.N != 20 || !standby.defs.Bound(&b) {
		t.Fatalf("a higher limit or a new binding was postponed; kept %v", kept)
	}
	added := topology.Binding{VHost: "/", Source: "amq.topic", Destination: "new"}
	must(t, primary.apply(limit(5), topology.Unbind{Binding: b}, durable("new"), topology.Bind{Binding: added}))
	kept := standby.copy(t, primary, 0, false)
	if !kept || standby.settings[1].MaxLength.N != 20 || !standby.defs.Bound(&b) || !standby.defs.Bound(&added) {
		t.Fatalf("a lower limit or the removal of a binding was not postponed, or a new binding was; kept %v", kept)
	}
}

// Each case says which of the queues "a", "b" and "stream" have the primary's present settings before the additions. The others must have
// their earlier ones.
func TestEachQueueHasItsEarlierOrItsPresentSettingsDuringACatchUp(t *testing.T) {
	ttl := func(ms int64) keys { return keys{"message-ttl": ms} }
	retry := func(ms int64, to string) keys { return keys{"message-ttl": ms, "dead-letter-exchange": to} }
	type changes = []topology.Command
	for name, c := range map[string]struct {
		before, after changes
		present       []queue.ID
	}{
		"a higher delay beside an unrelated new limit": {
			changes{setPolicy("a", "^a", 0, retry(1000, "x"))},
			changes{setPolicy("a", "^a", 0, retry(2000, "x")), setPolicy("b", "^b", 0, ttl(5))}, []queue.ID{1},
		},
		"a higher delay with another target waits, because nothing is discarded": {
			changes{setPolicy("a", "^a", 0, retry(1000, "x"))}, changes{setPolicy("a", "^a", 0, retry(2000, "y"))}, nil,
		},
		"a higher TTL cannot wait for a lower length limit": {
			changes{setPolicy("a", "^a", 0, ttl(1000))},
			changes{setPolicy("a", "^a", 0, keys{"message-ttl": int64(2000), "max-length": int64(1)})}, []queue.ID{1},
		},
		"a higher length limit can wait for a lower TTL": {
			changes{setPolicy("a", "^a", 0, keys{"max-length": int64(1)})},
			changes{setPolicy("a", "^a", 0, keys{"message-ttl": int64(5), "max-length": int64(9)})}, nil,
		},
		"a new dead-letter exchange saves expired messages": {
			nil, changes{setPolicy("a", "^a", 0, keys{"dead-letter-exchange": "x"})}, []queue.ID{1},
		},
		"the loss of an inherited dead-letter exchange waits": {
			changes{setPolicy("top", "^a", 1, keys{"inherit": true, "message-ttl": int64(5)}), setPolicy("low", "^a", 0, keys{"dead-letter-exchange": "x"})},
			changes{topology.ClearPolicy{VHost: "/", Name: "low"}}, nil,
		},
		"an inherited dead-letter exchange saves expired messages": {
			changes{setPolicy("top", "^a", 1, keys{"inherit": true, "message-ttl": int64(5)})},
			changes{setPolicy("low", "^a", 0, keys{"dead-letter-exchange": "x"})}, []queue.ID{1},
		},
		"a longer retention cannot wait": {
			changes{setPolicy("s", "^s", 0, keys{"max-age": "1h"})},
			changes{setPolicy("s", "^s", 0, keys{"max-age": "2h", "max-length-bytes": int64(9)})}, []queue.ID{3},
		},
		"a new policy that another one overrides changes with it": {
			changes{setPolicy("old", "^a", 0, keys{"max-length": int64(7)})},
			changes{setPolicy("wide", "^[ab]", 1, keys{"max-length": int64(9)}), setPolicy("top", "^a", 2, ttl(5))}, nil,
		},
	} {
		t.Run(name, func(t *testing.T) {
			primary, standby, stream := newSite(), newSite(), durable("stream")
			stream.Queue.Arguments = topology.Arguments{"x-queue-type": "stream"}
			must(t, primary.apply(append(changes{durable("a"), durable("b"), stream}, c.before...)...))
			standby.copy(t, primary, 0, true)
			want := []queue.Settings{1: standby.settings[1], 2: standby.settings[2], 3: standby.settings[3]}
			must(t, primary.apply(c.after...))
			for _, id := range c.present {
				want[id] = primary.settings[id]
			}
			_, givenUp, err := standby.importAsFollower(primary.export(t).Data, 0, false)
			if err != nil || givenUp != strings.Contains(name, "cannot wait") {
				t.Errorf("the import returned %v; recovery point given up: %t", err, givenUp)
			}
			for id := queue.ID(1); id <= 3; id++ {
				if standby.settings[id] != want[id] {
					t.Errorf("queue %d has %+v, want %+v", id, standby.settings[id], want[id])
				}
			}
			if standby.copy(t, primary, 0, true); !slices.Equal(standby.listPolicies(), primary.listPolicies()) {
				t.Errorf("the policies end as %v", standby.listPolicies())
			}
		})
	}
}

func TestRenamedObjectsAreListedUntilTheRoundIsComplete(t *testing.T) {
	primary, standby := redeclared(t, topology.Direct)
	must(t, primary.apply(topology.DeleteQueue{VHost: "/", Name: "old"}, durable("old")))
	standby.copy(t, primary, 0, false)
	want := "[exchange 'warren.pending.4.x' in vhost '/' queue 'amq.kept.1.old' in vhost '/']"
	if got := fmt.Sprint(standby.defs.Leftovers()); got != want {
		t.Errorf("got %q", got)
	}
	if standby.copy(t, primary, 0, true); len(standby.defs.Leftovers()) > 0 {
		t.Errorf("a complete round leaves %q", standby.defs.Leftovers())
	}
}
