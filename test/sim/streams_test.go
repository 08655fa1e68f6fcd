//go:build system

package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// readStream consumes a stream.
func readStream(c *Cluster, host string, m *Machine, from any, prefetch uint16) *Script {
	c.tb.Helper()
	k := c.Connect(host, m)
	k.Must(&wire.BasicQos{PrefetchCount: prefetch},
		&wire.BasicConsume{Queue: "s", ConsumerTag: "c", Arguments: wire.Table{"x-stream-offset": from}})
	return k
}

// A stream's leader fails under load. Readers on every node continue in order, without gaps or duplicates. Confirmed
// messages keep their offsets after all nodes lose power.
func TestStreamsSurviveLeaderFailover(t *testing.T) {
	const n = 400
	all := strings.Join(numbers(1, n), " ")
	for _, how := range []string{"kill", "powercut", "isolate", "stop"} {
		t.Run(how, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				setup := c.Connect("setup", c.Machines[1])
				setup.Must(&wire.QueueDeclare{Queue: "s", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}})
				setup.Abort()
				if leads := c.Leads("s"); leads != 1 {
					t.Fatalf("the stream is led by n%d, declared through n2", leads+1)
				}
				eager := readStream(c, "eager", c.Machines[0], "next", 1000)
				slow := readStream(c, "slow", c.Machines[2], "first", 10)
				waiting := readStream(c, "waiting", c.Machines[2], int64(n/2), 1000) // this offset is written after the failover
				p := c.Publisher("p", c.Machines[0])
				answered := 0
				for i, body := range numbers(1, n) {
					p.PublishTo("s", body)
					switch {
					case i != n/2-20:
					case how == "kill":
						c.Machines[1].Kill()
					case how == "powercut":
						c.Machines[1].Crash()
					case how == "stop":
						c.Machines[1].Stop()
					default:
						defer c.Isolate(1)()
					}
					if got := strings.Count(slow.Deliveries(0, 0), " ") + 1; got > answered+5 {
						slow.Ack()
						answered = got
					}
					time.Sleep(2 * time.Millisecond)
				}
				p.AwaitConfirms(time.Minute)
				if leads := c.Leads("s"); leads == 1 && how != "isolate" {
					t.Error("leadership has not moved")
				}
				if got := eager.Deliveries(n, 30*time.Second); got != all {
					t.Errorf("who read from the beginning has\n%s", got)
				}
				if got := waiting.Deliveries(n/2, 30*time.Second); got != strings.Join(numbers(n/2+1, n), " ") {
					t.Errorf("who waited for an offset has\n%s", got)
				}
				for answered < n && c.Await(30*time.Second, "more for who reads slowly", func() bool {
					return strings.Count(slow.Deliveries(0, 0), " ")+1 > answered
				}) {
					answered = strings.Count(slow.Deliveries(0, 0), " ") + 1
					slow.Ack()
				}
				if got := slow.Deliveries(n, time.Second); got != all {
					t.Errorf("who read slowly has\n%s", got)
				}
				if how == "isolate" {
					return
				}
				if !c.restartAll((*Machine).Crash) {
					return
				}
				for _, m := range c.Machines {
					if got := readStream(c, "again-"+m.Name, m, int64(n-10), 1000).Deliveries(10, 30*time.Second); got != strings.Join(numbers(n-9, n), " ") {
						t.Errorf("after all were dark %s reads %s", m.Name, got)
					}
				}
			})
		})
	}
}
