//go:build system

package growth

import (
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/net/websocket"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/test/mqttclient"
	"github.com/warrenmq/warren/test/rawstream"
	"github.com/warrenmq/warren/test/stompclient"
)

// operations collects what the clients of the protocols do.
type operations []operation

// add adds an operation that may not depend on the other objects.
func (l *operations) add(name string, run func()) {
	*l = append(*l, operation{name: name, class: constant, run: run})
}

// protocols adds the operations of each front end, by its folder in broker/protocol, and of each WebSocket plugin.
var protocols = map[string]func(*site, *operations){
	"amqp091": func(s *site, l *operations) { s.addAMQP091(l.add) },
	"amqp10": func(s *site, l *operations) {
		l.add("AMQP 1.0: connect, send, receive, accept and close", func() { s.useAMQP10(s.dialTCP(s.AMQP)) })
	},
	"mqtt": func(s *site, l *operations) {
		l.add("MQTT: clean session with a retained message", func() { s.useMQTT(s.dialTCP(s.mqtt), mqttclient.Clean("visitor")) })
		l.add("MQTT: persistent session with a retained message", func() { s.useMQTT(s.dialTCP(s.mqtt), mqttclient.Persistent("resident")) })
	},
	"stomp": func(s *site, l *operations) {
		l.add("STOMP: connect, subscribe, send, receive and disconnect", func() { s.useSTOMP(s.dialTCP(s.stomp)) })
	},
	"stream": func(s *site, l *operations) {
		l.add("stream: connect, publish, store an offset and subscribe", s.useStream)
	},
	"xmpp": func(s *site, l *operations) { s.xmpp.addOperations(l) },

	plugins.WebAMQP: func(s *site, l *operations) {
		l.add("AMQP over WebSocket", func() { s.useAMQP091(s.dialWebSocket("amqp", "amqp")) })
		l.add("AMQP 1.0 over WebSocket", func() { s.useAMQP10(s.dialWebSocket("amqp", "amqp")) })
	},
	plugins.WebMQTT: func(s *site, l *operations) {
		l.add("MQTT over WebSocket", func() { s.useMQTT(s.dialWebSocket("mqtt", "mqtt"), mqttclient.Clean("visitor")) })
	},
	plugins.WebSTOMP: func(s *site, l *operations) {
		l.add("STOMP over WebSocket", func() { s.useSTOMP(s.dialWebSocket("stomp", "v12.stomp")) })
	},
}

func TestEveryProtocolHasOperations(t *testing.T) {
	entries, err := os.ReadDir("../../broker/protocol")
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		if e.IsDir() && !slices.Contains([]string{"internal", "socket", "testdata"}, e.Name()) {
			names = append(names, e.Name())
		}
	}
	for _, name := range plugins.Names() {
		hasFolder := slices.Contains(names, strings.TrimPrefix(name, "rabbitmq_"))
		if !hasFolder && name != plugins.EventExchange && name != plugins.StreamManagement {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	if covered := slices.Sorted(maps.Keys(protocols)); !slices.Equal(names, covered) {
		t.Errorf("the protocols are %v, but the table of their operations has %v", names, covered)
	}
}

func (s *site) protocolOperations() (list operations) {
	for _, name := range slices.Sorted(maps.Keys(protocols)) {
		protocols[name](s, &list)
	}
	return list
}

func (s *site) dialWebSocket(path, subprotocol string) net.Conn {
	cfg, err := websocket.NewConfig("ws://"+s.HTTP+"/ws/"+path, "http://"+s.HTTP)
	s.must(err)
	cfg.Protocol = []string{subprotocol}
	conn, err := websocket.NewClient(cfg, s.dialTCP(s.HTTP))
	s.must(err)
	conn.PayloadType = websocket.BinaryFrame
	return conn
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
	add("AMQP: bind to a federated exchange, and unbind", func() {
		s.must(ch.QueueBind("tasks", "scratch", "federated", false, nil))
		s.must(ch.QueueUnbind("tasks", "scratch", "federated", nil))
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
		s.must(ch.QueueBind("tasks", "tasks.*", "amq.topic", false, nil))
		deliveries, err := ch.Consume("tasks", "worker", false, false, false, false, nil)
		s.must(err)
		s.publish(ch, "amq.topic", "tasks.now", amqp.Publishing{}, 1)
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

// useAMQP091 logs in over a transport other than plain TCP, and publishes a message.
func (s *site) useAMQP091(conn io.ReadWriteCloser) {
	c, err := amqp.Open(conn, amqp.Config{SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "guest", Password: "guest"}}, Vhost: "/", Locale: "en_US"})
	s.must(err)
	s.publish(s.confirming(c), "", "backlog", amqp.Publishing{}, 1)
	s.must(c.Close())
}

func (s *site) useAMQP10(conn net.Conn) {
	ctx := s.Context()
	c, err := amqp10.NewConn(ctx, conn, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest")})
	s.must(err)
	session, err := c.NewSession(ctx, nil)
	s.must(err)
	sender, err := session.NewSender(ctx, "/queues/tasks", nil)
	s.must(err)
	s.must(sender.Send(ctx, amqp10.NewMessage([]byte("job")), nil))
	receiver, err := session.NewReceiver(ctx, "/queues/tasks", nil)
	s.must(err)
	m, err := receiver.Receive(ctx, nil)
	s.must(err)
	s.must(receiver.AcceptMessage(ctx, m))
	s.must(receiver.Close(ctx))
	s.must(c.Close())
}

func (s *site) useMQTT(conn net.Conn, connect packet.Connect) {
	c := s.connectMQTT(conn, connect)
	defer c.Close()
	s.exchangeMQTT(c, retained("visit/now"), 1)
	if p := s.exchangeMQTT(c, mqttclient.Subscribe("visit/+", 0), 2); string(p.Topic) != "visit/now" {
		s.Fatalf("got %v instead of the retained message", p)
	}
	s.exchangeMQTT(c, mqttclient.Unsubscribe("visit/+"), 1)
}

func (s *site) useSTOMP(conn net.Conn) {
	c := stompclient.New(conn)
	defer c.Close()
	_, err := c.Connect("login:guest", "passcode:guest")
	s.must(err)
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

func (s *site) useStream() {
	c := rawstream.Dial(s.T, s.stream, "visitor")
	defer c.Close()
	c.DeclarePublisher("probe-super-0", "")
	c.Publish(1)
	c.StoreOffset("probe-super-0", "visitor", 0)
	c.Subscribe(0, "probe-super-0", 0)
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
