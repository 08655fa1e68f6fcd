//go:build system

package sim

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

// A closing consumer of an auto-delete queue is canceled first, and its messages are requeued only after the check for other consumers.
// The standby consumer must not get newer messages in between.
func TestSuccessorKeepsTheOrderOfAnAutoDeleteQueue(t *testing.T) {
	// Each function starts a consumer on the first node that takes message 1, and returns a function that closes it.
	for name, start := range map[string]func(*testing.T, *Cluster) func(){
		"AMQP 0-9-1": func(t *testing.T, c *Cluster) func() {
			k := c.Connect("active", c.Machines[0])
			k.Must(&wire.BasicQos{PrefetchCount: 1}, &wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
			if got := k.Deliveries(1, 5*time.Second); got != "1" {
				t.Fatalf("the active consumer has %q", got)
			}
			return func() { k.Must(&wire.ChannelClose{ReplyCode: 200}) }
		},
		"AMQP 1.0": func(t *testing.T, c *Cluster) func() {
			k, _ := receiver10(t, c, 0, queueSource10("q"), wire10.SenderUnsettled)
			k.Credit(0, 0, 1)
			amqp10test.Expect[*wire10.Flow](k)
			k.ExpectBodies("1")
			return func() { k.Close() }
		},
	} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				p := c.Connect("p", c.Machines[1])
				p.Must(&wire.ConfirmSelect{},
					&wire.QueueDeclare{Queue: "q", Durable: true, AutoDelete: true, Arguments: wire.Table{"x-single-active-consumer": true}})
				p.PublishTo("q", numbers(1, 3)...)
				p.AwaitConfirms(5 * time.Second)
				closeActive := start(t, c)
				standby := c.Connect("standby", c.Machines[2])
				standby.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
				closeActive()
				if got := standby.Deliveries(3, 5*time.Second); got != "1* 2 3" {
					t.Errorf("the standby consumer has %q, want the requeued message first", got)
				}
			})
		})
	}
}
