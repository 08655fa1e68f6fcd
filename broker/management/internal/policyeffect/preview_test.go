package policyeffect

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// readOnly panics on every call but View.
type readOnly struct {
	api.Definitions
	top *topology.Topology
}

func (d readOnly) View(look func(*topology.Topology)) { look(d.top) }

func TestPreviewOfManyQueuesIsBounded(t *testing.T) {
	const queues, policies = 100_000, 100
	top := topology.New()
	apply := func(c topology.Command) {
		if _, err := top.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	for i := range queues {
		apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: fmt.Sprintf("t%d.%d", i%policies, i), Durable: true, Group: 1}})
	}
	for i := range policies {
		old := policy.Policy{Name: fmt.Sprint(i), Pattern: fmt.Sprintf(`^t%d\.`, i), Definition: map[string]any{"message-ttl": int64(1)}}
		apply(topology.SetPolicy{VHost: "/", Policy: old})
	}
	change := Change{VHost: "/", Name: "p", Policy: &policy.Policy{Name: "p", Priority: 1, Definition: map[string]any{"max-length": int64(0)}}}
	p, err := Preview(t.Context(), api.Catalog{Definitions: readOnly{top: top}}, change, func(batch []*topology.Queue) map[queue.ID]Backlog {
		if len(batch) > batchSize {
			t.Errorf("one query has %d queues", len(batch))
		}
		backlogs := make(map[queue.ID]Backlog)
		for _, q := range batch {
			backlogs[q.ID] = Backlog{Ready: 1}
			if q.Name == "t99.99999" {
				backlogs[q.ID] = Backlog{Ready: 2}
			}
		}
		return backlogs
	})
	if err != nil {
		t.Fatal(err)
	}
	displaced := p.Unlisted
	for _, g := range p.Displaced {
		displaced += g.Queues.Count
	}
	if p.Applies.Queues.Count != queues || displaced != queues || p.Removal.Known != queues+1 || len(p.Removals)+p.RemovalsOmitted != queues {
		t.Errorf("it applies to %d queues and displaces the policy of %d, with %+v", p.Applies.Queues.Count, displaced, p.Removal)
	}
	if p.Removals[0].Queue != "t99.99999" {
		t.Errorf("the first removal is %+v, want the largest", p.Removals[0])
	}
	if body, err := json.Marshal(p); err != nil || len(body) > 32<<10 || cap(p.Removals) > 4*maxRemovals {
		t.Errorf("the preview has %d bytes and room for %d removals (%v)", len(body), cap(p.Removals), err)
	}
}
