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

// The disks are copied at different moments. After the revert, the publishers reuse the IDs that no copy has.
func TestFeaturesKeepNewMessagesAfterDisksGoBack(t *testing.T) {
	for name, reverted := range map[string]int{"a majority": 2, "all": 3} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				setup := c.Connect("setup", c.Machines[0])
				setup.Must(&wire.QueueDeclare{Queue: "deduplicated", Durable: true, Arguments: wire.Table{"x-message-deduplication": true}})
				setup.Abort()
				durable(c, "scheduled", 1)
				durable(c, "debit", 1)
				durable(c, "credit", 2)
				var disks []*disk
				for i, m := range c.Machines[:reverted] {
					publishWithFeatures(c, fmt.Sprint("copied", i))
					disks = append(disks, m.copyDisk())
				}
				publishWithFeatures(c, "reused")

				for _, m := range c.Machines {
					m.Kill()
				}
				for i, d := range disks {
					c.Machines[i].replaceDisk(d)
				}
				c.Machines[0].Start()
				c.Machines[1].Start()
				awaitReadiness(t, c.Machines[0])
				awaitReadiness(t, c.Machines[1])
				want := publishWithFeatures(c, "reused", 0, 1)
				c.Machines[2].Start() // the newest disk comes too late
				if !c.AwaitReady(time.Minute) || !c.awaitConverged() {
					return
				}
				want = append(want, publishWithFeatures(c, "new")...)

				c.Machines[0].Kill()
				time.Sleep(2 * revertTestDelay)
				for _, queue := range []string{"deduplicated", "scheduled", "debit", "credit"} {
					k := c.Connect(queue, c.Machines[2])
					k.Must(&wire.BasicConsume{Queue: queue, ConsumerTag: "c"})
					time.Sleep(5 * time.Second)
					got := strings.Fields(strings.ReplaceAll(k.Deliveries(0, time.Second), "*", ""))
					got = slices.DeleteFunc(got, func(id string) bool { return strings.HasPrefix(id, "copied") })
					if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
						t.Errorf("queue %s has %v, want %v", queue, got, want)
					}
				}
			})
		})
	}
}

// revertTestDelay is long enough that messages are still scheduled at the next fault.
const revertTestDelay = 20 * time.Second

// publishWithFeatures sends one message for each queue through each given machine, or through all machines. It returns their IDs.
func publishWithFeatures(c *Cluster, prefix string, machines ...int) (ids []string) {
	if len(machines) == 0 {
		machines = []int{0, 1, 2}
	}
	for _, i := range machines {
		id := fmt.Sprint(prefix, "-n", i+1)
		p := c.Publisher(id, c.Machines[i])
		p.publishIDs("", "deduplicated", nil, id, id)
		p.publishIDs("", "scheduled", wire.Table{"x-deliver-at": time.Now().Add(revertTestDelay).UnixMilli()}, id)
		p.AwaitConfirms(20 * time.Second)
		p.Abort()
		tx := c.Connect("transaction "+id, c.Machines[i])
		tx.Must(&wire.TxSelect{})
		tx.PublishTo("debit", id)
		tx.PublishTo("credit", id)
		tx.Must(&wire.TxCommit{})
		tx.Abort()
		ids = append(ids, id)
	}
	return ids
}
