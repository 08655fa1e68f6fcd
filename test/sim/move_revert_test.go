//go:build system

package sim

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// The queue has one replica, so each group goes back with one disk. The third node keeps the definitions.
func TestAMovedQueueKeepsItsMessagesWhenDisksGoBack(t *testing.T) {
	for cause, tc := range map[string]struct {
		reverted []int
		want     string
	}{
		"queue_in_two_groups":        {[]int{0}, "1 2 3 4 5 6 1 2 3 4 5 7"},
		"queue_taken_back":           {[]int{0, 1}, "1 2 3 4 5 7"},
		"queue_arrived_without_copy": {[]int{1}, "7"},
	} {
		t.Run(cause, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				m := c.Machines[2]
				fillForMove(c, "q")
				moveByRequest(t, c, "q", `{"node":"n2","replicas":1}`)
				moveByRequest(t, c, "q", `{"node":"n1","replicas":1}`)
				disks := []*disk{c.Machines[0].copyDisk(), c.Machines[1].copyDisk()}
				moveByRequest(t, c, "q", `{"node":"n2","replicas":1}`)
				p := c.Publisher("after", m)
				p.PublishTo("q", "6")
				p.AwaitConfirms(5 * time.Second)
				for _, i := range tc.reverted {
					c.Machines[i].Kill()
				}
				for _, i := range tc.reverted {
					c.Machines[i].replaceDisk(disks[i])
					c.Machines[i].Start()
					time.Sleep(10 * time.Second)
				}
				c.AwaitReady(time.Minute)
				c.Await(time.Minute, "doctor names the cause", func() bool {
					return strings.Contains(m.request(http.MethodGet, "/api/warren/stuck", "").Body.String(), cause)
				})
				time.Sleep(5 * time.Second)
				p = c.Publisher("restored", m)
				p.PublishTo("q", "7")
				p.AwaitConfirms(10 * time.Second)
				k := c.Connect("k", m)
				k.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
				if got := strings.ReplaceAll(k.Deliveries(len(strings.Fields(tc.want)), 10*time.Second), "*", ""); got != tc.want {
					t.Errorf("the consumer has got %q, want %q", got, tc.want)
				}
			})
		})
	}
}
