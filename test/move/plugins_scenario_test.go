//go:build long

package move

import (
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// pluginsConfig turns on the interceptors in both brokers.
const pluginsConfig = `message_interceptors.incoming.set_header_timestamp.overwrite = false
message_interceptors.incoming.set_header_routing_node.overwrite = true
message_interceptors.outgoing.timestamp.enabled = true
`

// pluginClient performs the same operations on RabbitMQ and on Warren.
type pluginClient struct {
	t *testing.T
	*Broker
}

func (c pluginClient) check(err error) {
	c.t.Helper()
	check(c.t, err)
}

// call sends HTTP requests such as `PUT /api/vhosts/v {}`.
func (c pluginClient) call(requests ...string) {
	c.t.Helper()
	for _, request := range requests {
		parts := append(strings.SplitN(request, " ", 3), "")
		c.check(c.Request(parts[0], strings.TrimPrefix(parts[1], "/api/"), parts[2], nil))
	}
}

func (c pluginClient) dial(password string) (*amqp.Connection, error) {
	return amqp.DialConfig("amqp://guest:"+password+"@"+c.Nodes[0].AMQP, amqp.Config{Properties: amqp.Table{"connection_name": "app"}})
}

func (c pluginClient) open() (*amqp.Connection, *amqp.Channel) {
	c.t.Helper()
	conn, err := c.dial("guest")
	c.check(err)
	c.t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	c.check(err)
	return conn, ch
}

func (c pluginClient) declare(ch *amqp.Channel, name string, arguments amqp.Table) {
	c.t.Helper()
	_, err := ch.QueueDeclare(name, true, false, false, false, arguments)
	c.check(err)
}

// observe consumes everything that is published to an exchange.
func (c pluginClient) observe(exchange string) <-chan amqp.Delivery {
	c.t.Helper()
	_, ch := c.open()
	queue := strings.TrimPrefix(exchange, "amq.")
	c.declare(ch, queue, nil)
	messages, err := ch.Consume(queue, "observer", true, false, false, false, nil)
	c.check(err)
	c.check(ch.QueueBind(queue, "#", exchange, false, nil))
	return messages
}

func (c pluginClient) next(messages <-chan amqp.Delivery) amqp.Delivery {
	c.t.Helper()
	select {
	case d := <-messages:
		return d
	case <-time.After(time.Minute):
		c.t.Fatal("no message arrived within a minute")
		return amqp.Delivery{}
	}
}

// events triggers every kind of event and returns the event messages. setDiskLimit sets the node's free disk limit.
func (c pluginClient) events(setDiskLimit func(string) error) (events []amqp.Delivery) {
	messages := c.observe("amq.rabbitmq.event")
	await := func(key string) {
		for {
			if events = append(events, c.next(messages)); events[len(events)-1].RoutingKey == key {
				return
			}
		}
	}
	if _, err := c.dial("wrong"); err == nil {
		c.t.Fatal("a wrong password was accepted")
	}
	conn, ch := c.open()
	c.declare(ch, "q", amqp.Table{"x-max-length": int32(5)})
	c.check(ch.ExchangeDeclare("x", "topic", true, false, false, false, amqp.Table{"alternate-exchange": "ae"}))
	c.check(ch.QueueBind("q", "k", "x", false, amqp.Table{"a": "b"}))
	c.check(ch.Qos(7, 0, false))
	_, err := ch.Consume("q", "tag", false, false, false, false, amqp.Table{"x-priority": int32(1)})
	c.check(err)
	c.check(ch.Cancel("tag", false))
	c.call(
		`PUT /api/policies/%2F/p {"pattern":"^q$","apply-to":"queues","priority":2,"definition":{"message-ttl":1000}}`,
		`DELETE /api/policies/%2F/p`,
		`PUT /api/operator-policies/%2F/o {"pattern":"^none$","apply-to":"queues","priority":0,"definition":{"max-length":1}}`,
		`DELETE /api/operator-policies/%2F/o`,
	)
	_, err = ch.QueueDelete("q", false, false, false)
	c.check(err)
	c.check(ch.ExchangeDelete("x", false, false))
	c.check(ch.Close())
	await("channel.closed")
	c.check(conn.Close())
	await("connection.closed")
	c.call(
		`PUT /api/vhosts/v {"description":"d","tags":"a,b"}`,
		`PUT /api/vhost-limits/v/max-queues {"value":10}`,
		`DELETE /api/vhost-limits/v/max-queues`,
		`PUT /api/users/u {"password":"secret-1","tags":"management"}`,
		`PUT /api/users/u {"password":"secret-2","tags":"monitoring"}`,
		`PUT /api/users/u {"password":"","tags":"monitoring"}`,
		`PUT /api/user-limits/u/max-connections {"value":3}`,
		`DELETE /api/user-limits/u/max-connections`,
		`PUT /api/permissions/v/u {"configure":"c","write":"w","read":"r"}`,
		`PUT /api/topic-permissions/v/u {"exchange":"amq.topic","write":"w","read":"r"}`,
		`DELETE /api/topic-permissions/v/u`,
		`DELETE /api/permissions/v/u`,
		`PUT /api/parameters/federation-upstream/v/up {"value":{"uri":"amqp://user:secret-3@`+c.Nodes[0].AMQP+`"}}`,
		`DELETE /api/parameters/federation-upstream/v/up`,
		`PUT /api/global-parameters/g {"value":{"a":1}}`,
		`DELETE /api/global-parameters/g`,
		`DELETE /api/users/u`,
		`DELETE /api/vhosts/v`,
	)
	c.check(setDiskLimit("900000GB"))
	await("alarm.set")
	c.check(setDiskLimit("1MB"))
	await("alarm.cleared")
	return events
}

// traces publishes, gets and consumes messages while tracing is on. It returns the messages and their traces.
func (c pluginClient) traces() (received, traces []amqp.Delivery) {
	messages := c.observe("amq.rabbitmq.trace")
	_, ch := c.open()
	c.declare(ch, "traced", nil)
	c.check(ch.QueueBind("traced", "k", "amq.direct", false, nil))
	c.check(ch.Confirm(false))
	publish := func(key string, m amqp.Publishing) {
		confirm, err := ch.PublishWithDeferredConfirm("amq.direct", key, false, false, m)
		c.check(err)
		confirm.Wait()
		traces = append(traces, c.next(messages))
	}
	c.call(`PUT /api/vhosts/%2F {"tracing":true}`)
	publish("k", amqp.Publishing{
		Body: []byte("one"), ContentType: "text/plain", DeliveryMode: 2, Priority: 3, MessageId: "id", Timestamp: time.Unix(1000, 0), Expiration: "600000",
		Headers: amqp.Table{"h": int16(1), "CC": []any{"c"}, "BCC": []any{"b"}, "timestamp_in_ms": int64(5), "x-routed-by": "me"},
	})
	got, _, err := ch.Get("traced", false)
	c.check(err)
	received, traces = append(received, got), append(traces, c.next(messages))
	c.check(got.Reject(true))
	deliveries, err := ch.Consume("traced", "", true, false, false, false, nil)
	c.check(err)
	received, traces = append(received, c.next(deliveries)), append(traces, c.next(messages))
	publish("nowhere", amqp.Publishing{Body: []byte("two")})
	c.call(`PUT /api/vhosts/%2F {"tracing":false}`)
	return received, traces
}
