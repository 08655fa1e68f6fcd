package amqp10

import (
	"context"
	"errors"

	"github.com/Azure/go-amqp"
	rmq "github.com/rabbitmq/rabbitmq-amqp-go-client/pkg/rabbitmqamqp"
)

func (s *script) rabbitMQClient() *rmq.AmqpConnection {
	options := &rmq.AmqpConnOptions{SASLType: amqp.SASLTypePlain("guest", "guest"), RecoveryConfiguration: &rmq.RecoveryConfiguration{}}
	conn, err := rmq.Dial(s.ctx, "amqp://"+s.Node().AMQP, options)
	s.Check(err)
	s.T.Cleanup(func() { conn.Close(context.Background()) })
	return conn
}

func (s *script) noteQueue(what string, q *rmq.AmqpQueueInfo, err error) {
	s.Check(err)
	s.Notef("%s: %s type=%s durable=%t exclusive=%t auto-delete=%t messages=%d consumers=%d has a leader=%t %s", what,
		q.Name(), q.Type(), q.IsDurable(), q.IsExclusive(), q.IsAutoDelete(), q.MessageCount(), q.ConsumerCount(), q.Leader() != "", describe(q.Arguments()))
}

func (s *script) publishWithRabbitMQClient(target rmq.ITargetAddress, messages ...*amqp.Message) {
	publisher, err := s.rabbitMQClient().NewPublisher(s.ctx, target, nil)
	s.Check(err)
	for _, m := range messages {
		result, err := publisher.Publish(s.ctx, m)
		s.Check(err)
		s.Notef("> %s: %s", m.GetData(), describeState(result.Outcome))
	}
}

func (s *script) delivery(c *rmq.Consumer) *rmq.DeliveryContext {
	d, err := c.Receive(s.ctx)
	s.Check(err)
	s.Notef("< %s", describeMessage(d.Message()))
	return d
}

