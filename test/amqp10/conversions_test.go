package amqp10

import (
	"strings"
	"time"

	"github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"
)

func conversionScenarios() []scenario {
	return []scenario{
		{"from 1.0 to 1.0", func(s *script) {
			s.declare("$q", "classic")
			messages := messages10()
			s.publish("/queues/$q", messages...)
			s.take(s.receiver("/queues/$q"), len(messages))
		}},
		{"from 1.0 to 0-9-1", func(s *script) {
			s.declare("$q", "classic")
			messages := messages10()
			s.publish("/queues/$q", messages...)
			deliveries := s.consume091(s.AMQP(), "$q")
			for range messages {
				s.Notef("< %s", describeDelivery(s.next091(deliveries)))
			}
		}},
		{"from 0-9-1 to 1.0", func(s *script) {
			s.declare("$q", "classic")
			ch, messages := s.AMQP(), messages091()
			for _, m := range messages {
				s.Check(ch.Publish("", s.Expand("$q"), false, false, m))
			}
			s.take(s.receiver("/queues/$q"), len(messages))
		}},
		{"encoded body through 0-9-1 and back", func(s *script) {
			s.declare("$q", "classic")
			s.declare("$back", "classic")
			s.publish("/queues/$q", &amqp.Message{Value: map[string]any{"k": int64(1)}}, &amqp.Message{Sequence: [][]any{{"a"}, {true}}})
			ch := s.AMQP()
			deliveries := s.consume091(ch, "$q")
			for range 2 {
				d := s.next091(deliveries)
				s.Check(ch.Publish("", s.Expand("$back"), false, false, amqp091.Publishing{Type: d.Type, Body: d.Body}))
			}
			s.take(s.receiver("/queues/$back"), 2)
		}},
		{"dead letter from 1.0 to 0-9-1", func(s *script) {
			s.declareWithDeadLetters()
			s.publish("/queues/$q", durable("m"))
			r := s.receiver("/queues/$q")
			s.Check(r.RejectMessage(s.ctx, s.next(r), nil))
			s.Notef("x-death: %s", describe(s.next091(s.consume091(s.AMQP(), "$dead")).Headers["x-death"]))
		}},
		{"dead letter from 0-9-1 to 1.0", func(s *script) {
			s.declareWithDeadLetters()
			s.Check(s.AMQP().Publish("", s.Expand("$q"), false, false, amqp091.Publishing{DeliveryMode: amqp091.Persistent, Expiration: "1", Body: []byte("m")}))
			s.take(s.receiver("/queues/$dead"), 1)
		}},
	}
}

// messages10 covers each AMQP 1.0 field that has a conversion rule.
func messages10() []*amqp.Message {
	uuid := amqp.UUID{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}
	long := strings.Repeat("x", 256)
	ids := func(id any) *amqp.Message {
		return withProperties("ids", amqp.MessageProperties{MessageID: id, CorrelationID: id})
	}
	return []*amqp.Message{
		amqp.NewMessage([]byte("no header")),
		{Header: &amqp.MessageHeader{Durable: true, Priority: 7, TTL: time.Hour}, Data: [][]byte{[]byte("header")}},
		{Header: &amqp.MessageHeader{Priority: 4}, Data: [][]byte{[]byte("not durable")}},
		ids("text"), ids(uuid), ids(uint64(1 << 63)), ids([]byte{0, 255}), ids(long),
		withProperties("reply to a queue", amqp.MessageProperties{ReplyTo: new("/queues/a%20b")}),
		withProperties("reply to an exchange", amqp.MessageProperties{ReplyTo: new("/exchanges/x/k")}),
		withProperties("properties", amqp.MessageProperties{
			UserID: []byte("guest"), To: new("/queues/elsewhere"), Subject: new("subject"), ContentType: new("text/plain"), ContentEncoding: new("identity"),
			AbsoluteExpiryTime: &past, CreationTime: &past, GroupID: new("group"), GroupSequence: new(uint32(3)), ReplyToGroupID: new("replies"),
		}),
		withApplicationProperties("numbers", map[string]any{
			"byte": int8(-1), "ubyte": uint8(200), "short": int16(-2), "ushort": uint16(2), "int": int32(-3), "uint": uint32(3),
			"long": int64(-4), "ulong": uint64(4), "float": float32(1.5), "double": 2.5,
		}),
		withApplicationProperties("other values", map[string]any{
			"string": "ü", "symbol": amqp.Symbol("s"), "binary": []byte{0, 255}, "bool": true, "null": nil, "time": past, long: "long key",
		}),
		withAnnotations("annotations", amqp.Annotations{
			"x-text": "a", "x-list": []any{int32(1), "b"}, "x-map": map[amqp.Symbol]any{"k": "v"}, "x-basic-type": "kind", "x-opt-jms-msg-type": int8(5),
		}),
		{DeliveryAnnotations: amqp.Annotations{"x-hop": "dropped"}, Data: [][]byte{[]byte("two "), []byte("sections")}, Footer: amqp.Annotations{"x-checksum": "kept"}},
		{Value: "value"},
		{Sequence: [][]any{{int32(1)}, {"two"}}},
	}
}

// messages091 covers each AMQP 0-9-1 field that has a conversion rule.
func messages091() []amqp091.Publishing {
	const urn = "urn:uuid:01020304-0506-0708-090a-0b0c0d0e0f10"
	return []amqp091.Publishing{
		{},
		{Body: []byte("header"), DeliveryMode: amqp091.Persistent, Priority: 7, Expiration: "3600000"},
		{Body: []byte("transient"), DeliveryMode: amqp091.Transient},
		{Body: []byte("ids"), MessageId: "text", CorrelationId: "42"},
		{Body: []byte("uuids"), MessageId: urn, CorrelationId: urn},
		{Body: []byte("properties"), ReplyTo: "a b/c", Timestamp: past, AppId: "app", UserId: "guest", ContentType: "text/plain", ContentEncoding: "identity", Type: "kind"},
		{Body: []byte("numbers"), Headers: amqp091.Table{"byte": int8(-1), "ubyte": uint8(200), "short": int16(-2), "int": int32(-3), "long": int64(-4), "float": float32(1.5), "double": 2.5}},
		{Body: []byte("other values"), Headers: amqp091.Table{"string": "ü", "not UTF-8": "\xff", "NUL": "a\x00", "bytes": []byte{1}, "bool": true, "void": nil, "time": past}},
		{Body: []byte("nested"), Headers: amqp091.Table{"table": amqp091.Table{"k": "v"}, "array": []any{"a"}, "x-table": amqp091.Table{"k": "v"}, "x-array": []any{"a", int32(1)}, "x-text": "a"}},
		{Body: []byte("CC"), Headers: amqp091.Table{"CC": []any{"unbound"}}},
	}
}

func (s *script) consume091(ch *amqp091.Channel, queue string) <-chan amqp091.Delivery {
	deliveries, err := ch.Consume(s.Expand(queue), "", true, false, false, false, nil)
	s.Check(err)
	return deliveries
}

func (s *script) next091(deliveries <-chan amqp091.Delivery) (d amqp091.Delivery) {
	select {
	case d = <-deliveries:
	case <-s.ctx.Done():
	}
	if d.Acknowledger == nil {
		s.T.Fatal("the AMQP 0-9-1 consumer got no delivery")
	}
	return d
}

func describeDelivery(d amqp091.Delivery) string {
	d.Acknowledger, d.ConsumerTag, d.DeliveryTag = nil, "", 0
	return describe(d)
}
