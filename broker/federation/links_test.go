package federation

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
)

func fromJSON(t *testing.T, text string) (v any) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	return v
}

// definitions is a topology with helpers for the default vhost.
type definitions struct {
	*topology.Topology
	t *testing.T
}

func newDefinitions(t *testing.T) definitions { return definitions{topology.New(), t} }

func (d definitions) must(c topology.Command) []topology.Change {
	d.t.Helper()
	result, err := d.Apply(c)
	if err != nil {
		d.t.Fatal(err)
	}
	return result.Changes
}

func (d definitions) set(component, name, value string) {
	d.t.Helper()
	d.must(topology.SetParameter{Parameter: topology.Parameter{VHost: "/", Component: component, Name: name, Value: fromJSON(d.t, value)}})
}

func (d definitions) policy(pattern, definition string) {
	d.t.Helper()
	d.must(topology.SetPolicy{VHost: "/", Policy: policy.Policy{
		Name: "p", Pattern: pattern, ApplyTo: policy.All, Definition: fromJSON(d.t, definition).(map[string]any)}})
}

func (d definitions) links() string {
	var names []string
	for _, l := range Links(d.Topology) {
		name := strings.ReplaceAll(l.key().Name, `"`, "")
		if l.Err != nil {
			name += " (failed)"
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return strings.Join(names, "; ")
}

func TestUpstreamKeysAndDefaultsMatchRabbitMQ(t *testing.T) {
	parse := func(value string) Upstream {
		u, err := ParseUpstream("u", fromJSON(t, value))
		if err != nil || len(u.URIs) == 0 {
			t.Fatalf("%s: %v, %v", value, u.URIs, err)
		}
		u.URIs = nil
		return u
	}
	want := Upstream{Name: "u", Prefetch: 1000, ReconnectDelay: 5 * time.Second, MaxHops: 1, ExpiresMs: notSet, MessageTTLMs: notSet,
		QueueType: "classic", ConsumerTag: "federation-link-u"}
	if got := parse(`{"uri":"amqp://","expires":null}`); !reflect.DeepEqual(got, want) {
		t.Errorf("defaults are %+v, want %+v", got, want)
	}
	want = Upstream{Name: "u", Prefetch: 7, ReconnectDelay: time.Second, AckMode: forward.NoAck, TrustUserID: true, MaxMessageRate: 0.5, MaxByteRate: 9,
		Exchange: "x", MaxHops: 3, ExpiresMs: 60000, QueueType: "quorum", KeepsResources: true, SingleConnection: true, Queue: "q", ConsumerTag: "c"}
	if got := parse(`{"uri":["amqp://a","amqp://b"],"prefetch-count":7,"reconnect-delay":0,"ack-mode":"no-ack","trust-user-id":true,
		"max-message-rate":0.5,"max-byte-rate":9,"exchange":"x","max-hops":3,"expires":60000,"message-ttl":0,"queue-type":"quorum",
		"resource-cleanup-mode":"never","bind-nowait":true,"channel-use-mode":"single","queue":"q","consumer-tag":"c"}`); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestInvalidDefinitionsAreRefusedWithoutQuotingSecrets(t *testing.T) {
	check := func(value, want string, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want %q", value, err, want)
		}
	}
	for value, want := range map[string]string{
		`"amqp://u:secret@h"`: "should be an object", `{}`: `Key "uri" not found`, `{"uri":[]}`: `Key "uri" not found`,
		`{"uri":[["amqp://u:secret@h"]]}`: "uri should be", `{"uri":"amqp://u:secret/@h"}`: "invalid AMQP URI",
		`{"uri":"amqp://","url":"amqp://u:secret@h"}`: "url is not a key", `{"uri":"amqp://","max-hops":-1}`: "max-hops should be",
		`{"uri":"amqp://","prefetch-count":-1}`: "prefetch-count should be", `{"uri":"amqp://","expires":1.5}`: "expires should be",
		`{"uri":"amqp://","reconnect-delay":"secret"}`: "reconnect-delay should be", `{"uri":"amqp://","ack-mode":"secret"}`: "ack-mode should be",
		`{"uri":"amqp://","trust-user-id":1}`: "trust-user-id should be", `{"uri":"amqp://","max-byte-rate":-1}`: "max-byte-rate should be",
		`{"uri":"amqp://","queue":"` + strings.Repeat("q", 256) + `"}`: "at most 255 bytes",
	} {
		_, err := ParseUpstream("u", fromJSON(t, value))
		check(value, want, err)
	}
	for value, want := range map[string]string{
		`{}`: "should be a list", `["u"]`: "each element", `[{"upstream":"u","uri":"amqp://u:secret@h"}]`: "uri is not a key",
	} {
		check(value, want, CheckSet("s", fromJSON(t, value)))
	}
	for value, want := range map[string]string{
		`{"federation-upstream":1}`: "1 is not a valid federation upstream name", `{"federation-upstream-pattern":"("}`: "could not compile",
		`{"federation-upstream":"u","federation-upstream-set":"all"}`: "cannot specify",
	} {
		check(value, want, CheckPolicy(fromJSON(t, value).(map[string]any)))
	}
}

func TestPoliciesChooseUpstreams(t *testing.T) {
	d := newDefinitions(t)
	d.set(UpstreamComponent, "a", `{"uri":"amqp://a"}`)
	d.set(UpstreamComponent, "b", `{"uri":"amqp://b","exchange":"far"}`)
	d.set(SetComponent, "s", `[{"upstream":"a"},{"upstream":"a"},{"upstream":"a","exchange":"other"},{"upstream":"missing"}]`)
	d.set(SetComponent, "spaced", `[{"upstream":" b "}]`)
	d.set(SetComponent, "s ", `[]`)
	d.set(SetComponent, "malformed", `{}`)
	d.must(topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "x", Type: topology.Topic}})
	const a, b = "exchange x from a", "exchange x from b exchange far"
	for definition, want := range map[string]string{
		`{"federation-upstream":"a"}`: a, `{"federation-upstream":"missing"}`: "", `{"max-length":1}`: "",
		`{"federation-upstream-set":"all"}`: a + "; " + b, `{"federation-upstream-set":"missing"}`: "",
		`{"federation-upstream-set":"s"}`: a + "; " + a + " exchange other", `{"federation-upstream-pattern":"^[b-z]"}`: b,
		`{"federation-upstream":" a "}`: a, `{"federation-upstream-set":"all "}`: a + "; " + b,
		`{"federation-upstream-set":" spaced"}`: b, `{"federation-upstream-set":"s "}`: "",
		`{"federation-upstream-set":"malformed"}`: a + " (failed); " + b + " (failed)", `{"federation-upstream":7}`: a + " (failed); " + b + " (failed)",
	} {
		d.policy("^x$", definition)
		if d.links() != want {
			t.Errorf("%s chooses %q, want %q", definition, d.links(), want)
		}
	}
	d.policy("^x$", `{"federation-upstream":"a"}`)
	d.set(UpstreamComponent, "a", `{"uri":"http://a"}`)
	if d.links() != a+" (failed)" {
		t.Errorf("a malformed upstream has the links %q", d.links())
	}
}