func rabbitMQClientScenarios() []scenario {
	return []scenario{
		{"RabbitMQ client: queues", func(s *script) {
			m, name := s.rabbitMQClient().Management(), s.Expand("$a b/c")
			q, err := m.DeclareQueue(s.ctx, &rmq.QuorumQueueSpecification{Name: name, MaxLength: 10})
			s.noteQueue("new", q, err)
			q, err = m.DeclareQueue(s.ctx, &rmq.QuorumQueueSpecification{Name: name, MaxLength: 10})
			s.noteQueue("existing", q, err)
			_, err = m.DeclareQueue(s.ctx, &rmq.QuorumQueueSpecification{Name: name, MaxLength: 11})
			s.Notef("inequivalent: %t", errors.Is(err, rmq.ErrPreconditionFailed))
			s.publishWithRabbitMQClient(&rmq.QueueAddress{Queue: name}, durable("1"), durable("2"))
			q, err = s.rabbitMQClient().Management().QueueInfo(s.ctx, name)
			s.noteQueue("filled", q, err)
			purged, err := m.PurgeQueue(s.ctx, name)
			s.Notef("purged %d: %s", purged, s.result(err))
			s.Check(m.DeleteQueue(s.ctx, name))
			_, err = m.QueueInfo(s.ctx, name)
			s.Notef("deleted: %s", s.result(err))
			q, err = m.DeclareQueue(s.ctx, &rmq.ClassicQueueSpecification{Name: s.Expand("$own"), IsExclusive: true, IsAutoDelete: true})
			s.noteQueue("exclusive", q, err)
		}},
		{"RabbitMQ client: exchanges and bindings", func(s *script) {
			m, first, second := s.rabbitMQClient().Management(), s.Expand("$first"), s.Expand("$second")
			s.declare("$q", "quorum")
			_, err := m.DeclareExchange(s.ctx, &rmq.TopicExchangeSpecification{Name: first})
			s.Check(err)
			_, err = m.DeclareExchange(s.ctx, &rmq.FanOutExchangeSpecification{Name: second})
			s.Check(err)
			_, err = m.DeclareExchange(s.ctx, &rmq.DirectExchangeSpecification{Name: first})
			s.Notef("inequivalent: %t", errors.Is(err, rmq.ErrPreconditionFailed))
			_, err = m.Bind(s.ctx, &rmq.ExchangeToExchangeBindingSpecification{SourceExchange: first, DestinationExchange: second, BindingKey: "a.#"})
			s.Check(err)
			path, err := m.Bind(s.ctx, &rmq.ExchangeToQueueBindingSpecification{SourceExchange: second, DestinationQueue: s.Expand("$q"), BindingKey: "k;=/"})
			s.Check(err)
			target := &rmq.ExchangeAddress{Exchange: first, Key: "a.b"}
			s.publishWithRabbitMQClient(target, durable("bound"))
			s.Check(m.Unbind(s.ctx, path))
			s.publishWithRabbitMQClient(target, durable("unbound"))
			s.Check(m.DeleteExchange(s.ctx, first))
			_, err = s.rabbitMQClient().NewPublisher(s.ctx, target, nil)
			s.Notef("deleted: %s", s.result(err))
		}},
		{"RabbitMQ client: consumer", func(s *script) {
			s.declareWithDeadLetters()
			s.publishWithRabbitMQClient(&rmq.QueueAddress{Queue: s.Expand("$q")}, rmq.NewMessage([]byte("m")))
			consumer, err := s.rabbitMQClient().NewConsumer(s.ctx, s.Expand("$q"), nil)
			s.Check(err)
			s.Check(s.delivery(consumer).RequeueWithAnnotations(s.ctx, amqp.Annotations{"x-opt-attempt": "first"}))
			s.Check(s.delivery(consumer).DiscardWithAnnotations(s.ctx, amqp.Annotations{"x-opt-attempt": "second"}))
			s.take(s.receiver("/queues/$dead"), 1)
		}},
		{"RabbitMQ client: stream", func(s *script) {
			s.publishOrders()
			for _, filter := range []rmq.StreamFilterOptions{
				{SQL: "region = 'us'"}, {ApplicationProperties: map[string]any{"region": "us"}}, {Properties: &amqp.MessageProperties{Subject: new("&p:user")}},
			} {
				consumer, err := s.rabbitMQClient().NewConsumer(s.ctx, s.Expand("$s"), &rmq.StreamConsumerOptions{Offset: &rmq.OffsetFirst{}, StreamFilterOptions: &filter})
				s.Check(err)
				s.Check(s.delivery(consumer).Accept(s.ctx))
			}
		}},
		{"RabbitMQ client: requests and replies", func(s *script) {
			s.declare("$q", "quorum")
			// The responder waits on this channel until the requester's Publish has returned, because the client library loses a direct
			// reply that arrives before then.
			registered := make(chan struct{}, 2)
			defer close(registered)
			responder, err := s.rabbitMQClient().NewResponder(s.ctx, rmq.ResponderOptions{
				RequestQueue: s.Expand("$q"),
				Handler: func(_ context.Context, request *amqp.Message) (*amqp.Message, error) {
					<-registered
					return amqp.NewMessage(append([]byte("reply to "), request.GetData()...)), nil
				},
			})
			s.Check(err)
			defer responder.Close(s.ctx)
			for _, direct := range []bool{false, true} {
				requester, err := s.rabbitMQClient().NewRequester(s.ctx, &rmq.RequesterOptions{RequestQueueName: s.Expand("$q"), DirectReplyTo: direct})
				s.Check(err)
				replies, err := requester.Publish(s.ctx, requester.Message([]byte("request")))
				s.Check(err)
				registered <- struct{}{}
				reply := <-replies // cannot hang: the client closes the channel after its own timeout
				if reply == nil {
					s.T.Fatalf("no reply with direct reply-to %t", direct)
				}
				s.Notef("direct reply-to %t: %s", direct, reply.GetData())
				s.Check(requester.Close(s.ctx))
			}
		}},
	}
}
