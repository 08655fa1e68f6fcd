//go:build system

package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

func TestAMQP10Shovels(t *testing.T) {
	directed(t, func(t *testing.T, cluster *Cluster) {
		c := shovelScript{cluster, t}
		const password = "s3cr3t"
		remote := fmt.Sprintf("amqp://mover:%s@%s%s", password, c.Machines[1].host, amqpPort)
		end := func(side, uri, address string) string {
			return fmt.Sprintf(`"%s-protocol":"amqp10","%[1]s-uri":%[2]q,"%[1]s-address":%[3]q`, side, uri, address)
		}
		define := func(keys ...string) {
			c.change(c.up(), "PUT", "/api/parameters/shovel/%2F/s", `{"value":{"reconnect-delay":1,`+strings.Join(keys, ",")+`}}`)
		}
		finish := func() { c.await(c.up(), "the shovel finishes", func(s shovelStatus) bool { return s.State == "" }) }

		// Run a shovel from AMQP 0-9-1 to a remote AMQP 1.0 address. Cover every case in which forwarding can fail.
		c.fill(1, 9, 20)
		define(`"src-uri":"amqp://","src-queue":"src","src-delete-after":9`, end("dest", remote, "/exchanges/x"), `"on-unroutable":"keep"`)
		c.awaitState("terminated", "login failed")
		c.change(c.up(), "PUT", "/api/users/mover", `{"password":"`+password+`","tags":""}`)
		c.change(c.up(), "PUT", "/api/permissions/%2F/mover", `{"configure":".*","write":".*","read":".*"}`)
		c.awaitState("terminated", "amqp:not-found")
		c.change(c.up(), "PUT", "/api/exchanges/%2F/x", `{"type":"fanout"}`)
		c.awaitState("flow", "routes to no queue")
		c.change(c.up(), "PUT", "/api/queues/%2F/a", `{"durable":true}`)
		c.change(c.up(), "POST", "/api/bindings/%2F/e/x/q/a", "{}")
		finish()

		// Run a shovel from a remote to a local AMQP 1.0 address. Messages beyond the configured count stay at the source.
		c.change(c.up(), "PUT", "/api/queues/%2F/b", `{"durable":true}`)
		define(end("src", remote, "/queues/a"), `"src-prefetch-count":4,"src-delete-after":7`, end("dest", "amqp://", "/queues/b"))
		finish()
		c.wantQueue("a", numbers(8, 9))

		// Run a shovel from a local AMQP 1.0 address to AMQP 0-9-1. Pausing the shovel drains the credit of its idle link.
		define(end("src", "amqp://", "/queues/b"), `"dest-uri":"amqp://","dest-queue":"dst"`)
		c.await(c.up(), "all is forwarded", func(s shovelStatus) bool { return s.Forwarded == 7 })
		c.change(c.up(), "PUT", "/api/shovels/vhost/%2F/s/pause", "")
		c.awaitState("paused", "")
		c.wantQueue("dst", numbers(1, 7))
		c.wantQueue("b", nil)
		c.wantQueue("src", nil)

		if log := c.log.String(); strings.Contains(log, password) || strings.Contains(log, "timed out while stopping") {
			t.Error("the log has the password, or a shovel did not stop in order")
		}
	})
}

