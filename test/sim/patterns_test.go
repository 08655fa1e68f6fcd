//go:build system

package sim

import (
	"net"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	otherGroupQueue = "other-group" // has another leader than the queue of any app
	directReplyTo   = "amq.rabbitmq.reply-to"
)

// app is an everyday AMQP application with one durable queue. Each pattern is a method that prepares it and returns one operation.
type app struct {
	c       *Cluster
	machine *Machine
	queue   string
	conn    *amqp.Connection
	ch      *amqp.Channel
}

func newApp(c *Cluster, m *Machine, queue string) *app {
	a := &app{c: c, machine: m, queue: queue}
	c.network.Latency("app", m.host, patternLatency)
	a.conn = a.dial()
	a.ch = a.channel(a.conn)
	return a
}

func (a *app) must(err error) {
	a.c.tb.Helper()
	if err != nil {
		a.c.tb.Fatalf("%s: %v", a.queue, err)
	}
}

func (a *app) dial() *amqp.Connection {
	conn, err := amqp.DialConfig("amqp://guest:guest@"+a.machine.host+amqpPort, amqp.Config{
		Dial: func(_, addr string) (net.Conn, error) { return a.c.network.Dialer("app")(a.c.tb.Context(), addr) },
	})
	a.must(err)
	return conn
}

func (a *app) channel(conn *amqp.Connection) *amqp.Channel {
	ch, err := conn.Channel()
	a.must(err)
	return ch
}

// fill publishes a message for each operation, including the one that is not counted.
func (a *app) fill() { fillQueue(a.c, a.queue, patternOperations+1) }

func (a *app) publish(ch *amqp.Channel, exchange, key, replyTo string) {
	a.must(ch.Publish(exchange, key, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, ReplyTo: replyTo}))
}

// consume starts the consumer "c" with a prefetch count of 1.
func (a *app) consume(ch *amqp.Channel, queue string, noAck bool) <-chan amqp.Delivery {
	a.must(ch.Qos(1, 0, false))
	in, err := ch.Consume(queue, "c", noAck, false, false, false, nil)
	a.must(err)
	return in
}

func (a *app) next(in <-chan amqp.Delivery) amqp.Delivery {
	select {
	case d, ok := <-in:
		if ok {
			return d
		}
	case <-time.After(time.Minute):
	}
	a.c.tb.Fatalf("%s: no delivery", a.queue)
	return amqp.Delivery{}
}

func (a *app) get(noAck, want bool) amqp.Delivery {
	d, ok, err := a.ch.Get(a.queue, noAck)
	a.must(err)
	if ok != want {
		a.c.tb.Fatalf("%s: basic.get found a message: %v, want %v", a.queue, ok, want)
	}
	return d
}

func (a *app) declareAndPublish(ch *amqp.Channel) {
	a.must(ch.ExchangeDeclare("app", "direct", true, false, false, false, nil))
	_, err := ch.QueueDeclare(a.queue, true, false, false, false, nil)
	a.must(err)
	a.must(ch.QueueBind(a.queue, a.queue, "app", false, nil))
	a.publish(ch, "app", a.queue, "")
}

func (a *app) declareExclusive(ch *amqp.Channel, autoDelete bool) string {
	q, err := ch.QueueDeclare("", false, autoDelete, true, false, nil)
	a.must(err)
	return q.Name
}

// settleEach returns an operation that settles the next message of a backlog.
func (a *app) settleEach(settle func(amqp.Delivery) error) func() {
	a.fill()
	in := a.consume(a.ch, a.queue, false)
	return func() { a.must(settle(a.next(in))) }
}

func (a *app) ackEach() func() {
	return a.settleEach(func(d amqp.Delivery) error { return d.Ack(false) })
}

func (a *app) discardEach() func() {
	return a.settleEach(func(d amqp.Delivery) error { return d.Reject(false) })
}

// nackEach requeues the queue's only message, and waits for its return.
func (a *app) nackEach() func() {
	a.publish(a.ch, "", a.queue, "")
	in := a.consume(a.ch, a.queue, false)
	d := a.next(in)
	return func() {
		a.must(d.Nack(false, true))
		d = a.next(in)
	}
}