func TestAnInheritedUpstreamFederates(t *testing.T) {
	d := newDefinitions(t)
	d.set(UpstreamComponent, "a", `{"uri":"amqp://a"}`)
	d.set(UpstreamComponent, "b", `{"uri":"amqp://b"}`)
	d.must(topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "x", Type: topology.Topic}})
	d.must(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "x", Durable: true, Group: 1}})
	top := func(key string, v any) {
		d.must(topology.SetPolicy{VHost: "/", Policy: policy.Policy{Name: "top", Pattern: "^x$", Priority: 1, Definition: map[string]any{"inherit": true, key: v}}})
	}
	expect := func(upstream string) {
		t.Helper()
		if want := fmt.Sprintf("exchange x from %s; queue x from %[1]s", upstream); d.links() != want {
			t.Errorf("the links are %q, want %q", d.links(), want)
		}
	}
	top("max-unacked", int64(1))
	d.policy("^x$", `{"federation-upstream":"a"}`)
	expect("a")
	d.policy("^x$", `{"federation-upstream":"b"}`)
	expect("b")
	top("federation-upstream-pattern", "^a")
	expect("a")
	top("max-unacked", int64(1))
	if d.must(topology.ClearPolicy{VHost: "/", Name: "p"}); d.links() != "" {
		t.Errorf("without the inherited policy, the links are %q", d.links())
	}
}

