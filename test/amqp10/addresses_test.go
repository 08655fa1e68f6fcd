package amqp10

import (
	"net/url"
	"strings"

	"github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"
)

func addressScenarios() []scenario {
	return []scenario{
		{"login and virtual hosts", func(s *script) {
			s.Change("PUT", "vhosts/$v", "{}")
			s.Change("PUT", "permissions/$v/guest", `{"configure":".*","write":".*","read":".*"}`)
			_, err := s.dial(&amqp.ConnOptions{SASLType: amqp.SASLTypePlain("guest", "wrong")})
			s.Notef("wrong password refused: %t", err != nil)
			_, err = s.dial(&amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
			s.Notef("anonymous login refused: %t", err != nil)
			_, err = s.dial(&amqp.ConnOptions{SASLType: amqp.SASLTypePlain("guest", "guest"), HostName: s.Expand("vhost:$missing")})
			s.Notef("missing vhost refused: %t", err != nil)
			conn, err := s.dial(&amqp.ConnOptions{SASLType: amqp.SASLTypePlain("guest", "guest"), HostName: s.Expand("vhost:$v")})
			s.Check(err)
			s.Notef("product %v, names its node: %t", conn.Properties()["product"], conn.Properties()["node"] != nil)
			s.declare("$q", "quorum")
			_, err = s.begin(conn).NewSender(s.ctx, s.Expand("/queues/$q"), nil)
			s.Notef("queue of another vhost: %s", s.result(err))
		}},
		{"v2 targets", func(s *script) {
			s.declare("$a b/c", "quorum")
			s.Check(s.AMQP().ExchangeDeclare(s.Expand("$x"), "direct", true, false, false, false, nil))
			s.bind("$a b/c", "$x", "", nil)
			s.bind("$a b/c", "$x", "k/ü", nil)
			for _, address := range []string{"/queues/$a%20b%2Fc", "/exchanges/$x", "/exchanges/$x/k%2F%C3%BC", "/exchanges/$x/unbound"} {
				s.Notef("%s: %s", address, s.outcome(s.sender(address), durable("m")))
			}
			s.take(s.receiver("/queues/$a%20b%2Fc"), 3)
		}},
		{"refused addresses", func(s *script) {
			s.Check(s.AMQP().ExchangeDeclare(s.Expand("$internal"), "fanout", true, false, true, false, nil))
			_, err := s.AMQP().QueueDeclare(s.Expand("$exclusive"), false, false, true, false, nil)
			s.Check(err)
			conn := s.connect("guest", "guest")
			for _, address := range []string{"/queues/$missing", "/exchanges/$missing/k", "/exchanges/amq.default/k", "/exchanges//k", "/exchanges/$internal", "/amq/queue/$missing", "/exchange/$missing/k"} {
				_, err := s.begin(conn).NewSender(s.ctx, s.Expand(address), nil)
				s.Notef("target %s: %s", address, s.result(err))
			}
			for _, address := range []string{"/queues/$missing", "/queues/$exclusive", "/exchanges/amq.direct/k", "/amq/queue/$missing"} {
				_, err := s.begin(conn).NewReceiver(s.ctx, s.Expand(address), nil)
				s.Notef("source %s: %s", address, s.result(err))
			}
		}},
		{"v1 addresses", func(s *script) {
			topic, direct := s.receiver("/topic/$t.*"), s.receiver("/exchange/amq.direct/$k")
			s.publish("/topic/$t.a", durable("topic"))
			s.take(topic, 1)
			s.publish("/exchange/amq.direct/$k", durable("key in the address"))
			s.publish("/exchange/amq.direct", withProperties("key in the subject", amqp.MessageProperties{Subject: new(s.Expand("$k"))}))
			s.take(direct, 2)
			for _, address := range []string{"/queue/$q", "$q"} {
				sender, err := s.session().NewSender(s.ctx, s.Expand(address), &amqp.SenderOptions{TargetDurability: amqp.DurabilityConfiguration})
				s.Check(err)
				s.Notef("%s: %s", address, s.outcome(sender, durable(address)))
			}
			s.Queue("$q")
			s.publish("/queue", withProperties("name in the subject", amqp.MessageProperties{Subject: new(s.Expand("$q"))}))
			s.take(s.receiver("/amq/queue/$q"), 3)
		}},
		{"anonymous relay", func(s *script) {
			s.declare("$q", "quorum")
			s.bind("$q", "amq.direct", "$k", nil)
			sender := s.sender("")
			for _, to := range []string{"/queues/$q", "/exchanges/amq.direct/$k", "/queues/$missing", "/exchanges/$missing/k", "malformed"} {
				s.Notef("to %s: %s", to, s.outcome(sender, withProperties("m", amqp.MessageProperties{To: new(s.Expand(to))})))
			}
			s.Notef("no address: %s", s.outcome(sender, durable("m")))
			s.take(s.receiver("/queues/$q"), 2)
		}},
		{"permissions", func(s *script) {
			s.declare("$q", "quorum")
			s.User("$u", "nothing", "^amq.direct", "nothing")
			conn := s.connect("$u", "secret")
			_, err := s.begin(conn).NewSender(s.ctx, s.Expand("/queues/$q"), nil)
			s.Notef("write: %s", s.result(err))
			_, err = s.begin(conn).NewReceiver(s.ctx, s.Expand("/queues/$q"), nil)
			s.Notef("read: %s", s.result(err))
			sender, err := s.begin(conn).NewSender(s.ctx, s.Expand("/exchanges/amq.direct/$k"), nil)
			s.Check(err)
			s.Notef("own user-id: %s", s.outcome(sender, withProperties("m", amqp.MessageProperties{UserID: []byte(s.Expand("$u"))})))
			s.Notef("other user-id: %s", s.refusal(sender, withProperties("m", amqp.MessageProperties{UserID: []byte("guest")})))
		}},
		{"deleted queue", func(s *script) {
			s.declare("$q", "quorum")
			s.publish("/queues/$q", durable("m"))
			receiver := s.receiver("/queues/$q")
			s.take(receiver, 1)
			_, err := s.AMQP().QueueDelete(s.Expand("$q"), false, false, false)
			s.Check(err)
			_, err = receiver.Receive(s.ctx, nil)
			s.Notef("receiver: %s", s.result(err))
		}},
		{"dynamic nodes", func(s *script) {
			temporary := []string{"temporary-queue"}
			receiver, err := s.session().NewReceiver(s.ctx, "", &amqp.ReceiverOptions{Credit: -1, DynamicAddress: true, SourceCapabilities: temporary})
			s.Check(err)
			s.publish(receiver.Address(), durable("to a dynamic source"))
			s.take(receiver, 1)
			s.Check(receiver.Close(s.ctx))
			s.AwaitDeleted(s.queueOf(receiver.Address()))

			session := s.session()
			sender, err := session.NewSender(s.ctx, "", &amqp.SenderOptions{DynamicAddress: true, TargetCapabilities: temporary})
			s.Check(err)
			s.Notef("%s: %s", sender.Address(), s.outcome(sender, durable("to a dynamic target")))
			receiver, err = session.NewReceiver(s.ctx, sender.Address(), &amqp.ReceiverOptions{Credit: -1})
			s.Check(err)
			s.take(receiver, 1)
			s.Check(session.Close(s.ctx))
			s.AwaitDeleted(s.queueOf(sender.Address()))
		}},
		{"direct reply-to from an AMQP 0-9-1 responder", func(s *script) {
			s.declare("$q", "quorum")
			replies, err := s.session().NewReceiver(s.ctx, "", &amqp.ReceiverOptions{
				Credit: 10, DynamicAddress: true, SourceCapabilities: []string{"rabbitmq:volatile-queue"},
				SourceExpiryPolicy: amqp.ExpiryPolicyLinkDetach, RequestedSenderSettleMode: amqp.SenderSettleModeSettled.Ptr(),
			})
			s.Check(err)
			s.Notef("address %s", replies.Address())
			s.publish("/queues/$q", withProperties("request", amqp.MessageProperties{ReplyTo: new(replies.Address())}))
			request := s.next091(s.consume091(s.AMQP(), "$q"))
			s.Check(s.AMQP().Publish("", request.ReplyTo, false, false, amqp091.Publishing{CorrelationId: "1", Body: []byte("reply")}))
			reply, err := replies.Receive(s.ctx, nil)
			s.Check(err)
			s.Notef("< %s %s", reply.GetData(), describe(reply.Properties))
		}},
		{"direct reply-to for an AMQP 0-9-1 requester", func(s *script) {
			s.declare("$q", "quorum")
			ch := s.AMQP()
			replies := s.consume091(ch, "amq.rabbitmq.reply-to")
			s.Check(ch.Publish("", s.Expand("$q"), false, false, amqp091.Publishing{ReplyTo: "amq.rabbitmq.reply-to", Body: []byte("request")}))
			replyTo := *s.next(s.receiver("/queues/$q")).Properties.ReplyTo
			s.Notef("%s: %s", replyTo, s.outcome(s.sender(replyTo), withProperties("reply", amqp.MessageProperties{CorrelationID: "1"})))
			reply := s.next091(replies)
			s.Notef("< %s %s", reply.Body, reply.CorrelationId)
		}},
	}
}

// queueOf returns the name of the queue at a v2 address.
func (s *script) queueOf(address string) string {
	name, err := url.PathUnescape(strings.TrimPrefix(address, "/queues/"))
	s.Check(err)
	return name
}
