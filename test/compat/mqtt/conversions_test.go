//go:build system

package mqtt

import (
	"fmt"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/compat/transcript"
	"github.com/warrenmq/warren/test/stompclient"
)

func conversionScenarios() []scenario {
	return []scenario{
		{name: "MQTT to AMQP", versions: oldAndNew, run: func(s *script) {
			next := s.consume("amq.topic", "~.#")
			s.play("p CONNECT")
			for _, m := range []string{
				"~/a/b zero", "~/a/b one q1", "~//b/ - q1 retain utf8=1", "~/a.b dot q1",
				"~/t m q1 type=text/plain correlation=id reply=~/r/1 ttl=1000 u:b=1 u:a=2 u:b=3 u:{300}=long u:e=-",
				"~/t m q1 type=é correlation=%00%ff", "~/t m q1 type={300} correlation={300}", "~/t m q1 u:x-k=v u:x-reply-to-topic=forged",
			} {
				s.play("p PUBLISH " + m)
				next()
			}
			s.play("a CONNECT will ~/will gone q1 type=text/plain u:k=v \n a drop")
			next()
		}},
		{name: "AMQP to MQTT", versions: oldAndNew, steps: `
			a CONNECT
			a SUBSCRIBE ~/# q1`, run: func(s *script) {
			ch := s.AMQP()
			for _, m := range []struct {
				key string
				amqp.Publishing
			}{
				{"~.a.b", amqp.Publishing{Body: []byte("unset")}},
				{"~.a.b", amqp.Publishing{DeliveryMode: 1, Body: []byte("transient")}},
				{"~..b.", amqp.Publishing{DeliveryMode: 2, Body: []byte("persistent")}},
				{"~.a/b", amqp.Publishing{Body: []byte("slash")}},
				{"~.t", amqp.Publishing{ContentType: "text/plain", CorrelationId: "id", ReplyTo: "ignored", MessageId: "m", Type: "t", AppId: "a", Priority: 3}},
				{"~.t", amqp.Publishing{Expiration: "1050000"}},
				{"~.t", amqp.Publishing{Headers: amqp.Table{"x-correlation-id": "header", "x-reply-to-topic": "r.1"}}},
				{"~.t", amqp.Publishing{CorrelationId: "property", Headers: amqp.Table{"x-correlation-id": "header"}}},
				{"~.t", amqp.Publishing{Headers: amqp.Table{"text": "é"}}},
				{"~.t", amqp.Publishing{Headers: amqp.Table{"x-text": "v"}}},
				{"~.t", amqp.Publishing{Headers: amqp.Table{"int": int32(-7)}}},
				{"~.t", amqp.Publishing{Headers: amqp.Table{"float": 1.5}}},
				{"~.t", amqp.Publishing{Headers: amqp.Table{"bool": true}}},
				{"~.t", amqp.Publishing{Headers: amqp.Table{"time": time.Unix(1700000000, 0)}}},
				{"~.t", amqp.Publishing{Headers: amqp.Table{"void": nil}}},
				{"~.t", amqp.Publishing{Headers: amqp.Table{"invalid": "\xff", "bytes": []byte("b"), "table": amqp.Table{"k": "v"}, "array": []any{"v"}}}},
			} {
				s.Check(ch.Publish("amq.topic", s.Expand(m.key), false, false, m.Publishing))
				s.play("a read 1")
			}
		}},
		{name: "AMQP reaches QoS 0 subscriptions by their wildcards", steps: `
			a CONNECT
			a SUBSCRIBE ~/+/x`, run: func(s *script) {
			ch := s.AMQP()
			for _, m := range [][2]string{{"~.1.x", "match"}, {"~.1.2.x", "deeper"}, {"~.x", "shallower"}, {"~.2.x", "end"}} {
				s.Check(ch.Publish("amq.topic", s.Expand(m[0]), false, false, amqp.Publishing{DeliveryMode: 2, Body: []byte(m[1])}))
			}
			s.play("a drain")
		}},
		{name: "AMQP publishes straight to a session's queue", steps: `
			a CONNECT keep
			a SUBSCRIBE ~/t q1`, run: func(s *script) {
			ch := s.AMQP()
			s.Check(ch.Publish("", s.Expand("mqtt-subscription-~aqos1"), false, false, amqp.Publishing{DeliveryMode: 2, Body: []byte("direct")}))
			s.Check(ch.Publish("amq.topic", s.Expand("~.t"), false, false, amqp.Publishing{DeliveryMode: 2, Body: []byte("end")}))
			s.play("a drain")
		}},
		{name: "MQTT to STOMP and back", versions: oldAndNew, steps: `
			a CONNECT
			a SUBSCRIBE ~/in/+ q1`, run: func(s *script) {
			c, err := stompclient.Dial(s.Node().STOMP, transcript.Timeout)
			s.Check(err)
			defer c.Close()
			s.Check(c.Conn.SetDeadline(time.Now().Add(transcript.ScenarioTimeout)))
			do := func(command, body string, headers ...string) {
				s.Check(c.Send(command, []byte(body), headers...))
			}
			do("SUBSCRIBE", "", "id:1", s.Expand("destination:/topic/~.out.*"), "receipt:1")
			_, err = c.Expect("RECEIPT")
			s.Check(err)
			for _, m := range []string{"~/out/1 zero", "~/out/2 one q1 type=text/plain correlation=id reply=~/in/r u:k=v"} {
				s.play("a PUBLISH " + m)
				f, err := c.Expect("MESSAGE")
				s.Check(err)
				headers := slices.DeleteFunc(f.Headers, func(h string) bool { return strings.HasPrefix(h, "message-id:") })
				s.Notef("STOMP < %v %s", slices.Sorted(slices.Values(headers)), f.Body)
			}
			do("SEND", "", s.Expand("destination:/topic/~.in.1"))
			do("SEND", "", s.Expand("destination:/topic/~.in.2"), "persistent:true", "content-type:text/plain", "correlation-id:id", "k:v")
			s.play("a read 2")
		}},
	}
}

// consume starts an AMQP consumer for the given exchange and binding key. The returned function records the consumer's next message.
func (s *script) consume(exchange, key string) func() {
	ch := s.AMQP()
	q, err := ch.QueueDeclare("", false, true, true, false, nil)
	s.Check(err)
	s.Check(ch.QueueBind(q.Name, s.Expand(key), exchange, false, nil))
	deliveries, err := ch.Consume(q.Name, "", true, false, false, false, nil)
	s.Check(err)
	return func() {
		select {
		case d := <-deliveries:
			s.Notef("AMQP < %s", abbreviate(fmt.Sprintf("%s %s=%s mode=%d type=%q correlation=%q reply=%q expiration=%q timestamp=%t %#v",
				d.Exchange, d.RoutingKey, d.Body, d.DeliveryMode, d.ContentType, d.CorrelationId, d.ReplyTo, d.Expiration, !d.Timestamp.IsZero(), d.Headers)))
		case <-time.After(transcript.Timeout):
			s.T.Fatal("the AMQP consumer got no message")
		}
	}
}
