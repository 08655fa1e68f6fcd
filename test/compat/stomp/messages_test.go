//go:build system

package stomp

import (
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/compat/transcript"
)

func (s *script) publish(queue string, m amqp.Publishing) {
	s.Check(s.AMQP().PublishWithContext(s.T.Context(), "", s.Expand(queue), false, false, m))
}

func messageScenarios() []scenario {
	const properties = "content-type:text/plain|content-encoding:gzip|persistent:true|priority:3|correlation-id:c|reply-to:r|expiration:600000|amqp-message-id:m|timestamp:1700000000|type:t|user-id:guest|app-id:app"
	return []scenario{
		{name: "headers become AMQP properties", run: func(s *script) {
			a := s.connect("a")
			a.do("SEND|destination:/queue/$q|"+properties+"|custom:1|content-length:4||body", "SEND|destination:/queue/$q|persistent:false")
			deliveries, err := s.AMQP().Consume(s.Expand("$q"), "", true, false, false, false, nil)
			s.Check(err)
			for range 2 {
				select {
				case d := <-deliveries:
					s.Notef("AMQP < %q", []any{d.ContentType, d.ContentEncoding, d.CorrelationId, d.ReplyTo, d.Expiration, d.MessageId, d.Type, d.UserId, d.AppId, d.Headers, d.Body})
					s.Notef("AMQP < mode=%d priority=%d timestamp=%d", d.DeliveryMode, d.Priority, max(d.Timestamp.Unix(), 0))
				case <-time.After(transcript.Timeout):
					s.T.Fatal("no delivery")
				}
			}
			a.do("SUBSCRIBE|id:1|destination:/queue/$r", "SEND|destination:/queue/$r|"+properties, "SEND|destination:/queue/$r|reply-to:/topic/t")
			a.read(2)
		}},
		{name: "AMQP properties become headers", run: func(s *script) {
			a := s.connect("a")
			a.do("SUBSCRIBE|id:1|destination:/queue/$q")
			s.publish("$q", amqp.Publishing{DeliveryMode: 1, ReplyTo: "/queue/r", Headers: amqp.Table{"string": "s", "int32": int32(-1), "int64": int64(1) << 40}})
			a.read(1)
			s.publish("$q", amqp.Publishing{Body: []byte("others"), Headers: amqp.Table{
				"s-bool": true, "s-bytes": []byte("b"), "s-decimal": amqp.Decimal{Scale: 1, Value: 15}, "s-float": 0.5, "s-int16": int16(-2), "s-void": nil,
				"s-time": time.Unix(1700000000, 0), "t-array": []any{int32(1), "<a>"}, "t-table": amqp.Table{"k": "v"},
			}})
			a.read(1)
		}, differences: []difference{{
			"scalars become text, and tables and arrays JSON", "|subscription:1||others",
			`|s-bool:true|s-bytes:b|s-decimal:1.5|s-float:0.5|s-int16:-2|s-time:1700000000|subscription:1|t-array:[1,"<a>"]|t-table:{"k"\c"v"}||others`,
		}}},
		{name: "a publisher cannot supply the server's headers", run: func(s *script) {
			a := s.connect("a")
			a.do("SUBSCRIBE|id:1|destination:/queue/$q")
			s.publish("$q", amqp.Publishing{Type: "property", Headers: amqp.Table{
				"ack": "forged", "destination": "forged", "message-id": "forged", "redelivered": "forged", "subscription": "forged", "type": "forged", "user-id": "forged",
			}})
			a.read(1)
		}, differences: []difference{
			{"the server's headers win", "|ack:forged", ""},
			{"the server's headers win", "|destination:forged", ""},
			{"the server's headers win", "|message-id:forged", ""},
			{"the server's headers win", "|redelivered:forged", ""},
			{"the server's headers win", "|subscription:forged", ""},
			{"a property wins", "|type:forged", ""},
			{"only the validated property names the user", "|user-id:forged", ""},
		}},
		{name: "invalid headers on SEND", run: func(s *script) {
			for _, h := range []string{"message-id:m", "user-id:other", "expiration:soon", "priority:high"} {
				s.refused("SEND|destination:/queue/$q|" + h)
			}
		}, differences: []difference{
			{"the error names the header", processingError, warrenError("Invalid header", `'priority' must be an integer from 0 to 255, not 'high'.\n`)},
		}},
		{name: "receipts of SEND follow the confirms", run: func(s *script) {
			a := s.connect("a")
			a.send("SEND|destination:/queue/$q|persistent:true|receipt:1")
			a.send("SEND|destination:/queue/$q||no receipt")
			a.send("SEND|destination:/queue/$q|persistent:true|receipt:2")
			a.read(2)
			a.do("SEND|destination:/topic/$unroutable")
		}},
		{name: "a full queue refuses a SEND", run: func(s *script) {
			s.Change("PUT", transcript.QueuePath("$q"), `{"durable":true,"arguments":{"x-max-length":1,"x-overflow":"reject-publish"}}`)
			a := s.connect("a")
			a.do("SEND|destination:/amq/queue/$q")
			a.fail("SEND|destination:/amq/queue/$q")
		}, differences: []difference{{
			"ERROR names the cause", "a is closed\n",
			warrenError("Message refused", `The message was not confirmed: a destination queue is full or unavailable. Reconnect and send it again.\n`) + "a is closed\n",
		}}},
		{name: "a transaction takes effect at COMMIT", run: func(s *script) {
			a, b := s.connect("a"), s.connect("b")
			a.do("BEGIN|transaction:t", "BEGIN|transaction:u", "BEGIN|transaction:v")
			for _, t := range []string{"t", "u", "v"} {
				a.send("SEND|destination:/queue/$q|transaction:" + t + "||" + t)
			}
			a.do("ABORT|transaction:t")
			s.Await("SEND has declared the queue", func() bool {
				status, _ := s.API("GET", transcript.QueuePath("$q"), "")
				return status == 200
			})
			b.do("SUBSCRIBE|id:1|destination:/queue/$q")
			a.do("SEND|destination:/queue/$q||first", "COMMIT|transaction:u")
			b.read(2)
			a.do("DISCONNECT")
			b.do("SEND|destination:/queue/$q||last")
			b.read(1)
		}},
		{name: "a SEND in a transaction gets its receipt after COMMIT", run: func(s *script) {
			a := s.connect("a")
			a.send("BEGIN|transaction:t")
			a.send("SEND|destination:/queue/$q|transaction:t|receipt:send")
			a.send("BEGIN|transaction:u|receipt:begin")
			a.read(1)
			a.send("COMMIT|transaction:t")
			a.read(1)
		}},
		{name: "acknowledgements in transactions", run: func(s *script) {
			a := s.connect("a")
			a.fill("/queue/$q", "1", "2", "3")
			a.do("SUBSCRIBE|id:1|destination:/queue/$q|ack:client-individual")
			a.read(3)
			a.do("BEGIN|transaction:t", "ACK|id:{1}|transaction:t", "ABORT|transaction:t",
				"BEGIN|transaction:t", "ACK|id:{2}|transaction:t", "NACK|id:{3}|transaction:t", "COMMIT|transaction:t")
			a.read(1)
			a.do("DISCONNECT")
			b := s.connect("b")
			b.do("SUBSCRIBE|id:1|destination:/queue/$q")
			b.read(2)
			b.fill("/queue/$q", "last")
			b.read(1)
		}},
		{name: "transactions must be named and open", run: func(s *script) {
			s.refused("BEGIN", "COMMIT", "ABORT", "COMMIT|transaction:t", "ABORT|transaction:t", "SEND|destination:/queue/$q|transaction:t")
			a := s.connect("a")
			a.do("BEGIN|transaction:t")
			a.fail("BEGIN|transaction:t")
		}, differences: []difference{{
			"RabbitMQ silently discards the open transaction", "a < RECEIPT|receipt-id:r||\na stays open\n",
			warrenError("Bad transaction", `Transaction "t" has already begun.\n`) + "a is closed\n",
		}}},
	}
}
