//go:build system

package sim

import (
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/test/chaos/streamconn"
	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/streamclient"
)

// When a leader's connections are refused, its successor confirms messages at once, while the old leader's lease is still valid. The old
// leader must not report its own state as the current one.
func TestADeposedLeaderDoesNotReportAnOldStreamState(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		check := func(err error) {
			if err != nil {
				t.Error(err)
			}
		}
		open := func(machine int) *streamconn.Conn {
			socket, err := c.network.Dialer("clients")(t.Context(), c.Machines[machine].host+":"+workload.StreamPort)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { socket.Close() })
			conn, err := streamconn.Open(socket, time.Minute)
			check(err)
			return conn
		}
		c.Connect("setup", c.Machines[0]).Must(&wire.QueueDeclare{Queue: "s", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}})
		time.Sleep(time.Second)
		old := c.Leads("s")
		publisher, sequence, offset, next := open(c.other(old)), open(old), open(old), open(old)
		publish := func(id uint64) {
			check(publisher.Publish(streamconn.Message(id, []byte("m"))))
			event, err := publisher.Next(time.Now().Add(time.Minute))
			if _, ok := event.(streamconn.Confirmed); !ok {
				t.Fatalf("entry %d got %v, %v instead of a confirm", id, event, err)
			}
		}
		check(publisher.DeclarePublisher("p", "s"))
		publish(1)
		check(open(old).Subscribe("s", streamclient.First, 1, nil)) // connects the old leader's edge, and renews its metadata lease

		var running sync.WaitGroup
		running.Go(func() { c.reject(Fault{Kind: "reject", On: old, For: 2 * time.Second}) })
		time.Sleep(time.Millisecond)
		publish(2)
		check(publisher.StoreOffset("c", "s", 1))
		running.Go(func() {
			if id, err := sequence.QuerySequence("p", "s"); id != 2 || err != nil {
				t.Errorf("the publishing ID is %d, %v; want 2", id, err)
			}
		})
		running.Go(func() {
			if stored, err := publisher.QueryOffset("c", "s"); stored != 1 || err != nil {
				t.Errorf("the new leader reports the offset %d, %v; want 1", stored, err)
			}
			if stored, err := offset.QueryOffset("c", "s"); stored != 1 || err != nil {
				t.Errorf("the old leader reports the offset %d, %v; want 1", stored, err)
			}
		})
		check(next.Subscribe("s", streamclient.Next, 1, nil))
		running.Wait()
		publish(3)
		event, err := next.Next(time.Now().Add(time.Minute))
		if chunk, _ := event.(streamconn.Chunk); chunk.First != 2 {
			t.Errorf("a subscription from next got %+v, %v; want offset 2", event, err)
		}
	}, func(c *Cluster) { c.protocols = []string{workload.Streams} })
}
