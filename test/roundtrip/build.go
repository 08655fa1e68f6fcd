package roundtrip

import (
	"maps"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/mqttclient"
)

// shovelTime is enough for a shovel to start, to copy a few messages and to save its offset.
const shovelTime = 1500 * time.Millisecond

// Built is a State that has been created on a broker. It also holds the connections and session state of the clients that created it.
type Built struct {
	*State
	began    time.Time
	client   *client
	requeued map[string]bool                // keyed by "<queue name> <message ID>"
	received map[string][]mqttclient.Packet // by client ID
}

// Build creates the virtual host and its contents. The client connections stay open until Disconnect is called.
func (s *State) Build(t testing.TB, broker Broker) *Built {
	c := &client{Broker: broker, t: t}
	t.Cleanup(c.close)
	c.request("PUT", "vhosts/"+c.VHost, object{}, nil)
	c.request("PUT", "permissions/"+c.VHost+"/guest", object{"configure": ".*", "write": ".*", "read": ".*"}, nil)
	c.connect()
	for _, q := range s.queues {
		c.declareQueue(q)
	}
	for _, e := range s.exchanges {
		c.declareExchange(e)
	}
	b := &Built{State: s, began: time.Now(), client: c, requeued: map[string]bool{}, received: map[string][]mqttclient.Packet{}}
	for _, q := range s.queues {
		b.fill(q)
	}
	for _, e := range s.exchanges {
		c.publish(b.began, e.backlog...)
	}
	for _, session := range s.sessions {
		b.received[session.id] = session.build(c)
	}
	if s.features == AllFeatures && time.Since(b.began) >= firstDue {
		t.Fatalf("publishing took %v, so scheduled messages are due already", time.Since(b.began))
	}
	return b
}

// Disconnect closes the connections opened by Build. The broker then requeues the unacknowledged messages.
func (b *Built) Disconnect() { b.client.close() }

func (c *client) declareQueue(q queue) {
	definition, arguments := q.Definition(""), amqp.Table{"x-queue-type": q.Kind}
	if !q.ByPolicy {
		definition = q.Definition("x-")
	}
	maps.DeleteFunc(definition, func(_ string, value any) bool { return value == false }) // RabbitMQ refuses unknown policy keys
	if !q.ByPolicy {
		maps.Copy(arguments, definition)
	} else if len(definition) > 0 {
		c.request("PUT", "policies/"+c.VHost+"/"+q.Name, object{"pattern": "^" + q.Name + "$", "apply-to": "queues", "definition": definition}, nil)
	}
	if q.Priorities && q.Kind == "classic" {
		arguments["x-max-priority"] = 5
	}
	_, err := c.ch.QueueDeclare(q.Name, true, false, false, false, arguments)
	c.check(err)
	c.check(c.ch.QueueBind(q.Name, q.Name, "amq.topic", false, nil))
	if q.MirrorOf != "" {
		uri := "amqp:///" + c.VHost
		c.request("PUT", "parameters/shovel/"+c.VHost+"/"+q.Name, object{"value": object{
			"src-uri": uri, "src-queue": q.MirrorOf, "src-consumer-args": object{"x-stream-offset": "first"}, "dest-uri": uri, "dest-queue": q.Name}}, nil)
	}
}

func (c *client) declareExchange(e exchange) {
	c.check(c.ch.ExchangeDeclare(e.name, e.kind, true, false, e.source != "", false, e.arguments))
	if e.source != "" {
		c.check(c.ch.ExchangeBind(e.name, "", e.source, false, nil))
	}
	for _, q := range e.queues {
		_, err := c.ch.QueueDeclare(q, true, false, false, false, nil)
		c.check(err)
	}
	for _, b := range e.bindings {
		if b.remove {
			c.check(c.ch.QueueUnbind(b.queue, b.key, e.name, b.arguments))
		} else {
			c.check(c.ch.QueueBind(b.queue, b.key, e.name, false, b.arguments))
		}
	}
}

// fill publishes a queue's backlog, and consumes a part of it.
func (b *Built) fill(q queue) {
	c := b.client
	for _, m := range q.backlog {
		c.publish(b.began, m) // one at a time, because batching could change which messages a length limit drops
	}
	fetch := func(count int, settle func(amqp.Delivery) error) {
		for range count {
			d, ok, err := c.ch.Get(q.Name, false)
			c.check(err)
			if ok {
				b.requeued[q.Name+" "+d.MessageId] = true // mark every fetched message as requeued; the mark has no effect if settle removes the message
				c.check(settle(d))
			}
		}
	}
	fetch(q.acked, func(d amqp.Delivery) error { return d.Ack(false) })
	fetch(q.rejected, func(d amqp.Delivery) error { return d.Reject(false) })
	fetch(q.requeues, func(d amqp.Delivery) error { return d.Reject(true) })
	if q.unacked {
		fetch(1, func(amqp.Delivery) error { return nil })
	}
	c.awaitDeadLetters(b.deadLetterPath(q))
	if q.MirrorOf != "" {
		time.Sleep(shovelTime)
	}
}