func TestShovelAppliesItsOverridesAndItsLifetime(t *testing.T) {
	directed(t, func(t *testing.T, cluster *Cluster) {
		c := shovelScript{cluster, t}
		c.change(c.up(), "PUT", "/api/queues/%2F/dst", `{"durable":true}`)
		c.change(c.up(), "PUT", "/api/queues/%2F/log", `{"durable":true,"arguments":{"x-queue-type":"stream"}}`)
		c.fill(1, 2, 20)
		c.define(`"src-protocol":"local","src-uri":"amqp://localhost","dest-queue":"log","src-consumer-name":"mover","src-delete-after-duration":"60"`)
		c.await(c.up(), "all is forwarded", func(s shovelStatus) bool { return s.Forwarded == 2 })
		time.Sleep(10 * time.Second)
		var consumers []struct {
			Tag string `json:"consumer_tag"`
		}
		c.get(c.up(), "/api/consumers", &consumers)
		if len(consumers) != 1 || consumers[0].Tag != "mover" {
			t.Errorf("the consumers are %v, want mover", consumers)
		}
		c.await(c.up(), "the lifetime ends", func(s shovelStatus) bool { return s.State == "" })

		c.change(c.up(), "PUT", "/api/parameters/shovel/%2F/s", `{"value":{
			"src-protocol":"amqp10","src-uri":"amqp://","src-address":"/queues/log","src-consumer-args":{"x-stream-offset":1},"src-consumer-name":"reader",
			"dest-protocol":"amqp10","dest-uri":"amqp://","dest-address":"/queues/dst","dest-properties":{"correlation_id":"c"},
			"dest-application-properties":{"region":"eu"},"dest-message-annotations":{"x-via":"s"}}}`)
		c.await(c.up(), "one message is forwarded", func(s shovelStatus) bool { return s.Forwarded == 1 })
		var got []struct {
			Payload    string
			Properties struct {
				CorrelationID string `json:"correlation_id"`
				Headers       map[string]any
			}
		}
		(&Script{tb: t}).api(c.up(), "POST", "/api/queues/%2F/dst/get", `{"count":5,"ackmode":"ack_requeue_false","encoding":"auto"}`, &got)
		if len(got) != 1 || got[0].Payload != numbers(2, 2)[0] {
			t.Fatalf("got %+v, want the second message", got)
		}
		if p := got[0].Properties; p.CorrelationID != "c" || p.Headers["region"] != "eu" || p.Headers["x-via"] != "s" {
			t.Errorf("got the properties %+v", p)
		}
	})
}

func TestAMQP10ShovelSurvivesTheLossOfItsNodeAndWorksWithoutAcks(t *testing.T) {
	directed(t, func(t *testing.T, cluster *Cluster) {
		c := shovelScript{cluster, t}
		define := func(keys string) {
			c.change(c.up(), "PUT", "/api/parameters/shovel/%2F/s", `{"value":{"src-protocol":"amqp10","src-uri":"amqp://","src-address":"/queues/src",
				"dest-protocol":"amqp10","dest-uri":"amqp://","dest-address":"/queues/dst","reconnect-delay":1,`+keys+`}}`)
		}
		setup := c.Connect("setup", c.up())
		setup.Must(&wire.QueueDeclare{Queue: "dst", Durable: true})
		setup.Abort()
		c.fill(1, 20, 20)
		define(`"max-message-rate":5`)
		running := c.await(c.up(), "progress", func(s shovelStatus) bool { return s.Forwarded >= 7 })
		c.Machines[c.owner(running)].Kill()
		c.await(c.up(), "another node runs the shovel", func(s shovelStatus) bool { return s.State == "running" && s.Node != running.Node })
		var moved []string
		c.Await(time.Minute, "all messages have arrived", func() bool {
			moved = append(moved, c.drain("dst")...)
			return !slices.ContainsFunc(numbers(1, 20), func(n string) bool { return !slices.Contains(moved, n) })
		})

		// In no-ack mode, the source has already removed the prefetched messages, so the shovel must forward them before it pauses.
		// Forwarding must not change the AMQP 1.0 bare message, including its user-id.
		c.change(c.up(), "DELETE", "/api/parameters/shovel/%2F/s", "")
		c.awaitState("", "")
		c.drain("src")
		c.drain("dst")
		client := dialFormatClient(t, cluster, c.up())
		defer client.Close()
		for _, id := range numbers(1, 5) {
			client.publish("/queues/src", bare10(id))
		}
		define(`"ack-mode":"no-ack","max-message-rate":0.5,"src-prefetch-count":100`)
		c.await(c.up(), "progress", func(s shovelStatus) bool { return s.Forwarded >= 1 })
		c.change(c.up(), "PUT", "/api/shovels/vhost/%2F/s/pause", "")
		paused := c.awaitState("paused", "")
		if paused.SrcAddress != "/queues/src" || paused.DestAddress != "/queues/dst" {
			t.Errorf("status: %+v", paused)
		}
		client.expect("dst", "1")
		if got := append(c.drain("dst"), c.drain("src")...); !slices.Equal(got, numbers(2, 5)) {
			t.Errorf("the two queues have %v", got)
		}
	})
}