func (a *app) getAndAck() func() {
	a.fill()
	return func() { a.must(a.get(false, true).Ack(false)) }
}

func (a *app) getAndRequeue() func() {
	a.fill()
	return func() { a.must(a.get(false, true).Reject(true)) }
}

func (a *app) getAutoAck() func() {
	a.fill()
	return func() { a.get(true, true) }
}

func (a *app) getEmpty() func() { return func() { a.get(false, false) } }

func (a *app) consumeOne() func() {
	a.fill()
	return func() {
		ch := a.channel(a.conn)
		d := a.next(a.consume(ch, a.queue, false))
		a.must(ch.Cancel("c", false))
		a.must(d.Ack(false))
		a.must(ch.Close())
	}
}

func (a *app) consumeNothing(noAck bool) func() {
	return func() {
		ch := a.channel(a.conn)
		a.consume(ch, a.queue, noAck)
		a.must(ch.Cancel("c", false))
		a.must(ch.Close())
	}
}

func (a *app) confirmEach() func() {
	a.must(a.ch.Confirm(false))
	confirms := a.ch.NotifyPublish(make(chan amqp.Confirmation, 1))
	return func() {
		a.publish(a.ch, "", a.queue, "")
		if !(<-confirms).Ack {
			a.c.tb.Fatalf("%s: a publish was not confirmed", a.queue)
		}
	}
}

func (a *app) publishToConsumer() func() {
	in := a.consume(a.channel(a.conn), a.queue, false)
	return func() {
		a.publish(a.ch, "", a.queue, "")
		a.must(a.next(in).Ack(false))
	}
}

func (a *app) declareThenPublish() func() { return func() { a.declareAndPublish(a.ch) } }

func (a *app) channelPerPublish() func() {
	return func() {
		ch := a.channel(a.conn)
		a.publish(ch, "", a.queue, "")
		a.must(ch.Close())
	}
}

func (a *app) connectionPerPublish() func() {
	return func() {
		conn := a.dial()
		a.declareAndPublish(a.channel(conn))
		a.must(conn.Close())
	}
}

func (a *app) commitPublish() func() {
	a.must(a.ch.Tx())
	return func() {
		a.publish(a.ch, "", a.queue, "")
		a.must(a.ch.TxCommit())
	}
}

func (a *app) commitAck() func() {
	a.must(a.ch.Tx())
	ack := a.ackEach()
	return func() {
		ack()
		a.must(a.ch.TxCommit())
	}
}

// commitMove acknowledges a message and publishes one to the given queue, in one transaction.
func (a *app) commitMove(to string) func() {
	ackAndCommit := a.commitAck()
	return func() {
		a.publish(a.ch, "", to, "")
		ackAndCommit()
	}
}

// serve starts an RPC server. It returns a function that handles one request.
func (a *app) serve() func() {
	ch := a.channel(a.conn)
	in := a.consume(ch, a.queue, false)
	return func() {
		d := a.next(in)
		a.must(d.Ack(false))
		a.publish(ch, "", d.ReplyTo, "")
	}
}

func (a *app) callWithDirectReply() func() {
	respond, in := a.serve(), a.consume(a.ch, directReplyTo, true)
	return func() {
		a.publish(a.ch, "", a.queue, directReplyTo)
		respond()
		a.next(in)
	}
}

func (a *app) callWithReplyQueue() func() {
	respond := a.serve()
	return func() {
		replies := a.declareExclusive(a.ch, true)
		in := a.consume(a.ch, replies, true)
		a.publish(a.ch, "", a.queue, replies)
		respond()
		a.next(in)
		a.must(a.ch.Cancel("c", false))
	}
}

func (a *app) subscribeAndLeave() func() {
	return func() {
		conn := a.dial()
		ch := a.channel(conn)
		queue := a.declareExclusive(ch, false)
		a.must(ch.QueueBind(queue, "news.#", "amq.topic", false, nil))
		a.consume(ch, queue, true)
		a.must(conn.Close())
	}
}

func (a *app) bindAndUnbind() func() {
	return func() {
		a.must(a.ch.QueueBind(a.queue, "room.1", "amq.topic", false, nil))
		a.must(a.ch.QueueUnbind(a.queue, "room.1", "amq.topic", nil))
	}
}
