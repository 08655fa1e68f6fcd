//go:build long

package streams

import (
	"encoding/json"
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/mqttclient"
	"github.com/warrenmq/warren/test/stompclient"
)

// mixedCount is the number of messages that publishMixed publishes.
const mixedCount = 90

// publishMixed publishes 15 single messages, and then 15 in sub-batches of each codec.
func (c goClient) publishMixed() {
	c.publish(nil, numbered(0, 15))
	for i, compression := range codecs {
		c.publish(subBatches(compression), numbered(15*i+15, 15*i+30))
	}
}

func channel(t *testing.T, n *cluster.Node) *amqp091.Channel {
	conn, err := amqp091.Dial("amqp://guest:guest@" + n.AMQP)
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	check(t, err)
	check(t, ch.Qos(7, 0, false))
	return ch
}

func session(t *testing.T, n *cluster.Node) *amqp10.Session {
	conn, err := amqp10.Dial(limited(t), "amqp://guest:guest@"+n.AMQP, nil)
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	s, err := conn.NewSession(limited(t), nil)
	check(t, err)
	return s
}

func stomp(t *testing.T, n *cluster.Node) *stompclient.Client {
	c, err := stompclient.Dial(n.STOMP, timeout)
	check(t, err)
	t.Cleanup(func() { c.Close() })
	check(t, c.Conn.SetDeadline(time.Now().Add(timeout)))
	return c
}

func dial(t *testing.T, address string) net.Conn {
	conn, err := net.DialTimeout("tcp", address, timeout)
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	check(t, conn.SetDeadline(time.Now().Add(timeout)))
	return conn
}

func mqtt(t *testing.T, n *cluster.Node) *mqttclient.Client {
	c := mqttclient.New(dial(t, n.MQTT), 5)
	connect := mqttclient.Clean(unique(t))
	connect.User, connect.Password, connect.HasUser, connect.HasPassword = "guest", "guest", true, true
	_, err := c.Connect(connect)
	check(t, err)
	return c
}

func expectMQTT(t *testing.T, c *mqttclient.Client, want packet.Type) mqttclient.Packet {
	t.Helper()
	p, err := c.Next()
	check(t, err)
	if p.Type != want {
		t.Fatalf("got %v, want %v", p, want)
	}
	return p
}

// expectNumbered checks the offset, message ID and body of the messages from first on, which next returns one by one.
func expectNumbered(t *testing.T, first int, next func() (offset, id any, body []byte)) {
	t.Helper()
	for i := first; i < mixedCount; i++ {
		offset, id, body := next()
		got, want := fmt.Sprintf("%v %v %s", offset, id, body), fmt.Sprintf("%d id-%[1]d %[1]d", i)
		if got != want {
			t.Fatalf("got offset, ID and body %q, want %q", got, want)
		}
	}
}

func shovel(t *testing.T, n *cluster.Node, source, destination string) {
	api(t, n, "PUT", "parameters/shovel/%2F/"+unique(t), fmt.Sprintf(
		`{"value":{"src-uri":"amqp://","src-queue":%q,"src-consumer-args":{"x-stream-offset":"first"},"dest-uri":"amqp://",%s}}`, source, destination))
}

