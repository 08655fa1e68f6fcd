package migrate

import (
	"reflect"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/level"
)

func (s side) session10() *amqp10.Session {
	conn, err := amqp10.Dial(s.t.Context(), "amqp://guest:guest@"+s.AMQP, &amqp10.ConnOptions{HostName: "vhost:" + s.vhost})
	check(s.t, err)
	s.t.Cleanup(func() { conn.Close() })
	session, err := conn.NewSession(s.t.Context(), nil)
	check(s.t, err)
	return session
}

func TestMigrationPreservesAMQP091AndAMQP10Messages(t *testing.T) {
	t.Parallel()
	source, target := startPair(t)
	s := newScene(t, source, target)
	s.source.put(`{"durable":true}`, "queues", s.source.vhost, "mixed queue")
	s.source.put(`{"durable":true,"auto_delete":true}`, "queues", s.source.vhost, "temporary")
	check(t, s.source.channel().QueueBind("mixed queue", "key", "amq.direct", false, nil))
	table := amqp.Table{"nested": amqp.Table{"a": []any{"b"}}}
	s.source.publish("", "mixed queue", amqp.Publishing{Headers: table})
	sender, err := s.source.session10().NewSender(t.Context(), "/exchanges/amq.direct/key", nil)
	check(t, err)
	sent := []*amqp10.Message{
		{Value: "text", Properties: &amqp10.MessageProperties{Subject: new("s"), CorrelationID: uint64(7)}},
		{Data: [][]byte{{1}}, Properties: &amqp10.MessageProperties{MessageID: []byte("binary")}},
	}
	for _, m := range sent {
		check(t, sender.Send(t.Context(), m, nil))
	}
	wantFinding(t, &s.prepare().Plan, Differs, "temporary", "AMQP 1.0 messages in it lose fields")
	wantQueue(t, s.migrate(true), "mixed queue", Complete, 3, 0, "")

	if d, _, err := s.target.channel().Get("mixed queue", true); err != nil || !reflect.DeepEqual(d.Headers, table) {
		t.Errorf("got the headers %v and %v, want %v", d.Headers, err, table)
	}
	receiver, err := s.target.session10().NewReceiver(t.Context(), "/queues/mixed%20queue", &amqp10.ReceiverOptions{Credit: 2})
	check(t, err)
	for _, want := range sent {
		got, err := receiver.Receive(t.Context(), nil)
		check(t, err)
		if !reflect.DeepEqual([]any{got.Properties, got.Value, got.Data}, []any{want.Properties, want.Value, want.Data}) ||
			got.Annotations["x-routing-key"] != "key" || got.Annotations[exchangeHeader] != "amq.direct" || got.Annotations[format10.EnvelopeHeader] != nil {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	s.target.publish("", "temporary", amqp.Publishing{Headers: amqp.Table{format10.EnvelopeHeader: true}, Body: []byte("only a migration sends envelopes")})
}

func TestCompatibilityDifferencesAreReportedEvenWithNoClientsConnected(t *testing.T) {
	f, err := parseFile([]byte(`{"vhosts":[{"name":"/"}],
		"exchanges":[{"vhost":"/","name":"ring","type":"x-consistent-hash","arguments":{"flag":"undefined","hash-header":"undefined"}}],
		"queues":[{"vhost":"/","name":"mqtt-subscription-aqos0","durable":true},{"vhost":"/","name":"federation: x -> b","durable":true}],
		"parameters":[{"vhost":"/","component":"federation-upstream","name":"up","value":{"uri":"amqp://"}},
			{"vhost":"/","component":"shovel","name":"tap","value":{"src-exchange":"ring"}}]}`))
	check(t, err)
	m := &Migration{source: &broker{overview: overview{Version: "4.2.5"}}, Plan: Plan{findingAt: map[[2]string]int{}}}
	check(t, m.recoverTypes(t.Context(), f))
	after, _, err := simulate(t.Context(), level.Known, f)
	check(t, err)
	m.describeDefinitions(f, after)
	m.describeRouting(f)
	for _, want := range [][2]string{
		{"ring", "other queues"}, {`argument "flag"`, "ambiguous type"}, {"aqos0", "QoS 0 messages"}, {"aqos0", "contain a dot"},
		{"federation: x", "point the downstream"}, {`"up"`, "first run resume_federation_upstream"}, {"tap", "first run resume_shovel"},
	} {
		wantFinding(t, &m.Plan, Differs, want[0], want[1])
	}
	if got := map[string]any(after.Exchange("/", "ring").Arguments); !reflect.DeepEqual(got, map[string]any{"flag": nil, "hash-header": "undefined"}) {
		t.Errorf("got the arguments %#v", got)
	}
}
