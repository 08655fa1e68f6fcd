//go:build system

package sim

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cmd/node"
	sc "github.com/warrenmq/warren/test/streamclient"
)

// adjustableDisk reports the free space that a test sets.
type adjustableDisk struct {
	ampleResources
	free *atomic.Uint64
}

func (d adjustableDisk) DiskFree() (uint64, error) { return d.free.Load(), nil }

// One node is above its disk limit, but has no room for a segment file.
func TestNodeWithoutSpaceForSegmentFilesHasAnAlarmAndIsNotBackedUp(t *testing.T) {
	const limit, entries, files = 1 << 30, 33, 5
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t, *seed+3, 3)
		defer c.finish(t)
		short := c.Machines[2]
		var free atomic.Uint64
		free.Store(limit + 10)
		diskLimit, err := alarm.ParseDiskFreeLimit("1GiB")
		if err != nil {
			t.Fatal(err)
		}
		c.configure = func(cfg *node.Config) {
			host, _, _ := strings.Cut(cfg.Listen, ":")
			cfg.Protocols.Stream.Listen = host + backupStreamPort
			cfg.World.SegmentLimits, cfg.DiskFreeLimit = group.SegmentLimits{Bytes: 200}, diskLimit
			if cfg.Name == short.Name {
				cfg.World.Resources = func(...string) alarm.Resources { return adjustableDisk{free: &free} }
			}
		}
		c.Start()
		if !c.AwaitReady(time.Minute) || !c.awaitConverged() {
			t.FailNow()
		}
		alarmed := func() bool {
			return strings.Contains(string(restoreNode{m: short}.must(t, "GET", "/api/nodes/"+short.Name, "")), `"disk_free_alarm":true`)
		}
		if alarmed() {
			t.Fatal("a disk alarm before any file is missing")
		}
		s := openStreamSession(t, c, c.Machines[0])
		defer s.Close()
		s.do(sc.Create, "events", sc.Map{})
		s.do(sc.DeclarePublisher, uint8(0), "writer", "events")
		for id := range uint64(entries) {
			s.publish(id + 1)
		}
		time.Sleep(time.Minute)
		if !alarmed() {
			t.Error("no disk alarm on the node that lacks files")
		}
		want := restorable(t, restoreNode{m: c.Machines[0]}.must(t, "GET", "/api/warren/backup", ""))
		if got := takeBackup(short, "", nil); got.Code != http.StatusOK || restorable(t, got.Body.Bytes()) != want {
			t.Errorf("the backup through %s has status %d, or differs from that of a complete node", short.Name, got.Code)
		}
		free.Store(2 * limit)
		awaitSegmentFiles(c, files)
		c.Await(10*time.Second, "the alarm clears", func() bool { return !alarmed() })
	})
}
