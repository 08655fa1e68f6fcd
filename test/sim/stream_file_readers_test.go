//go:build system

package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cmd/node"
)

// Browsing, a shovel and a consumer on a node without a replica all read messages that are in segment files. Federation cannot read a
// stream: policies do not federate one, and a stream refuses a link's consumer priority.
func TestEveryKindOfReaderReadsSegmentFiles(t *testing.T) {
	const n = 60
	want := numbers(1, n)
	all := strings.Join(want, " ")
	directed(t, func(t *testing.T, c *Cluster) {
		p := c.Publisher("p", c.Machines[0])
		p.Must(&wire.QueueDeclare{Queue: "s", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}})
		for _, body := range want {
			p.PublishTo("s", body)
			time.Sleep(2 * time.Millisecond)
		}
		p.AwaitConfirms(time.Minute)
		holder := c.Leads("s")
		c.Await(30*time.Second, "the only replica has 4 segment files", func() bool { return len(segmentFilesOn(c.Machines[holder])) >= 4 })

		for _, m := range c.Machines {
			if got := p.browsed(m, "s"); got != all {
				t.Errorf("browsing through %s shows %s", m.Name, got)
			}
		}

		shovel := shovelScript{c, t}
		shovel.set(`"src-uri":"amqp://","src-queue":"s","dest-uri":"amqp://","dest-queue":"dst","src-consumer-args":{"x-stream-offset":"first"}`)
		shovel.awaitState("running", "")
		shovel.wantQueue("dst", want)

		other := c.Machines[c.other(holder)]
		for from, want := range map[any]string{"first": all, int64(25): strings.Join(want[25:], " "), "1h": all} {
			k := readStream(c, "remote", other, from, 1000)
			if got := k.Deliveries(len(strings.Fields(want)), time.Second); got != want {
				t.Errorf("from %v, a node without a replica delivers %s", from, got)
			}
			k.Abort()
		}
		if files := segmentFilesOn(other); len(files) > 0 {
			t.Errorf("the other node has the files %v, so its reads may have been local", files)
		}
	}, func(c *Cluster) {
		c.configure = func(cfg *node.Config) { cfg.Replicas, cfg.World.SegmentLimits = 1, group.SegmentLimits{Bytes: 20} }
	})
}

func segmentFilesOn(m *Machine) []string {
	names, err := m.running().files.ReadDir("/data/log/streams")
	if err != nil {
		return nil
	}
	return names
}
