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

// The queues pay and post each hold 100 messages of 10 bytes, and the policy dead-letters 90 of them to pay.dlq, which holds 5.
func TestAPreviewFollowsDeadLettersIntoTheirQueue(t *testing.T) {
	type arguments = topology.Arguments
	for name, c := range map[string]struct {
		pattern, exchange string
		dlq               arguments
		want              string // setting, at most, dead-lettered, later
	}{
		"no limit":                   {"^pay$", "", nil, ""},
		"the pattern matches it":     {"^pay", "", nil, "max-length 85 false false"},
		"through a topic exchange":   {"^pay", "amq.topic", nil, "max-length 85 false false"},
		"through two exchanges":      {"^pay", "amq.fanout", nil, "max-length 85 false false"},
		"enough room":                {"^pay$", "", arguments{"x-max-length": int64(95)}, ""},
		"room for one sender of two": {"^(pay|post)$", "", arguments{"x-max-length": int64(95)}, "max-length 90 false false"},
		"a byte limit":               {"^pay$", "", arguments{"x-max-length-bytes": int64(900)}, "max-length-bytes 95 false false"},
		"it rejects":                 {"^pay$", "", arguments{"x-max-length": int64(5), "x-overflow": "reject-publish"}, "max-length 90 false false"},
		"it expires them":            {"^pay$", "", arguments{"x-message-ttl": int64(5)}, "message-ttl 90 false true"},
		"it passes them on":          {"^pay$", "", arguments{"x-max-length": int64(5), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "post"}, "max-length 90 true false"},
		"it sends them back":         {"^pay$", "", arguments{"x-max-length": int64(5), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "pay"}, "max-length 90 false false"},
	} {
		top := topology.New()
		for _, command := range []topology.Command{
			topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "pay", Durable: true, Group: 1}},
			topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "post", Durable: true, Group: 1}},
			topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "pay.dlq", Durable: true, Group: 1, Arguments: c.dlq}},
			topology.Bind{Binding: topology.Binding{VHost: "/", Source: "amq.topic", Destination: "pay.dlq", RoutingKey: "#"}},
			topology.Bind{Binding: topology.Binding{VHost: "/", Source: "amq.fanout", Destination: "amq.topic", ToExchange: true}},
		} {
			if _, err := top.Apply(command); err != nil {
				t.Fatal(err)
			}
		}
		definition := map[string]any{"max-length": int64(10), "dead-letter-exchange": c.exchange, "dead-letter-routing-key": "pay.dlq"}
		change := Change{VHost: "/", Name: "p", Policy: &policy.Policy{Name: "p", Pattern: c.pattern, Definition: definition}}
		p, err := Preview(t.Context(), api.Catalog{Definitions: readOnly{top: top}}, change, func([]*topology.Queue) map[queue.ID]Backlog {
			full := Backlog{Ready: 100, Bytes: 1000}
			return map[queue.ID]Backlog{top.Queue("/", "pay").ID: full, top.Queue("/", "post").ID: full, top.Queue("/", "pay.dlq").ID: {Ready: 5, Bytes: 50}}
		})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, r := range p.Removals {
			if r.Queue == "pay.dlq" {
				got = append(got, fmt.Sprint(r.Setting, " ", r.size(), r.DeadLettered, r.Later))
			}
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s: pay.dlq removes %q, want %q", name, got, c.want)
		}
		if immediate := strings.HasSuffix(c.want, "false"); immediate != (p.Removal.Messages == nil) || immediate == strings.Contains(p.Removal.Summary, " 0 discarded") {
			t.Errorf("%s: the totals are %+v", name, p.Removal)
		}
	}
}
