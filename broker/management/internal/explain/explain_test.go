package explain

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/jmstopic"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

type table = map[string]any

func exchangeOf(name, kind string, args table) topology.Command {
	return topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: name, Type: kind, Durable: true, Arguments: args}}
}

func queueOf(name string, args table) topology.Command {
	return topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true, Arguments: args}}
}

func bind(source, queue, key string, args table) topology.Command {
	return topology.Bind{Binding: topology.Binding{VHost: "/", Source: source, Destination: queue, RoutingKey: key, Arguments: args}}
}

func link(source, destination, key string) topology.Command {
	return topology.Bind{Binding: topology.Binding{VHost: "/", Source: source, Destination: destination, ToExchange: true, RoutingKey: key}}
}

func alternatePolicy(exchange, alternate string) topology.Command {
	definition := table{"alternate-exchange": alternate}
	return topology.SetPolicy{VHost: "/", Policy: policy.Policy{Name: "p", Pattern: "^" + exchange + "$", ApplyTo: "exchanges", Definition: definition}}
}

// define returns a topology with the queue "q" and the results of the commands.
func define(t *testing.T, commands ...topology.Command) *topology.Topology {
	t.Helper()
	top := topology.New()
	top.SetLevel(level.Fourth)
	for _, c := range append([]topology.Command{queueOf("q", nil)}, commands...) {
		if _, err := top.Apply(c); err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
	}
	return top
}

func encode(t *testing.T, id string, headers table) []byte {
	t.Helper()
	p := wire.Properties{Present: wire.HasHeaders | wire.HasMessageID, Headers: headers, MessageID: id}
	raw, err := p.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

func viewOf(top *topology.Topology) func(func(*topology.Topology)) {
	return func(look func(*topology.Topology)) { look(top) }
}

func explain(t *testing.T, top *topology.Topology, exchange, key string, headers table) *Report {
	t.Helper()
	r, err := Explain(viewOf(top), Message{"/", exchange, key, encode(t, "", headers)})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestReportGivesTheReason(t *testing.T) {
	type commands = []topology.Command
	direct := func(key string) commands { return commands{exchangeOf("x", "direct", nil), bind("x", "q", key, nil)} }
	topic := func(key string) commands { return commands{exchangeOf("x", "topic", nil), bind("x", "q", key, nil)} }
	headers := func(args table) commands { return commands{exchangeOf("x", "headers", nil), bind("x", "q", "", args)} }
	dead := func(args table, more ...topology.Command) commands { return append(more, queueOf("jobs", args)) }
	delayed := exchangeOf("x", topology.Delayed, table{"x-delayed-type": "direct"})
	subscription, temporary := jmstopic.QueuePrefix+"1", jmstopic.TemporaryPrefix+"1"
	for _, c := range []struct {
		name          string
		setup         commands
		exchange, key string
		headers       table
		outcome, want string
	}{
		{"missing exchange", nil, "AMQ.topic", "", nil, Refused, "similar name exists: 'amq.topic'"},
		{"internal exchange", commands{topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "x", Type: "fanout", Internal: true}}},
			"x", "", nil, Refused, "is internal"},
		{"no bindings", nil, "amq.direct", "", nil, Unroutable, "exchange 'amq.direct' has no bindings"},
		{"misspelled queue", nil, "", "Q", nil, Unroutable, "similar name exists: 'q'"},
		{"direct reply-to", nil, "", topology.ReplyTo + ".abc", nil, Possible, "direct reply"},
		{"wrong case", direct("Orders"), "x", "orders", nil, Unroutable, "only in case"},
		{"trailing space", direct("orders "), "x", "orders", nil, Unroutable, "surrounding spaces"},
		{"swapped letters", direct("odrers"), "x", "orders", nil, Unroutable, "order of two characters"},
		{"wildcard on a direct exchange", direct("a.*"), "x", "a.b", nil, Unroutable, "wildcards need a topic exchange"},
		{"pattern in the wrong case", topic("A.#"), "x", "a.b", nil, Unroutable, "only in case"},
		{"star is one word", topic("a.*"), "x", "a.b.c", nil, Unroutable, "has 2 words, but the routing key has 3"},
		{"star within a word", topic("ord*"), "x", "orders", nil, Unroutable, "whole words"},
		{"BCC", direct("b"), "x", "a", table{"BCC": []any{"b"}}, Routed, "1 queue"},
		{"header type", headers(table{"n": int32(1)}), "x", "", table{"n": "1"}, Unroutable, "has the string '1', but the binding needs the integer 1"},
		{"header name", headers(table{"Region": "eu"}), "x", "", table{"region": "eu"}, Unroutable, "spells it 'region'"},
		{"any of nothing", headers(table{"x-match": "any", "x-a": "1"}), "x", "", table{"x-a": "1"}, Unroutable, "any-with-x"},
		{"missing alternate", commands{exchangeOf("x", "direct", table{"alternate-exchange": "ae"})}, "x", "", nil, Unroutable, "'ae' does not exist"},
		{"alternate by policy", append(direct("a"), alternatePolicy("x", "amq.fanout"), bind("amq.fanout", "q", "", nil)), "x", "b", nil, Routed,
			`"source":"policy","missing":false,"used":true,"step":1`},
		{"cycle", commands{link("amq.fanout", "amq.direct", ""), link("amq.direct", "amq.fanout", "")}, "amq.fanout", "", nil, Unroutable, "cycle"},
		{"random", commands{exchangeOf("x", topology.Random, nil), queueOf("r", nil), bind("x", "q", "", nil), bind("x", "r", "", nil)},
			"x", "", nil, Routed, "random choice among 2 queues"},
		{"random with a dead end", commands{exchangeOf("x", topology.Random, nil), bind("x", "q", "", nil), link("x", "amq.direct", "")},
			"x", "", nil, Possible, `"name":"q","candidate":true`},
		{"local random", commands{exchangeOf("x", topology.LocalRandom, nil), bind("x", "q", "", nil)}, "x", "", nil, Possible, "publisher's node"},
		{"delayed", commands{delayed}, "x", "", table{"x-delay": int64(5)}, Unroutable, "dropped when its delay ends"},
		{"invalid delay", commands{delayed}, "x", "", table{"x-delay": "soon"}, Refused, "x-delay"},
		{"temporary topic", commands{bind("amq.topic", "q", "#", nil)}, "amq.topic", temporary, nil, Unroutable, "only JMS subscriptions"},
		{"selector", commands{queueOf(subscription, jmstopic.Terms{Filters: `{"selector":"a = 1"}`}.Arguments()), bind("amq.topic", subscription, "k", nil)},
			"amq.topic", "k", table{"a": int64(2)}, Unroutable, "no JMS subscription selects it"},
		{"missing dead-letter exchange", dead(table{"x-dead-letter-exchange": "dlx"}), "", "jobs", nil, Routed, "'dlx' does not exist. The dead letter is dropped"},
		{"dead letter without a binding", dead(table{"x-dead-letter-exchange": "x"}, direct("failed")...), "", "jobs", nil, Routed, "no binding of exchange 'x'"},
		{"dead-letter routing key", dead(table{"x-dead-letter-exchange": "x", "x-dead-letter-routing-key": "failed"}, direct("failed")...), "", "jobs", nil,
			Routed, `"queue":"jobs","exchange":"x","routing_key":"failed","outcome":"routed"`},
		{"dead letter routed by x-death", dead(table{"x-dead-letter-exchange": "x"}, headers(table{"x-match": "all-with-x", "x-first-death-queue": "jobs"})...),
			"", "jobs", nil, Routed, `"queue":"jobs","exchange":"x","routing_key":"jobs","outcome":"routed"`},
		{"dead-letter cycle", dead(table{"x-dead-letter-exchange": ""}), "", "jobs", nil, Routed, "returns to 'jobs'"},
	} {
		r := explain(t, define(t, c.setup...), c.exchange, c.key, c.headers)
		text, err := json.Marshal(r)
		if err != nil || r.Outcome != c.outcome || !strings.Contains(strings.ReplaceAll(string(text), `\"`, "'"), c.want) {
			t.Errorf("%s: got %s (%v), want outcome %s and %s", c.name, text, err, c.outcome, c.want)
		}
	}
}

