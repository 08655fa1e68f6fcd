//go:build system

package stream

import (
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/compat/transcript"
	. "github.com/warrenmq/warren/test/streamclient"
)

func (s *script) encode(m *amqp10.Message) string {
	data, err := m.MarshalBinary()
	s.Check(err)
	return string(data)
}

func (s *script) text(body string) string { return s.encode(amqp10.NewMessage([]byte(body))) }

// consume reads $s over AMQP 0-9-1, and records the deliveries up to the body "end".
func (s *script) consume(arguments amqp.Table) {
	ch := s.AMQP()
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	s.Check(ch.Qos(100, 0, false))
	deliveries, err := ch.Consume(s.Expand("$s"), "", false, false, false, false, arguments)
	s.Check(err)
	for {
		select {
		case d, ok := <-deliveries:
			if !ok {
				s.Notef("AMQP consumer is closed with code %d", (<-closed).Code)
				return
			}
			s.Notef("AMQP < exchange=%q key=%q id=%q type=%q headers=%v %q", d.Exchange, d.RoutingKey, d.MessageId, d.ContentType, d.Headers, d.Body)
			if string(d.Body) == "end" {
				return
			}
		case <-time.After(transcript.Timeout):
			s.T.Fatal("timed out waiting for an AMQP delivery")
		}
	}
}

func (s *script) publishAMQP(exchange, key string, m amqp.Publishing) {
	ch := s.AMQP()
	s.Check(ch.Confirm(false))
	confirm, err := ch.PublishWithDeferredConfirm(exchange, s.Expand(key), false, false, m)
	s.Check(err)
	s.Notef("AMQP > %q confirmed: %t", m.Body, confirm.Wait())
}

var conversionScenarios = []scenario{
	{"to AMQP 0-9-1", func(s *script) {
		full := amqp10.NewMessage([]byte("full"))
		full.Properties = &amqp10.MessageProperties{MessageID: "id", ContentType: new("text/plain")}
		full.ApplicationProperties = map[string]any{"n": int64(1)}
		routed := amqp10.NewMessage([]byte("routed"))
		routed.Annotations = amqp10.Annotations{"x-exchange": "e", "x-routing-key": "k"}
		a := s.withStream()
		for _, body := range []string{s.encode(full), s.encode(routed), s.text("end")} {
			a.publish(0, entry{"message", Encode(uint64(1), []byte(body))})
		}
		s.consume(amqp.Table{"x-stream-offset": "first"})
	}},
	{"sub-batches to AMQP 0-9-1", func(s *script) {
		a := s.withStream()
		data := records(s.text("x"), s.text("y"))
		a.publish(0, subBatch(1, 0, 2, len(data), data), subBatch(2, 1, 2, len(data), s.gzip(data)), message(3, s.text("end")))
		s.consume(amqp.Table{"x-stream-offset": int64(1)})
	}},
	{"other bytes to AMQP 0-9-1", func(s *script) {
		s.withStream().chunks("end")
		s.consume(amqp.Table{"x-stream-offset": "first"})
	}},
	{"filters to AMQP 0-9-1", func(s *script) {
		a := s.withStream()
		for _, color := range []string{"red", "blue"} {
			m := amqp10.NewMessage([]byte("end"))
			m.Annotations = amqp10.Annotations{"x-stream-filter-value": color}
			a.publishVersion(2, 0, entry{color, Encode(uint64(1), color, []byte(s.encode(m)))})
		}
		s.consume(amqp.Table{"x-stream-offset": "first", "x-stream-filter": "blue"})
	}},
	{"from AMQP 0-9-1", func(s *script) {
		a := s.withStream()
		s.Check(s.AMQP().QueueBind(s.Expand("$s"), s.Expand("$key"), "amq.direct", false, nil))
		s.publishAMQP("", "$s", amqp.Publishing{Body: []byte("skipped"), Headers: amqp.Table{"x-stream-filter-value": "red"}})
		s.publishAMQP("amq.direct", "$key", amqp.Publishing{
			Body: []byte("x"), MessageId: "id", ContentType: "text/plain", DeliveryMode: 2, Headers: amqp.Table{"n": int64(1), "x-stream-filter-value": "blue"},
		})
		a.subscribe(0, First, 10, "filter.0", "blue")
		_, c := a.chunk()
		var m amqp10.Message
		s.Check(m.UnmarshalBinary(c.Entries[0].Data))
		s.Notef("offset %d: header=%+v", c.Entries[0].Offset, m.Header)
		s.Notef("annotations=%v", m.Annotations)
		s.Notef("id=%v type=%s properties=%v %q", m.Properties.MessageID, *m.Properties.ContentType, m.ApplicationProperties, m.Data)
	}},
}
