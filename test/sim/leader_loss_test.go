// This is the one simulation without a build tag, so make test runs it.

package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// Each message must be stored once and in order, and confirms must resume quickly.
func TestLeaderKilledWithBatchesInFlight(t *testing.T) {
	for _, powerLoss := range []bool{false, true} {
		t.Run(fmt.Sprintf("power cut %v", powerLoss), func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				durable(c, "q", 1)
				p := c.Publisher("p", c.Machines[0])
				const rounds, each = 5, 60
				n := 0
				for range rounds {
					if !c.Await(time.Minute, "leadership is back where it belongs", func() bool { return c.Leads("q") == 1 }) {
						return
					}
					leads := c.Machines[1]
					bound := 1500 * time.Millisecond
					for i := range each {
						n++
						p.PublishTo("q", fmt.Sprint(n))
						if i == each/2 {
							if powerLoss {
								bound = 6 * time.Second
								leads.Crash()
							} else {
								leads.Kill()
							}
						}
						time.Sleep(time.Millisecond)
					}
					if took := p.AwaitConfirms(time.Minute); took > bound {
						t.Errorf("confirms pause for %v, want at most %v", took, bound)
					}
					leads.Start()
					c.AwaitReady(30 * time.Second)
				}
				k := c.Connect("k", c.Machines[2])
				k.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
				got := strings.ReplaceAll(k.Deliveries(n, 10*time.Second), "*", "")
				if want := strings.Join(numbers(1, n), " "); got != want {
					t.Errorf("the queue has\n%s\nwant\n%s", got, want)
				}
			})
		})
	}
}