func TestOtherProtocolsReadStreamEntries(t *testing.T) {
	const inside = 33 // an offset inside a compressed sub-batch
	w := start(t, cluster.Options{})
	c := declare(t, plain(t, "n1", w.Nodes[0].Stream))
	c.publishMixed()
	for _, n := range w.Nodes {
		for _, first := range []int{0, inside} {
			t.Run(fmt.Sprint("AMQP 0-9-1 on ", n.Name, " from ", first), func(t *testing.T) {
				deliveries, err := channel(t, n).Consume(c.name, "", false, false, false, false, amqp091.Table{"x-stream-offset": first})
				check(t, err)
				expectNumbered(t, first, func() (any, any, []byte) {
					d := take(t, "a delivery", deliveries)
					check(t, d.Ack(false))
					return d.Headers["x-stream-offset"], d.MessageId, d.Body
				})
			})
			t.Run(fmt.Sprint("AMQP 1.0 on ", n.Name, " from ", first), func(t *testing.T) {
				filter := amqp10.NewLinkFilter("rabbitmq:stream-offset-spec", 0, uint64(first))
				receiver, err := session(t, n).NewReceiver(limited(t), "/queues/"+c.name, &amqp10.ReceiverOptions{Credit: 7, Filters: []amqp10.LinkFilter{filter}})
				check(t, err)
				expectNumbered(t, first, func() (any, any, []byte) {
					m, err := receiver.Receive(limited(t), nil)
					check(t, err)
					check(t, receiver.AcceptMessage(limited(t), m))
					return m.Annotations["x-stream-offset"], m.Properties.MessageID, m.GetData()
				})
			})
			t.Run(fmt.Sprint("STOMP on ", n.Name, " from ", first), func(t *testing.T) {
				client := stomp(t, n)
				check(t, client.Send("SUBSCRIBE", nil, "destination:/amq/queue/"+c.name, "id:1", "ack:client", "prefetch-count:100",
					fmt.Sprint("x-stream-offset:offset=", first)))
				expectNumbered(t, first, func() (any, any, []byte) {
					f, err := client.Expect("MESSAGE")
					check(t, err)
					return f.Header("x-stream-offset"), f.Header("amqp-message-id"), f.Body
				})
			})
		}
		t.Run("browsing on "+n.Name, func(t *testing.T) {
			var page struct {
				Messages []struct {
					Payload    string
					Properties struct {
						ID string `json:"message_id"`
					}
				}
			}
			check(t, json.Unmarshal(api(t, n, "GET", "warren/queues/%2F/"+c.name+"/messages?limit=500", ""), &page))
			messages := page.Messages
			if len(messages) != mixedCount {
				t.Fatalf("got %d messages, want %d", len(messages), mixedCount)
			}
			i := -1
			expectNumbered(t, 0, func() (any, any, []byte) { i++; return i, messages[i].Properties.ID, []byte(messages[i].Payload) })
		})
		t.Run("find_message on "+n.Name, func(t *testing.T) {
			for i := 3; i < mixedCount; i += 15 {
				found := ctl(t, n, "find_message", "--message-id", fmt.Sprint("id-", i), "--formatter", "json")
				if strings.Count(found, `"in_stream"`) != 1 {
					t.Errorf("message %d is not found exactly once: %s", i, found)
				}
			}
		})
	}
	t.Run("shovel to a stream", func(t *testing.T) {
		destination := declare(t, plain(t, "n2", w.Nodes[1].Stream))
		shovel(t, w.Nodes[1], c.name, fmt.Sprintf(`"dest-queue":%q,"dest-predeclared":true`, destination.name))
		destination.read(at.First()).expect(t, 0, mixedCount)
	})
	t.Run("shovel to MQTT", func(t *testing.T) { // MQTT clients cannot consume from a stream
		client := mqtt(t, w.Nodes[2])
		check(t, client.Send(mqttclient.Subscribe("copies", 0)))
		expectMQTT(t, client, packet.SUBACK)
		shovel(t, w.Nodes[2], c.name, `"dest-exchange":"amq.topic","dest-exchange-key":"copies"`)
		for i := range mixedCount {
			p := expectMQTT(t, client, packet.PUBLISH)
			if string(p.Payload) != strconv.Itoa(i) {
				t.Fatalf("got %v, want message %d", p, i)
			}
		}
	})
}

func TestStreamClientsReadOtherProtocols(t *testing.T) {
	w := start(t, cluster.Options{})
	c := declare(t, plain(t, "n1", w.Nodes[0].Stream))
	in := c.read(at.First())
	expect := func(body, exchange, key string, property any) {
		t.Helper()
		d := take(t, body, in)
		got := fmt.Sprintln(string(d.GetData()), d.Annotations["x-exchange"], d.Annotations["x-routing-key"], d.ApplicationProperties["p"])
		want := fmt.Sprintln(body, exchange, key, property)
		if got != want {
			t.Errorf("got body, exchange, key and property %q, want %q", got, want)
		}
	}
	ch := channel(t, w.Nodes[0])
	check(t, ch.QueueBind(c.name, "sensors.#", "amq.topic", false, nil))
	check(t, ch.Publish("", c.name, false, false, amqp091.Publishing{Body: []byte("AMQP 0-9-1"), Headers: amqp091.Table{"p": "v"}}))
	expect("AMQP 0-9-1", "", c.name, "v")

	sender, err := session(t, w.Nodes[1]).NewSender(limited(t), "/queues/"+c.name, nil)
	check(t, err)
	check(t, sender.Send(limited(t), &amqp10.Message{Data: [][]byte{[]byte("AMQP 1.0")}, ApplicationProperties: map[string]any{"p": "v"}}, nil))
	expect("AMQP 1.0", "", c.name, "v")

	check(t, stomp(t, w.Nodes[2]).Send("SEND", []byte("STOMP"), "destination:/topic/sensors.a", "p:v"))
	expect("STOMP", "amq.topic", "sensors.a", "v")

	check(t, mqtt(t, w.Nodes[1]).Send(mqttclient.Publish(1, "sensors/b", "MQTT", 1)))
	expect("MQTT", "amq.topic", "sensors.b", nil)
}
