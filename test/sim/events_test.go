//go:build system

package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/plugins"
)

// observed waits briefly and then drains the queue "observer". For each message, it returns the routing key and the values of the given
// headers. The result is sorted.
func (s *Script) observed(m *Machine, headers ...string) string {
	s.tb.Helper()
	time.Sleep(time.Second)
	var messages []struct {
		RoutingKey string `json:"routing_key"`
		Properties struct{ Headers map[string]any }
	}
	s.api(m, "POST", "/api/queues/%2F/observer/get", `{"count":100,"ackmode":"ack_requeue_false","encoding":"auto"}`, &messages)
	var list []string
	for _, message := range messages {
		text := message.RoutingKey
		for _, name := range headers {
			if v, ok := message.Properties.Headers[name]; ok {
				text += fmt.Sprint(" ", v)
			}
		}
		list = append(list, text)
	}
	slices.Sort(list)
	return strings.Join(list, ", ")
}

func TestEachEventIsPublishedOnceClusterWide(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		observer, app := c.Connect("observer", c.Machines[0]), c.Connect("app", c.Machines[1])
		observer.Must(&wire.QueueDeclare{Queue: "observer", Durable: true})
		for _, key := range []string{"queue.*", "exchange.*", "consumer.*", "permission.*", "user.*", "user.password.*"} {
			observer.Must(&wire.QueueBind{Queue: "observer", Exchange: "amq.rabbitmq.event", RoutingKey: key})
		}
		expect := func(want string) {
			t.Helper()
			if got := observer.observed(c.Machines[0], "name", "user_who_performed_action"); got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		}
		app.Must(&wire.QueueDeclare{Queue: "auto", Durable: true, AutoDelete: true}, &wire.ExchangeDeclare{Exchange: "x", Type: "fanout", Durable: true, AutoDelete: true},
			&wire.QueueBind{Queue: "auto", Exchange: "x"}, &wire.BasicConsume{Queue: "auto", ConsumerTag: "c"},
			&wire.QueueDeclare{Queue: "expiring", Durable: true, Arguments: wire.Table{"x-expires": int32(1500)}})
		expect("consumer.created guest, exchange.created x guest, queue.created auto guest, queue.created expiring guest")
		app.Abort()
		time.Sleep(3 * time.Second)
		expect("consumer.deleted guest, exchange.deleted x rmq-internal, queue.deleted auto rmq-internal, queue.deleted expiring rmq-internal")

		c.change(c.Machines[1], "PUT", "/api/users/u", `{"password":"p","tags":""}`)
		c.change(c.Machines[2], "PUT", "/api/permissions/%2F/u", `{"configure":"","write":"","read":""}`)
		c.change(c.Machines[1], "PUT", "/api/users/u", `{"password_hash":"","tags":""}`)
		c.change(c.Machines[1], "DELETE", "/api/users/u", "")
		c.Connect("owner", c.Machines[1]).Must(&wire.QueueDeclare{Queue: "exclusive", Exclusive: true})
		expect("permission.created rmq-cli, permission.deleted rmq-cli, queue.created exclusive guest, " +
			"user.created u rmq-cli, user.deleted u rmq-cli, user.password.cleared u rmq-cli")

		c.Machines[1].Kill()
		time.Sleep(15 * time.Second)
		c.Machines[1].Start() // the node replays the changes above, but must not emit their events again
		c.AwaitReady(time.Minute)
		expect("queue.deleted exclusive rmq-internal")
	}, func(c *Cluster) {
		c.configure = func(cfg *node.Config) { cfg.Protocols.Plugins = []string{plugins.EventExchange} }
	})
}

func TestTheFirehoseCoversAllNodesAndProtocols(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		const path = "/api/warren/vhosts/%2F/tracing"
		first, second, third := c.Machines[0], c.Machines[1], c.Machines[2]
		publisher, consumer := c.Connect("publisher", first), c.Connect("consumer", second)
		publisher.Must(&wire.QueueDeclare{Queue: "observer", Durable: true}, &wire.QueueBind{Queue: "observer", Exchange: "amq.rabbitmq.trace", RoutingKey: "#"},
			&wire.QueueDeclare{Queue: "q", Durable: true})
		consumer.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c", NoAck: true})
		expect := func(want string) {
			t.Helper()
			publisher.PublishTo("q", "m")
			if got := publisher.observed(first, "node"); got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		}
		expect("")
		c.change(third, "PUT", path, "")
		both := "deliver.q " + second.Name + ", publish. " + first.Name
		expect(both)
		expect(both) // reading the traces has produced no new traces

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		device := c.startDevice(ctx, "device", 2, "t")
		device.publish("t", 1)
		if got := publisher.observed(first, "node"); !strings.HasPrefix(got, "deliver.mqtt-") || !strings.HasSuffix(got, third.Name+", publish.amq.topic "+third.Name) {
			t.Errorf("the traces of MQTT are %s", got)
		}
		cancel()

		c.change(third, "DELETE", path+"?node="+second.Name, "")
		expect("publish. " + first.Name)
		for m, want := range map[*Machine]bool{first: true, second: false} {
			var vhost struct{ Tracing bool }
			publisher.api(m, "GET", "/api/vhosts/%2F", "", &vhost)
			if vhost.Tracing != want {
				t.Errorf("%s reports tracing as %v", m.Name, vhost.Tracing)
			}
		}

		third.Stop()
		rec := first.request("PUT", "/api/vhosts/%2F", `{"tracing":false}`)
		if warning := rec.Header().Get("Warning"); rec.Code != 204 || !strings.HasSuffix(warning, ": "+third.Name+`"`) {
			t.Errorf("with a stopped node: %d %s", rec.Code, warning)
		}
		expect("")
	}, withMQTT)
}
