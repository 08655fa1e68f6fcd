package scenarios

import (
	"time"

	"github.com/warrenmq/warren/broker/wire"

	. "github.com/warrenmq/warren/test/compat/diff"
)

// faults covers compatibility rows D8, E11, E37, H23, L4, L6 and Q7: node failures.
func faults() []Scenario {
	const quorumQueues = "RabbitMQ's documentation of quorum queues: https://www.rabbitmq.com/docs/quorum-queues"
	return []Scenario{
		{Name: "E11/a durable queue outlives the node that it was declared through", Faults: true, Kinds: []Kind{Classic, Quorum}, Source: quorumQueues, Want: `
		c1 connects
		c1.1 > queue q
		c1.1 < queue.declare-ok queue=q message-count=0 consumer-count=0
		c1.1 > confirm.select
		c1.1 < confirm.select-ok
		c1.1 > basic.publish exchange="" routing-key=q "a"
		c1.1 < confirms 1:ack
		n1 is killed
		c2 connects
		c2.1 > confirm.select
		c2.1 < confirm.select-ok
		c2.1 > basic.publish exchange="" routing-key=q "b"
		c2.1 < confirms 1:ack
		c2.1 > basic.get queue=q no-ack
		c2.1 < basic.get-ok delivery-tag=1 exchange="" routing-key=q message-count=1 "a"
		c2.1 > basic.get queue=q no-ack
		c2.1 < basic.get-ok delivery-tag=2 exchange="" routing-key=q message-count=0 "b"
		c2.1 > basic.get queue=q no-ack
		c2.1 < basic.get-empty`, Run: func(s *S) {
			ch := s.Connect(Node(1)).Channel()
			q := ch.Queue("q", nil)
			ch.Confirm()
			ch.Publish("", q, P{}, "a")
			ch.Confirms(1)
			s.Kill(1)
			other := s.Connect(Node(2)).Channel()
			other.Confirm()
			other.Publish("", q, P{}, "b")
			other.Confirms(1)
			other.GetNoAck(q)
			other.GetNoAck(q)
			other.GetNoAck(q)
		}},
		{Name: "H23/what a consumer held whose node is gone goes to another one", Faults: true, Kinds: []Kind{Classic, Transient}, Source: quorumQueues, Want: `
		c1 connects
		c1.1 > queue q
		c1.1 < queue.declare-ok queue=q message-count=0 consumer-count=0
		put exchange="" key=q "a"
		put exchange="" key=q "b"
		c2 connects
		c2.1 > basic.qos prefetch-size=0 prefetch-count=1
		c2.1 < basic.qos-ok
		c2.1 > basic.consume queue=q consumer-tag=first
		c2.1 < basic.consume-ok consumer-tag=first
		c2.1 < basic.deliver consumer-tag=first delivery-tag=1 exchange="" routing-key=q "a"
		c3 connects
		c3.1 > basic.consume queue=q consumer-tag=second
		c3.1 < basic.consume-ok consumer-tag=second
		c3.1 < basic.deliver consumer-tag=second delivery-tag=1 exchange="" routing-key=q "b"
		n2 is killed
		c3.1 < basic.deliver consumer-tag=second delivery-tag=2 redelivered exchange="" routing-key=q "a"`, Run: func(s *S) {
			ch := s.Connect(Node(1)).Channel()
			q := ch.Queue("q", nil)
			s.Put(q, "a", "b")
			gone := s.Connect(Node(2)).Channel()
			gone.Qos(1)
			gone.Consume(q, "first", nil)
			gone.Expect()
			other := s.Connect(Node(3)).Channel()
			other.Consume(q, "second", nil)
			other.Expect()
			s.Kill(2)
			other.Expect()
		}},
		{Name: "H12,E6,Q2/a queue in a node's memory goes with it, and its consumers hear of that", Faults: true, Source: "https://www.rabbitmq.com/docs/consumer-cancel", Want: `
		c1 connects
		c1.1 > queue.declare queue=q
		c1.1 < queue.declare-ok queue=q message-count=0 consumer-count=0
		c2 connects
		c2.1 > basic.consume queue=q consumer-tag=told
		c2.1 < basic.consume-ok consumer-tag=told
		n2 is killed
		c2.1 < basic.cancel consumer-tag=told no-wait
		c2.1 > confirm.select
		c2.1 < confirm.select-ok
		c2.1 > basic.publish exchange="" routing-key=q "a"
		c2.1 < confirms 1:ack
		c2.1 > queue.declare queue=q
		c2.1 < queue.declare-ok queue=q message-count=0 consumer-count=0`, Run: func(s *S) {
			home := s.Connect(Node(2)).Channel()
			q := s.Name("q")
			home.Do(&wire.QueueDeclare{Queue: q})
			ch := s.Connect(Node(1)).Channel()
			ch.Consume(q, "told", nil)
			s.Kill(2)
			ch.Expect()
			ch.Confirm()
			ch.Publish("", q, P{}, "a")
			ch.Confirms(1)
			ch.Do(&wire.QueueDeclare{Queue: q})
		}},
		{Name: "D8/a transient exchange ends with the cluster, unless a durable queue is bound to it", Faults: true, Source: "https://www.rabbitmq.com/docs/exchanges", Want: `
		c1 connects
		c1.1 > queue q
		c1.1 < queue.declare-ok queue=q message-count=0 consumer-count=0
		c1.1 > exchange.declare exchange=stays type=fanout durable
		c1.1 < exchange.declare-ok
		c1.1 > exchange.declare exchange=bound type=fanout
		c1.1 < exchange.declare-ok
		c1.1 > exchange.declare exchange=goes type=fanout
		c1.1 < exchange.declare-ok
		c1.1 > queue.bind queue=q exchange=stays routing-key=""
		c1.1 < queue.bind-ok
		c1.1 > queue.bind queue=q exchange=bound routing-key=""
		c1.1 < queue.bind-ok
		all nodes are killed and started again
		c2 connects
		c2.1 > confirm.select
		c2.1 < confirm.select-ok
		c2.1 > basic.publish exchange=stays routing-key="" "a"
		c2.1 < confirms 1:ack
		c2.1 > basic.get queue=q no-ack
		c2.1 < basic.get-ok delivery-tag=1 exchange=stays routing-key="" message-count=0 "a"
		c2.1 > exchange.declare exchange=goes type=direct
		c2.1 < exchange.declare-ok
		c2.1 > basic.publish exchange=bound routing-key="" "b"
		c2.1 < confirms 2:ack
		c2.1 > basic.get queue=q no-ack
		c2.1 < basic.get-ok delivery-tag=2 exchange=bound routing-key="" message-count=0 "b"`, Run: func(s *S) {
			ch := s.Connect(Node(1)).Channel()
			q, stays, bound, goes := ch.Queue("q", nil), ch.Exchange("stays", "fanout", nil), s.Name("bound"), s.Name("goes")
			ch.Do(&wire.ExchangeDeclare{Exchange: bound, Type: "fanout"})
			ch.Do(&wire.ExchangeDeclare{Exchange: goes, Type: "fanout"})
			ch.Do(&wire.QueueBind{Queue: q, Exchange: stays})
			ch.Do(&wire.QueueBind{Queue: q, Exchange: bound})
			s.KillAll()
			again := s.Connect(Node(2)).Channel()
			again.Confirm()
			again.Publish(stays, "", P{}, "a")
			again.Confirms(1)
			again.GetNoAck(q)
			again.Do(&wire.ExchangeDeclare{Exchange: goes, Type: "direct"}) // redeclare with a different type, which succeeds only if the old exchange is gone
			again.Publish(bound, "", P{}, "b")
			again.Confirms(1)
			again.GetNoAck(q)
		}},
		{Name: "Q2,Q7/a queue in a node's memory needs a majority only for confirms", Faults: true, Differs: "Q7", Want: `
		c1 connects
		c1.1 > queue.declare queue=q
		c1.1 < queue.declare-ok queue=q message-count=0 consumer-count=0
		n2 is killed
		n3 is killed
		c1.1 > basic.publish exchange="" routing-key=q "a"
		c1.1 > basic.get queue=q no-ack
		c1.1 < basic.get-ok delivery-tag=1 exchange="" routing-key=q message-count=0 "a"
		c1.1 > confirm.select
		c1.1 < confirm.select-ok
		c1.1 > basic.publish exchange="" routing-key=q "b"
		c1.1 < confirms 1:nack`, Run: func(s *S) {
			ch := s.Connect(Node(1)).Channel()
			q := s.Name("q")
			ch.Do(&wire.QueueDeclare{Queue: q})
			s.Kill(2, 3)
			s.Pause(time.Second) // wait for the metadata lease to expire
			ch.Publish("", q, P{}, "a")
			ch.GetNoAck(q)
			ch.Confirm()
			ch.Publish("", q, P{}, "b")
			ch.Confirms(1)
		}},
		{Name: "E37,L6,Q7/without a majority declares are refused, also of what exists", Faults: true, Differs: "Q7", Want: `
		c1 connects
		c1.1 > exchange.declare exchange=x type=fanout durable
		c1.1 < exchange.declare-ok
		c1.1 > queue q
		c1.1 < queue.declare-ok queue=q message-count=0 consumer-count=0
		put exchange="" key=q "a"
		n2 is killed
		n3 is killed
		c1.1 > exchange.declare exchange=amq.fanout type=fanout passive
		c1.1 < exchange.declare-ok
		c1.1 > queue.declare queue=new durable
		c1 < connection.close 541 "INTERNAL_ERROR - failed to perform operation on queue 'new' in vhost '/' due to timeout" (50,10)
		c1 < socket closed
		c2 connects
		c2.1 > queue q
		c2 < connection.close 541 "INTERNAL_ERROR - failed to perform operation on queue 'q' in vhost '/' due to timeout" (50,10)
		c2 < socket closed
		c3 connects
		c3.1 > exchange.declare exchange=x type=fanout passive
		c3 < connection.close 541 "INTERNAL_ERROR - failed to perform operation on the cluster's definitions due to timeout" (40,10)
		c3 < socket closed`, Run: func(s *S) {
			ch := s.Connect(Node(1)).Channel()
			x := ch.Exchange("x", "fanout", nil)
			s.Put(ch.Queue("q", nil), "a")
			s.Kill(2, 3)
			s.Pause(time.Second) // wait for the metadata lease to expire
			ch.Do(&wire.ExchangeDeclare{Exchange: "amq.fanout", Type: "fanout", Passive: true})
			ch.Do(&wire.QueueDeclare{Queue: s.Name("new"), Durable: true})
			s.Connect(Node(1)).Channel().Queue("q", nil)
			s.Connect(Node(1)).Channel().Do(&wire.ExchangeDeclare{Exchange: x, Type: "fanout", Passive: true})
		}},
		{Name: "L6,Q7/without a majority publishes are refused in time", Faults: true, Differs: "Q7", Want: `
		c1 connects
		c1.1 > queue q
		c1.1 < queue.declare-ok queue=q message-count=0 consumer-count=0
		c1.1 > confirm.select
		c1.1 < confirm.select-ok
		c1.1 > basic.publish exchange="" routing-key=q "a"
		c1.1 < confirms 1:ack
		n2 is killed
		n3 is killed
		c1.1 > basic.publish exchange="" routing-key=q "b"
		c1.1 > basic.publish exchange="" routing-key=q "c"
		c1.1 < confirms 2:nack 3:nack`, Run: func(s *S) {
			ch := s.Connect(Node(1)).Channel()
			q := ch.Queue("q", nil)
			ch.Confirm()
			ch.Publish("", q, P{}, "a")
			ch.Confirms(1)
			s.Kill(2, 3)
			s.Pause(3 * time.Second) // wait for the leader to step down
			ch.Publish("", q, P{}, "b")
			ch.Publish("", q, P{}, "c")
			ch.Confirms(2)
		}},
		{Name: "L4/a publisher that never waits is held, and loses nothing", Faults: true, Source: quorumQueues, Want: `
		c1 connects
		c1.1 > queue q
		c1.1 < queue.declare-ok queue=q message-count=0 consumer-count=0
		c1.1 > confirm.select
		c1.1 < confirm.select-ok
		eventually queue q has 200 ready, 0 consumers`, Run: func(s *S) {
			ch := s.Connect().Channel()
			q := ch.Queue("q", nil)
			ch.Confirm()
			body := string(make([]byte, 100<<10))
			s.Silently(func() {
				for range 200 {
					ch.Publish("", q, P{}, body)
				}
				ch.Confirms(200)
			})
			ch.Await(q, 200, 0)
		}},
	}
}
