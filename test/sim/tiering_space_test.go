//go:build system

package sim

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/restore"
)

// These sizes have the same ratio to the simulation's log segments as a disk of 640 MiB and the default size of a segment file.
const (
	tightDiskBytes = 20 * segmentBytes
	tightFileBytes = 2 * segmentBytes
	tightBodyBytes = segmentBytes / 32
)

// tightDisk reports the free space of a disk of tightDiskBytes.
type tightDisk struct {
	ampleResources
	machine *Machine
}

func (d tightDisk) DiskFree() (uint64, error) {
	free := tightDiskBytes - d.machine.files().Used()
	if free <= 0 {
		d.machine.c.failure("%s has filled its disk", d.machine.Name)
	}
	return uint64(max(free, 0)), nil
}

// onTightDisks runs f in a cluster in which all streams are tiered.
func onTightDisks(t *testing.T, nodes int, limit string, f func(c tieredCluster)) {
	onSomeTightDisks(t, nodes, nodes, limit, f)
}

// onSomeTightDisks is like onTightDisks, but only the last nodes have a tight disk.
func onSomeTightDisks(t *testing.T, nodes, tight int, limit string, f func(c tieredCluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		diskLimit, err := alarm.ParseDiskFreeLimit(limit)
		if err != nil {
			t.Fatal(err)
		}
		c := tieredCluster{NewCluster(t, *seed, nodes), t}
		defer c.finish(t)
		c.limits = shortLogs
		withObjectStore(newObjectStore(*seed), func(cfg *node.Config) {
			cfg.DiskFreeLimit, cfg.MaxMessageBytes = diskLimit, segmentBytes/2
			cfg.World.SegmentLimits = group.SegmentLimits{Bytes: tightFileBytes, MinBytes: tightBodyBytes}
			for _, m := range c.Machines[nodes-tight:] {
				if m.Name == cfg.Name {
					cfg.World.Resources = func(...string) alarm.Resources { return tightDisk{machine: m} }
				}
			}
		})(c.Cluster)
		c.Start()
		if !c.AwaitReady(time.Minute) || !c.Await(time.Minute, "all groups have their preferred leaders", c.settled) {
			t.FailNow()
		}
		c.change(c.Machines[0], http.MethodPut, "/api/policies/%2F/tiering",
			`{"pattern":".","apply-to":"streams","definition":{"local-max-length-bytes":1000}}`)
		f(c)
	})
}

// fillStreams publishes three times the size of a disk to some streams in turn. It calls blocked once a confirm takes a minute.
func (c tieredCluster) fillStreams(streams int, blocked func()) {
	p := c.Publisher("p", c.Machines[0])
	defer p.Abort()
	for i := range streams {
		p.Must(&wire.QueueDeclare{Queue: fmt.Sprint("s", i), Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}})
	}
	for n := range 3 * tightDiskBytes / tightBodyBytes {
		p.PublishTo(fmt.Sprint("s", n%streams), strings.Repeat("x", tightBodyBytes))
		for began := time.Now(); blocked != nil && p.Confirmed() <= n; time.Sleep(10 * time.Millisecond) {
			if time.Since(began) > time.Minute {
				blocked()
				blocked = nil
			}
		}
		p.AwaitConfirms(5 * time.Minute)
	}
	if blocked != nil {
		c.t.Error("the publisher was never blocked")
	}
}

func TestTieringEndsTheDiskAlarmOfAnOutage(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		for _, limit := range []string{"1", "0"} {
			t.Run(fmt.Sprintf("%d nodes, limit %s", nodes, limit), func(t *testing.T) {
				onTightDisks(t, nodes, limit, func(c tieredCluster) {
					heal := c.objects.fail("down", nil)
					c.fillStreams(1, func() {
						c.awaitReport(c.Machines[0], "/api/warren/stuck", "Tiering is stuck. Resolve the finding object_store_failing")
						heal()
					})
				})
			})
		}
	}
}

// The disk is full before any stream has enough messages for a regular segment file.
func TestTieringEndsADiskAlarmThatManyShortStreamsCause(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			onTightDisks(t, nodes, "1", func(c tieredCluster) { c.fillStreams(tightDiskBytes/tightFileBytes+2, nil) })
		})
	}
}

// The alarm blocks no publisher, and the streams are too short for regular segment files.
func TestTieringEndsTheDiskAlarmOfOneReplica(t *testing.T) {
	onSomeTightDisks(t, 3, 1, "1", func(c tieredCluster) {
		p := c.Publisher("p", c.Machines[0])
		defer p.Abort()
		alarmed := func() bool {
			return strings.Contains(c.Machines[2].request(http.MethodGet, "/api/nodes", "").Body.String(), `"disk_free_alarm":true`)
		}
		for i := 0; !alarmed(); i++ {
			name := fmt.Sprint("s", i)
			p.Must(&wire.QueueDeclare{Queue: name, Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}})
			for range tightFileBytes / 2 / tightBodyBytes {
				p.PublishTo(name, strings.Repeat("x", tightBodyBytes))
			}
			p.AwaitConfirms(time.Minute)
			time.Sleep(2 * time.Second)
		}
		c.awaitReport(c.Machines[0], "/api/warren/stuck", "above its disk limit for the next files of tiered streams")
		c.Await(3*time.Minute, "the alarm ends", func() bool {
			time.Sleep(time.Second)
			return !alarmed()
		})
	})
}

func TestATieredStreamThatIsLargerThanTheDiskIsRestored(t *testing.T) {
	onTightDisks(t, 1, "1", func(c tieredCluster) {
		const messages = 3 * tightDiskBytes / 8192
		defer c.objects.fail("slow", nil)()
		n := restoreNode{m: c.Machines[0], uploaded: func(int) error {
			time.Sleep(10 * time.Millisecond)
			return nil
		}}
		r, _, err := n.restore(c.t, numberedBackup(c.t, backup.KindStream, `{"x-queue-type":"stream"}`, messages), restore.Options{})
		if err != nil || r.Messages != messages {
			c.t.Errorf("the restore returned %+v, %v", r, err)
		}
	})
}
