//go:build system

package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

const queueLostReason = "deleted while this node was unreachable"

func TestNodeClosesTheConnectionsWhoseQueuesItHasLost(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		t.Run(fmt.Sprint("snapshot ", snapshot), func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				durable(c, "durable", 2)
				lost, kept, remote := waitingOn(t, c.Machines[2]).withTransientQueues(), waitingOn(t, c.Machines[2]), waitingOn(t, c.Machines[0])
				lost.amqp091("creator", &wire.QueueDeclare{Queue: "q"})
				lost.amqp091("second declarer", &wire.QueueDeclare{Queue: "q"})
				lost.amqp091("consumer", &wire.BasicConsume{Queue: "q"})
				lost.amqp091("poller", &wire.BasicGet{Queue: "q"})
				lost.amqp091("direct reply-to", &wire.BasicConsume{Queue: "amq.rabbitmq.reply-to", NoAck: true})
				kept.amqp091("durable consumer", &wire.BasicConsume{Queue: "durable"})
				kept.amqp091("monitor", &wire.QueueDeclare{Queue: "q", Passive: true})
				kept.amqp091("deleter", &wire.QueueDeclare{Queue: "d", AutoDelete: true}, &wire.BasicConsume{Queue: "d"}, &wire.QueueDelete{Queue: "d"})
				kept.stream()
				cancelled := remote.amqp091("remote consumer", &wire.BasicConsume{Queue: "q"})
				time.Sleep(time.Second) // the deletion is committed after its response

				heal := c.Isolate(2)
				time.Sleep(30 * time.Second)
				if snapshot {
					outgrowMetaLog(c)
				}
				lost.wantOpen() // pause_minority is off
				if len(cancelled) == 0 {
					t.Error("the consumer on another node was not canceled")
				}
				heal()
				time.Sleep(20 * time.Second)
				// STOMP and MQTT also close a connection whose consumer is canceled, which can come first.
				lost.wantClosed(queueLostReason, "Server cancelled subscription", "have ended")
				kept.wantOpen()
				remote.wantOpen()
				if snapshot && !strings.Contains(c.log.String(), "snapshot sent group=0 ") {
					t.Error("the node has caught up without a snapshot")
				}
			}, withEveryProtocol)
		})
	}
}

// outgrowMetaLog writes enough to make the meta group delete the start of its log.
func outgrowMetaLog(c *Cluster) {
	for i := range 200 {
		c.change(c.Machines[0], "PUT", "/api/global-parameters/filler", fmt.Sprintf(`{"value":"%d%s"}`, i, strings.Repeat("x", 50<<10)))
	}
}

func TestNodeClosesAConsumerWhoseQueueElsewhereWasDeletedAsUnused(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		lost := waitingOn(t, c.Machines[2])
		for _, q := range []*wire.QueueDeclare{
			{Queue: "transient", AutoDelete: true},
			{Queue: "durable", Durable: true, AutoDelete: true},
			{Queue: "expiring", Durable: true, Arguments: wire.Table{"x-expires": int32(2000)}},
		} {
			c.Connect("setup", c.Machines[0]).Must(q)
			lost.amqp091(q.Queue, &wire.BasicConsume{Queue: q.Queue})
		}
		heal := c.Isolate(2)
		time.Sleep(30 * time.Second)
		heal()
		time.Sleep(20 * time.Second)
		lost.wantClosed(queueLostReason)
	})
}

func TestDeletingAQueueRightAfterALeadershipTransferOnlyCancels(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		c.Connect("setup", c.Machines[0]).Must(&wire.QueueDeclare{Queue: "q", Durable: true, AutoDelete: true})
		w := waitingOn(t, c.Machines[2])
		cancelled := w.amqp091("consumer", &wire.BasicConsume{Queue: "q"})
		time.Sleep(5 * time.Second)
		w.check(c.Machines[0].Node().Maintain(t.Context(), true))
		time.Sleep(time.Second)
		c.Connect("deleter", c.Machines[1]).Must(&wire.QueueDelete{Queue: "q"})
		c.Await(5*time.Second, "the consumer is canceled", func() bool { return len(cancelled) > 0 })
		w.wantOpen()
	})
}

func TestShovelRecoversAfterItsNodeHasLostItsQueue(t *testing.T) {
	for name, setting := range map[string]func(*Cluster){"ignore": func(*Cluster) {}, "pause_minority": withPauseMinority} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				s := shovelScript{c, t}
				c.change(c.Machines[0], "PUT", "/api/parameters/shovel/%2F/s", `{"value":{"src-uri":"amqp://","src-exchange":"amq.fanout",`+
					`"src-exchange-key":"k","dest-uri":"amqp://","dest-queue":"dst","reconnect-delay":1}}`)
				s.awaitState("running", "")
				for i, m := range c.Machines {
					resume := c.Pause(i)
					time.Sleep(30 * time.Second)
					resume()
					time.Sleep(20 * time.Second)
					p := c.Publisher("p", m)
					p.mustPublish(&wire.BasicPublish{Exchange: "amq.fanout"}, wire.Properties{}, m.Name)
					p.AwaitConfirms(time.Second)
					s.wantQueue("dst", []string{m.Name})
				}
			}, setting)
		})
	}
}
