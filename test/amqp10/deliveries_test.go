package amqp10

import (
	"bytes"
	"fmt"
	"strconv"

	"github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"
)

func deliveryScenarios() []scenario {
	return []scenario{
		{"released and modified", func(s *script) {
			s.declare("$q", "quorum")
			s.publish("/queues/$q", durable("m"))
			r := s.receiver("/queues/$q")
			m := s.next(r)
			s.Notef("first: %s", describeMessage(m))
			s.Check(r.ModifyMessage(s.ctx, m, &amqp.ModifyMessageOptions{}))
			m = s.next(r)
			s.Notef("modified: %s", describeMessage(m))
			s.Check(r.ReleaseMessage(s.ctx, m))
			m = s.next(r)
			s.Notef("released: %s", describeMessage(m))
			s.Check(r.ModifyMessage(s.ctx, m, &amqp.ModifyMessageOptions{DeliveryFailed: true, Annotations: amqp.Annotations{"x-opt-reason": "busy"}}))
			s.Notef("failed: %s", describeMessage(s.next(r)))
		}},
		{"rejected", func(s *script) {
			s.declareWithDeadLetters()
			s.publish("/queues/$q", withApplicationProperties("m", map[string]any{"k": uint16(1)}))
			r := s.receiver("/queues/$q")
			s.Check(r.RejectMessage(s.ctx, s.next(r), nil))
			s.take(s.receiver("/queues/$dead"), 1)
		}},
		{"undeliverable here", func(s *script) {
			s.declareWithDeadLetters()
			s.publish("/queues/$q", durable("m"))
			r := s.receiver("/queues/$q")
			s.Check(r.ModifyMessage(s.ctx, s.next(r), &amqp.ModifyMessageOptions{UndeliverableHere: true, Annotations: amqp.Annotations{"x-opt-reason": "invalid"}}))
			s.take(s.receiver("/queues/$dead"), 1)
		}},
		{"expired", func(s *script) {
			s.declareWithDeadLetters()
			m := durable("m")
			m.Header.TTL = 1e6
			s.publish("/queues/$q", m)
			s.take(s.receiver("/queues/$dead"), 1)
		}},
		{"unsettled messages are requeued", func(s *script) {
			s.declare("$q", "quorum")
			s.publish("/queues/$q", durable("m"))
			conn := s.connect("guest", "guest")
			r, err := s.begin(conn).NewReceiver(s.ctx, s.Expand("/queues/$q"), &amqp.ReceiverOptions{Credit: -1})
			s.Check(err)
			s.next(r)
			s.Check(conn.Close())
			s.take(s.receiver("/queues/$q"), 1)
		}},
		{"full queue", func(s *script) {
			s.declare("$q", "classic", "x-max-length", int32(1), "x-overflow", "reject-publish")
			sender := s.sender("/queues/$q")
			s.Notef("first: %s", s.outcome(sender, durable("1")))
			s.Notef("second: %s", s.outcome(sender, durable("2")))
		}},
		{"invalid messages", func(s *script) {
			s.declare("$q", "quorum")
			s.Notef("no body: %s", s.refusal(s.sender("/queues/$q"), &amqp.Message{Header: &amqp.MessageHeader{Durable: true}}))
			s.Notef("x-cc is not a list: %s", s.refusal(s.sender("/queues/$q"), withAnnotations("m", amqp.Annotations{"x-cc": int32(1)})))
			s.Notef("largest message: %d", s.sender("/queues/$q").MaxMessageSize())
		}},
		{"presettled", func(s *script) {
			s.declare("$q", "quorum")
			settled := amqp.SenderSettleModeSettled.Ptr()
			sender, err := s.session().NewSender(s.ctx, s.Expand("/queues/$q"), &amqp.SenderOptions{SettlementMode: settled})
			s.Check(err)
			s.Check(sender.Send(s.ctx, durable("m"), nil))
			conn := s.connect("guest", "guest")
			r, err := s.begin(conn).NewReceiver(s.ctx, s.Expand("/queues/$q"), &amqp.ReceiverOptions{Credit: -1, RequestedSenderSettleMode: settled})
			s.Check(err)
			s.Notef("< %s", describeMessage(s.next(r)))
			s.Check(r.Close(s.ctx))
			s.Check(conn.Close())
			s.publish("/queues/$q", durable("end"))
			s.Notef("left in the queue: %q", s.bodies(s.receiver("/queues/$q")))
		}},
		{"credit", func(s *script) {
			s.declare("$q", "quorum")
			s.publish("/queues/$q", durable("1"), durable("2"), durable("3"), durable("end"))
			s.take(s.receiver("/queues/$q"), 1)
			s.Notef("settling restored no credit, so another receiver gets %q", s.bodies(s.receiver("/queues/$q")))
		}},
		{"many messages in order", func(s *script) {
			const count = 5000 // more than any link credit or session window
			s.declare("$q", "quorum")
			sender := s.sender("/queues/$q")
			receipts := make([]amqp.SendReceipt, count)
			for i := range receipts {
				var err error
				receipts[i], err = sender.SendWithReceipt(s.ctx, durable(strconv.Itoa(i)), nil)
				s.Check(err)
			}
			outcomes := map[string]int{}
			for _, receipt := range receipts {
				state, err := receipt.Wait(s.ctx)
				s.Check(err)
				outcomes[describeState(state)]++
			}
			r, err := s.session().NewReceiver(s.ctx, s.Expand("/queues/$q"), &amqp.ReceiverOptions{Credit: 300})
			s.Check(err)
			for i := range count {
				m, err := r.Receive(s.ctx, nil)
				s.Check(err)
				if string(m.GetData()) != strconv.Itoa(i) {
					s.T.Fatalf("delivery %d is message %s", i, m.GetData())
				}
				s.Check(r.AcceptMessage(s.ctx, m))
			}
			s.Notef("%v, all delivered in order", outcomes)
		}},
		{"message in many frames", func(s *script) {
			s.declare("$q", "quorum")
			conn, err := s.dial(&amqp.ConnOptions{SASLType: amqp.SASLTypePlain("guest", "guest"), MaxFrameSize: 1024})
			s.Check(err)
			var body []byte
			for i := 0; len(body) < 1<<20; i++ {
				body = fmt.Append(body, i)
			}
			s.publish("/queues/$q", durable(string(body)))
			r, err := s.begin(conn).NewReceiver(s.ctx, s.Expand("/queues/$q"), &amqp.ReceiverOptions{Credit: -1})
			s.Check(err)
			s.Notef("intact: %t", bytes.Equal(s.next(r).GetData(), body))
		}},
		{"headers exchange and x-cc", func(s *script) {
			s.declare("$q", "quorum")
			s.bind("$q", "amq.headers", "", amqp091.Table{"x-match": "all", "scenario": s.Prefix, "n": int32(1)})
			s.bind("$q", "amq.direct", "$copy", nil)
			headers := s.sender("/exchanges/amq.headers")
			for _, n := range []int32{1, 2} {
				s.Notef("n=%d: %s", n, s.outcome(headers, withApplicationProperties("m", map[string]any{"scenario": s.Prefix, "n": n})))
			}
			s.publish("/exchanges/amq.direct/$unbound", withAnnotations("copy", amqp.Annotations{"x-cc": []any{s.Expand("$copy")}}))
			s.take(s.receiver("/queues/$q"), 2)
		}},
	}
}
