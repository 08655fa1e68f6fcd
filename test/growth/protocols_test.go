//go:build system

package growth

import (
	"io"
	"net/http"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/live"
	"github.com/warrenmq/warren/test/mqttclient"
	"github.com/warrenmq/warren/test/rawstream"
	"github.com/warrenmq/warren/test/stompclient"
)

// protocolOperations returns what clients do. None of it may depend on the other objects.
func (s *site) protocolOperations() (list []operation) {
	add := func(name string, run func()) { list = append(list, operation{name: name, class: constant, run: run}) }
	s.addAMQP091(add)
	add("AMQP 1.0: connect, send, receive, accept and close", s.useAMQP10)
	add("MQTT: clean session with a retained message", func() { s.useMQTT(mqttclient.Clean("visitor")) })
	add("MQTT: persistent session with a retained message", func() { s.useMQTT(mqttclient.Persistent("resident")) })
	add("STOMP: connect, subscribe, send, receive and disconnect", s.useSTOMP)
	add("stream: connect, publish, store an offset and subscribe", func() {
		c := rawstream.Dial(s.T, s.stream, "visitor")
		defer c.Close()
		c.DeclarePublisher("probe-super-0", "")
		c.Publish(1)
		c.StoreOffset("probe-super-0", "visitor", 0)
		c.Subscribe(0, "probe-super-0", 0)
	})
	return list
}

func (s *site) addAMQP091(add func(string, func())) {
	c := s.dial("guest", "guest", "/")
	s.Cleanup(func() { c.Close() })
	ch := s.confirming(c)
	s.do(`PUT /api/user-limits/probe/max-channels {"value":100}`, nil)
	s.do(`PUT /api/user-limits/probe/max-connections {"value":100}`, nil)
	add("AMQP: connect and open a channel under limits, and close", func() {
		c := s.dial("probe", "secret", "/")
		s.confirming(c)
		s.must(c.Close())
	})
	for kind, durable := range map[string]bool{"durable": true, "transient": false} {
		add("AMQP: declare, bind, unbind, purge and delete a "+kind+" queue", func() {
			_, err := ch.QueueDeclare("scratch", durable, false, false, false, nil)
			s.must(err)
			s.must(ch.QueueBind("scratch", "scratch.#", "amq.topic", false, nil))
			s.must(ch.QueueUnbind("scratch", "scratch.#", "amq.topic", nil))
			_, err = ch.QueuePurge("scratch", false)
			s.must(err)
			_, err = ch.QueueDelete("scratch", false, false, false)
			s.must(err)
		})
	}
	add("AMQP: declare an exclusive queue, and close its connection", func() {
		c := s.dial("guest", "guest", "/")
		_, err := s.confirming(c).QueueDeclare("", false, true, true, false, nil)
		s.must(err)
		s.must(c.Close())
	})
	add("AMQP: declare, bind and delete an exchange", func() {
		s.must(ch.ExchangeDeclare("scratch", "topic", true, false, false, false, nil))
		s.must(ch.ExchangeBind("scratch", "scratch", "amq.topic", false, nil))
		s.must(ch.ExchangeDelete("scratch", false, false))
	})
	add("AMQP: inspect a backlog", func() {
		_, err := ch.QueueDeclarePassive("backlog", true, false, false, false, nil)
		s.must(err)
	})
	add("AMQP: publish to a backlog, get and acknowledge", func() {
		s.publish(ch, "", "backlog", amqp.Publishing{}, 1)
		d, _, err := ch.Get("backlog", false)
		s.must(err)
		s.must(d.Ack(false))
	})
	add("AMQP: route by topic, consume, requeue, acknowledge and cancel", func() {
		s.must(ch.QueueBind("work", "work.*", "amq.topic", false, nil))
		deliveries, err := ch.Consume("work", "worker", false, false, false, false, nil)
		s.must(err)
		s.publish(ch, "amq.topic", "work.now", amqp.Publishing{}, 1)
		s.must((<-deliveries).Nack(false, true))
		s.must((<-deliveries).Ack(false))
		s.must(ch.Cancel("worker", false))
	})
	add("AMQP: commit a transaction", func() {
		tx, err := c.Channel()
		s.must(err)
		s.must(tx.Tx())
		s.must(tx.Publish("", "backlog", false, false, amqp.Publishing{}))
		s.must(tx.TxCommit())
		s.must(tx.Close())
	})
}

func (s *site) useAMQP10() {
	ctx := s.Context()
	c, err := amqp10.Dial(ctx, "amqp://guest:guest@"+s.AMQP, nil)
	s.must(err)
	session, err := c.NewSession(ctx, nil)
	s.must(err)
	sender, err := session.NewSender(ctx, "/queues/work", nil)
	s.must(err)
	s.must(sender.Send(ctx, amqp10.NewMessage([]byte("job")), nil))
	receiver, err := session.NewReceiver(ctx, "/queues/work", nil)
	s.must(err)
	m, err := receiver.Receive(ctx, nil)
	s.must(err)
	s.must(receiver.AcceptMessage(ctx, m))
	s.must(receiver.Close(ctx))
	s.must(c.Close())
}

func (s *site) useMQTT(connect packet.Connect) {
	c := s.dialMQTT(connect)
	defer c.Close()
	s.exchangeMQTT(c, retained("visit/now"), 1)
	if p := s.exchangeMQTT(c, mqttclient.Subscribe("visit/+", 0), 2); string(p.Topic) != "visit/now" {
		s.Fatalf("got %v instead of the retained message", p)
	}
	s.exchangeMQTT(c, mqttclient.Unsubscribe("visit/+"), 1)
}

func (s *site) useSTOMP() {
	c, err := stompclient.Dial(s.stomp, live.Patience, "login:guest", "passcode:guest")
	s.must(err)
	defer c.Close()
	expect := func(command string) {
		_, err := c.Expect(command)
		s.must(err)
	}
	s.must(c.Send("SUBSCRIBE", nil, "id:1", "destination:/topic/news", "receipt:1"))
	expect("RECEIPT")
	s.must(c.Send("SEND", []byte("news"), "destination:/topic/news"))
	expect("MESSAGE")
	s.must(c.Send("DISCONNECT", nil, "receipt:2"))
	expect("RECEIPT")
}

func (s *site) scrapes() (list []operation) {
	for path, c := range map[string]class{
		"/metrics":            total, // the lag of streams takes a pass over the queues
		"/metrics/per-object": total, "/metrics/detailed?family=node_metrics": constant,
	} {
		list = append(list, operation{name: "GET " + path, class: c, run: func() {
			if status := s.send("GET "+path, io.Discard); status != http.StatusOK {
				s.Fatalf("GET %s: status %d", path, status)
			}
		}})
	}
	return list
}
