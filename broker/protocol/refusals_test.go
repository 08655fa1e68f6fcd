package protocol_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/wire"
	mc "github.com/warrenmq/warren/test/mqttclient"
	"github.com/warrenmq/warren/test/stompclient"
)

func TestEachRefusalIsCountedOnce(t *testing.T) {
	amqp091 := func(act func(*amqptest.Client)) func(*rig) {
		return func(r *rig) {
			p := r.dial("amqp091")
			c := amqp091Channel(r, p)
			p.listen()
			act(c)
		}
	}
	publish := func(exchange, key string, p wire.Properties) func(*rig) {
		return amqp091(func(c *amqptest.Client) {
			c.Publish(1, &wire.BasicPublish{Exchange: exchange, RoutingKey: key}, p, "x")
		})
	}
	stomp := func(command string, headers ...string) func(*rig) {
		return func(r *rig) {
			p := r.dial("stomp")
			c := stompClient(p)
			p.listen()
			must(0, c.Send(command, nil, headers...))
		}
	}
	mqtt := func(r *rig, send mc.Encodable) {
		p := r.dial("mqtt")
		c := mqttClient(r, p, mc.Clean("c"))
		p.listen()
		must(0, c.Send(send))
	}
	for name, tc := range map[string]struct {
		act  func(*rig)
		want string // kind, reason, virtual host, object
	}{
		"missing exchange": {publish("gone", "", wire.Properties{}), "publish not_found / gone"},
		"no binding":       {publish("amq.direct", "k", wire.Properties{}), "publish unroutable / amq.direct"},
		"missing queue":    {amqp091(func(c *amqptest.Client) { c.Send(1, &wire.BasicConsume{Queue: "queue limit"}) }), "request not_found / queue limit"},
		"unknown tag":      {amqp091(func(c *amqptest.Client) { c.Send(1, &wire.BasicAck{DeliveryTag: 7}) }), "request precondition_failed /"},
		"too large": {amqp091(func(c *amqptest.Client) {
			c.Send(1, &wire.BasicPublish{})
			c.Write([]byte{2, 0, 1, 0, 0, 0, 14, 0, 60, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0xce}) // a content header for 32 MiB
		}), "publish too_large /"},
		"lost without a confirm": {func(r *rig) {
			amqp091Subscriber(r, "k")
			r.Refuse(errors.New("the node is down"))
			publish("", "q", wire.Properties{})(r)
		}, "publish not_stored /"},
		"missing virtual host": {func(r *rig) {
			p := r.dial("stomp")
			r.user.change(func(a *account) { a.noVHost = true })
			must(0, stompclient.New(p).Send("CONNECT", nil, "accept-version:1.2", "login:guest", "passcode:guest", "host:gone"))
			p.listen()
		}, "request vhost_not_found"},
		"wrong password": {func(r *rig) {
			p := r.dial("stomp")
			must(0, stompclient.New(p).Send("CONNECT", nil, "accept-version:1.2", "login:guest", "passcode:old"))
			p.listen()
		}, "request login_failed"},
		"STOMP missing exchange": {stomp("SEND", "destination:/exchange/gone/k"), "publish not_found / gone"},
		"STOMP missing queue":    {stomp("SUBSCRIBE", "id:1", "destination:/amq/queue/gone"), "request not_found / gone"},
		"STOMP topic":            {stomp("SEND", "destination:/topic/news"), ""},
		"AMQP 1.0 missing queue": {func(r *rig) {
			amqp10test.New(r.t, r.dial("amqp10")).ConnectJMS("client").Consume(0, "sub", amqp10test.JMSSource("/queues/gone", ""))
		}, "request not_found / gone"},
		"AMQP 1.0 invalid message": {func(r *rig) {
			p := r.dial("amqp10")
			c := amqp10test.New(r.t, p).Connect()
			c.AttachSender(0, "/exchanges/amq.topic/k")
			p.listen()
			c.Publish(0, []byte{0xff})
		}, "publish protocol_error /"},
		"MQTT topic": {func(r *rig) { mqtt(r, &packet.Publish{Topic: []byte("news")}) }, ""},
		"MQTT denied subscription": {func(r *rig) {
			r.user.change(func(a *account) { a.readTopic = "^$" })
			mqtt(r, mc.Subscribe("news", 0))
		}, "request access_refused / amq.topic"},
		"MQTT client ID in use": {func(r *rig) {
			mqttSubscriber(mc.Clean("c"), "", 0)(r, "news")
			mqttSubscriber(mc.Clean("c"), "", 0)(r, "news")
		}, "request client_id_in_use / c"},
	} {
		run(t, name, false, func(t *testing.T, r *rig) {
			tc.act(r)
			time.Sleep(10 * time.Second)
			var got []string
			for _, e := range r.broker.Config().Stats.Refusals.Recent() {
				text := strings.TrimSpace(fmt.Sprintf("%s %s %s %s", e.Kind, e.Reason, e.VHost, e.Queue+e.Exchange+e.Name))
				got = append(got, slices.Repeat([]string{text}, int(e.Count))...)
			}
			if strings.Join(got, "; ") != tc.want {
				t.Errorf("counted %q, want %q", got, tc.want)
			}
		})
	}
}
