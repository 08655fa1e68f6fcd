package policyeffect

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

func TestAPreviewReportsLaterRemovals(t *testing.T) {
	type keys = map[string]any
	route := keys{"dead-letter-exchange": "", "dead-letter-routing-key": "work"}
	safe := keys{"dead-letter-exchange": "x", "dead-letter-strategy": "at-least-once", "overflow": "reject-publish"}
	other, ready, unacked, scheduled := keys{"max-unacked": int64(1)}, &Backlog{Ready: 20}, &Backlog{Unacked: 20, Bytes: 200, Consumers: 1}, &Backlog{Scheduled: 20}
	for name, c := range map[string]struct {
		before, after keys // no after deletes the policy
		backlog       *Backlog
		want          string // setting, at most
	}{
		"a displaced route":           {route, other, ready, "dead-letter-exchange 20"},
		"a deleted route":             {route, nil, scheduled, "dead-letter-exchange 20"},
		"the route of an empty queue": {route, nil, &Backlog{}, "dead-letter-exchange 0"},
		"an inherited route":          {route, keys{"inherit": true, "max-unacked": int64(1)}, ready, ""},
		"a new route":                 {other, route, ready, ""},
		"another exchange":            {route, keys{"dead-letter-exchange": "x"}, ready, "dead-letter-exchange 20"},
		"another routing key":         {route, keys{"inherit": true, "dead-letter-routing-key": "x"}, ready, "dead-letter-routing-key 20"},
		"no routing key":              {route, keys{"dead-letter-exchange": ""}, ready, "dead-letter-routing-key 20"},
		"a silent leader":             {route, keys{"dead-letter-exchange": "x"}, nil, "dead-letter-exchange 0"},
		"at most once":                {safe, keys{"dead-letter-exchange": "x"}, ready, "dead-letter-strategy 20"},
		"a TTL for unacknowledged":    {other, keys{"message-ttl": int64(5)}, unacked, "message-ttl 20"},
		"a TTL for scheduled":         {other, keys{"message-ttl": int64(5)}, scheduled, "message-ttl 20"},
		"a length for unacknowledged": {other, keys{"max-length": int64(5)}, unacked, "max-length 15"},
		"a length for scheduled":      {other, keys{"max-length": int64(5)}, scheduled, "max-length 15"},
		"a length with room":          {other, keys{"max-length": int64(20)}, unacked, ""},
		"a length that rejects":       {other, keys{"max-length": int64(5), "overflow": "reject-publish"}, unacked, ""},
		"bytes for unacknowledged":    {other, keys{"max-length-bytes": int64(199)}, unacked, "max-length-bytes 20"},
		"bytes for scheduled":         {other, keys{"max-length-bytes": int64(199)}, scheduled, "max-length-bytes 20"},
		"a lower delivery limit":      {other, keys{"delivery-limit": int64(2)}, ready, "delivery-limit 20"},
		"the default delivery limit":  {keys{"delivery-limit": int64(-1)}, nil, unacked, "delivery-limit 20"},
		"a higher delivery limit":     {other, keys{"delivery-limit": int64(21)}, ready, ""},
		"more requeues count":         {other, keys{"delivery-count-semantics": "4.2"}, ready, "delivery-count-semantics 20"},
		"an expiry with a consumer":   {other, keys{"expires": int64(5)}, unacked, "expires 20"},
		"an alternate exchange":       {keys{"alternate-exchange": "x"}, other, ready, "alternate-exchange 0"},
	} {
		top := topology.New()
		for _, command := range []topology.Command{
			topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "wait", Durable: true, Group: 1, Arguments: keys{"x-queue-type": "quorum"}}},
			topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "wait", Type: topology.Direct}},
			topology.SetPolicy{VHost: "/", Policy: policy.Policy{Name: "old", Pattern: "wait", Definition: c.before}},
		} {
			if _, err := top.Apply(command); err != nil {
				t.Fatal(err)
			}
		}
		change := Change{VHost: "/", Name: "old"}
		if c.after != nil {
			change.Name, change.Policy = "new", &policy.Policy{Name: "new", Priority: 1, Definition: c.after}
		}
		p, err := Preview(t.Context(), api.Catalog{Definitions: readOnly{top: top}}, change, func(queues []*topology.Queue) map[queue.ID]Backlog {
			if c.backlog == nil {
				return nil
			}
			return map[queue.ID]Backlog{queues[0].ID: *c.backlog}
		})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, r := range p.Removals {
			if got = append(got, fmt.Sprint(r.Setting, " ", r.size())); !r.Later {
				t.Errorf("%s: %+v is immediate", name, r)
			}
		}
		if strings.Join(got, "; ") != c.want || (c.want == "") != (p.Removal.Summary == "No messages would be removed.") || p.Removal.Unchecked == "" {
			t.Errorf("%s: the removals are %q, want %q; the totals are %+v", name, got, c.want, p.Removal)
		}
	}
}