func TestListsAreBoundedAndNearMissesComeFirst(t *testing.T) {
	var setup []topology.Command
	for i := range 150 {
		name := fmt.Sprint("q", i)
		setup = append(setup, queueOf(name, nil), bind("amq.direct", name, "all", nil))
	}
	top := define(t, append(setup, bind("amq.direct", "q", "Orders", nil))...)
	s := explain(t, top, "amq.direct", "orders", nil).Steps[0]
	if len(s.Unmatched) != maxUnmatched || s.UnmatchedCount != 151 || !s.Unmatched[0].NearMiss || s.Unmatched[0].RoutingKey != "Orders" {
		t.Errorf("unmatched bindings: %+v", s)
	}
	r := explain(t, top, "amq.direct", "all", nil)
	if len(r.Queues) != maxQueues || r.QueueCount != 150 || len(r.Steps[0].Matched) != maxMatched || r.Steps[0].MatchedCount != 150 {
		t.Errorf("listed %d of %d queues and %d of %d bindings", len(r.Queues), r.QueueCount, len(r.Steps[0].Matched), r.Steps[0].MatchedCount)
	}
}

func TestALimitMakesTheOutcomeUnknown(t *testing.T) {
	setup := []topology.Command{exchangeOf("x0", "fanout", nil)}
	for i := range maxSteps {
		setup = append(setup, exchangeOf(fmt.Sprint("x", i+1), "fanout", nil), link(fmt.Sprint("x", i), fmt.Sprint("x", i+1), ""))
	}
	top := define(t, append(setup, bind(fmt.Sprint("x", maxSteps), "q", "", nil))...)
	if r := explain(t, top, "x0", "", nil); r.Outcome != Unknown || !r.Incomplete {
		t.Errorf("too many exchanges: %s", r.Summary)
	}
	if r := explain(t, top, "x1", "", nil); r.Outcome != Routed || r.Incomplete {
		t.Errorf("as many exchanges as allowed: %s", r.Summary)
	}
	in, err := published(Message{"/", "x499", "", encode(t, "", nil)})
	if err != nil {
		t.Fatal(err)
	}
	defs := newDefinitions(viewOf(top), "/")
	defs.work = maxBindings - 1
	if r := follow(defs, in).route(); r.Outcome != Unknown || !r.Incomplete {
		t.Errorf("too many bindings: %s", r.Summary)
	}
}

func TestInvalidMessagesAreRefused(t *testing.T) {
	many := make([]any, MaxCopyKeys+1)
	for i := range many {
		many[i] = "k"
	}
	for want, m := range map[string]Message{
		"255 bytes":        {RoutingKey: strings.Repeat("k", 256), Properties: encode(t, "", nil)},
		"must be an array": {Properties: encode(t, "", table{"CC": "k"})},
		"at most 100":      {Properties: encode(t, "", table{"BCC": many})},
		"larger than":      {Properties: make([]byte, MaxPropertyBytes+1)},
	} {
		if _, err := Explain(viewOf(define(t)), m); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want one with %q", err, want)
		}
	}
}