func TestInternalObjectsAreNotFederated(t *testing.T) {
	d := newDefinitions(t)
	d.set(UpstreamComponent, "u", `{"uri":"amqp://u:secret@h"}`)
	d.policy(`^(?!amq\.(?!rabbitmq))`, `{"federation-upstream-set":"all"}`)
	for _, q := range []topology.Queue{
		{Name: "plain", Durable: true, Group: 1}, {Name: "exclusive", Exclusive: true, Owner: "c", Home: "n"},
		{Name: "stream", Durable: true, Group: 1, Arguments: topology.Arguments{"x-queue-type": "stream"}},
		{Name: "of a link", Durable: true, Group: 1, Arguments: topology.Arguments{internalPurpose: "federation"}},
	} {
		q.VHost = "/"
		d.must(topology.DeclareQueue{Queue: q})
	}
	if got := d.links(); got != "queue plain from u" {
		t.Errorf("the links are %q", got)
	}
	if text := fmt.Sprintf("%+v %+v", new(Provider).Specs(d.Topology), *Links(d.Topology)[0]); strings.Contains(text, "secret") {
		t.Errorf("a link shows its password: %s", text)
	}
}

func TestUnfederatedQueuesAddNoAllocationsWhenLinksAreListed(t *testing.T) {
	d := newDefinitions(t)
	d.set(UpstreamComponent, "u", `{"uri":"amqp://"}`)
	d.policy("", `{"max-length":1}`)
	list := func() { Links(d.Topology) }
	before := testing.AllocsPerRun(1, list)
	for i := range 100 {
		d.must(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: fmt.Sprint(i), Durable: true, Group: 1}})
	}
	if after := testing.AllocsPerRun(1, list); after > before {
		t.Errorf("listing allocates %v times with 100 queues, and %v times with none", after, before)
	}
}

func FuzzParseUpstream(f *testing.F) {
	f.Add(`{"uri":["amqp://u:p@h/v?heartbeat=1"],"max-hops":2,"reconnect-delay":0.5,"ack-mode":"no-ack"}`)
	f.Add(`[{"upstream":"u","expires":1e30}]`)
	f.Fuzz(func(t *testing.T, text string) {
		var value any
		if json.Unmarshal([]byte(text), &value) != nil {
			return
		}
		u, err := ParseUpstream("u", value)
		if err == nil && (len(u.URIs) == 0 || u.MaxHops < 1 || u.ReconnectDelay < minReconnectDelay || CheckSet("s", value) == nil) {
			t.Errorf("%s is accepted as %+v", text, u)
		}
	})
}

// Version 0.5.0 derived this key. Unicode 17 added U+20C1.
func TestALinkKeepsItsKeyInEveryUnicodeVersion(t *testing.T) {
	l := Link{Type: ExchangeLink, Name: "é\u20c1", Upstream: Upstream{Name: "u\u20c1", Exchange: "x\u20c1"}}
	if got := l.key().Name; got != `exchange "é\u20c1" from "u\u20c1" exchange "x\u20c1"` {
		t.Errorf("the key is %s", got)
	}
}
