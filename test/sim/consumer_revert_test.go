//go:build system

package sim

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// The stream's only replica is on n1, and its consumer is on n3. That node returns when the stream has grown beyond the consumer's offset.
func TestAStreamConsumerIsCanceledOnlyIfItsStreamHasGoneBack(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		host, edge := c.Machines[0], c.Machines[2]
		c.Connect("setup", host).Must(singleReplica("s", "stream"))
		publish := func(bodies ...string) {
			p := c.Publisher("p"+bodies[0], host)
			p.PublishTo("s", bodies...)
			p.AwaitConfirms(30 * time.Second)
		}
		var canceled atomic.Bool
		k := &Script{tb: t}
		client, err := c.Dial("k", edge, events{deliver: k.deliver, cancelled: func() { canceled.Store(true) }})
		if err != nil {
			t.Fatal(err)
		}
		k.Client = client
		k.Must(&wire.BasicQos{PrefetchCount: 100}, &wire.BasicConsume{Queue: "s", ConsumerTag: "c", Arguments: wire.Table{"x-stream-offset": "first"}})
		publish("1")
		snapshot := host.copyDisk()
		host.Kill()
		host.Start()
		c.AwaitReady(time.Minute)
		publish("2")
		if got := k.Deliveries(2, 30*time.Second); got != "1 2" || canceled.Load() {
			t.Fatalf("after a restart, the consumer has got %q, and is canceled: %v", got, canceled.Load())
		}

		heal := c.Isolate(2)
		host.Kill()
		host.replaceDisk(snapshot)
		host.Start()
		time.Sleep(10 * time.Second)
		publish("3", "4")
		heal()
		c.Await(time.Minute, "the consumer is canceled", canceled.Load)
		c.Await(time.Minute, "doctor names the cause", func() bool {
			return strings.Contains(host.request(http.MethodGet, "/api/warren/stuck", "").Body.String(), "consumer_canceled")
		})
		if got := k.Deliveries(3, 5*time.Second); got != "1 2" {
			t.Errorf("the consumer has got %q, want nothing after the revert", got)
		}
		if got := readStream(c, "again", edge, "first", 100).Deliveries(3, 30*time.Second); got != "1 3 4" {
			t.Errorf("a new consumer has got %q, want 1 3 4", got)
		}
	})
}
