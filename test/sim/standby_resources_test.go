//go:build system

package sim

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/test/chaos/promotion"
)

// nodeResources is a part of the response of GET /api/nodes/{name}.
type nodeResources struct {
	Budget    management.MemoryBudget `json:"memory_budget"`
	DiskAlarm bool                    `json:"disk_free_alarm"`
}

func (p pairTest) resources(c region) (r nodeResources) {
	p.Helper()
	p.check(c.site.JSON(p.Context(), 0, http.MethodGet, "/api/nodes/"+c.Machines[0].Name, nil, &r))
	return r
}

func TestABacklogLargerThanTheMemoryBudgetIsCopied(t *testing.T) {
	const smallestBudget, messageBytes, messages = 64 << 20, 6 << 20, 11
	const roundBytes = 64 << 10 // an idle pair still runs rounds
	withSingleNodes(t, func(p pairTest) {
		s := p.east.client()
		s.fillQueue("backlog", nil)
		p.follow()
		idle := []nodeResources{p.resources(p.east), p.resources(p.west)}
		heal := p.cutLink()
		for i := range messages {
			s.PublishTo("backlog", strings.Repeat(string(rune('a'+i)), messageBytes))
			s.AwaitConfirms(time.Minute)
		}
		heal()
		p.catchUp()
		time.Sleep(10 * time.Second)
		for i, c := range []region{p.east, p.west} {
			now := p.resources(c).Budget
			if now.Limit != smallestBudget {
				p.Fatalf("the budget of %s is %d bytes, want %d", c.site.Name, now.Limit, smallestBudget)
			}
			for j, use := range now.Uses {
				was := idle[i].Budget.Uses[j].Bytes
				if use.Name != budget.Caches.String() && (use.Bytes > was+roundBytes || use.Waiting > 0) { // the log's cache stays filled
					p.Errorf("after the copy, %s uses %+v; when idle, it used %d bytes", c.site.Name, use, was)
				}
			}
		}

		p.check(p.west.site.Switchover(p.Context()))
		s = p.west.client()
		for i := range messages {
			s.Must(&wire.BasicGet{Queue: "backlog", NoAck: true})
			if len(s.bodies) != i+1 || s.bodies[i] != strings.Repeat(string(rune('a'+i)), messageBytes) {
				p.Fatalf("message %d is missing or differs", i)
			}
			s.bodies[i] = ""
		}
	}, func(r *regions) {
		for _, c := range []region{r.east, r.west} {
			c.alsoConfigure(func(cfg *node.Config) { cfg.Watermark = alarm.Limit{Bytes: 2 * smallestBudget} })
		}
	})
}

// alarmingDisk reports no free space while its files exceed a size. Writes still succeed, as they do just below a real disk's limit.
type alarmingDisk struct {
	ampleResources
	machine *Machine
	size    *atomic.Int64 // 0: no limit
}

func (d alarmingDisk) DiskFree() (uint64, error) {
	if p, size := d.machine.running(), d.size.Load(); p != nil && size > 0 && p.files.Used() > size {
		return 0, nil
	}
	return d.ampleResources.DiskFree()
}

func TestAStandbyWithADiskAlarmCatchesUpAfterThePrimaryDrains(t *testing.T) {
	var size atomic.Int64
	withSingleNodes(t, func(p pairTest) {
		s := p.east.client()
		s.fillQueue("orders", nil, "1")
		p.follow()
		size.Store(p.west.Machines[0].running().files.Used() + 3<<20)
		p.publishRandom(p.east, "backlog", 4<<20)
		p.catchUp()
		p.west.Await(time.Minute, "the standby has a disk alarm", func() bool { return p.resources(p.west).DiskAlarm })

		heal := p.cutLink()
		p.publishRandom(p.east, "backlog", 9<<20) // more than one round may write despite an alarm
		heal()
		time.Sleep(90 * time.Second)
		if s := p.status(p.west); s.State != standby.Lagging || !strings.Contains(s.LastError, "alarm") {
			p.Errorf("the standby reports %s, want a lag because of the alarm", promotion.Describe(s))
		}

		s.Must(&wire.QueuePurge{Queue: "backlog"})
		s.fillQueue("orders", nil, "2")
		p.catchUp()
		p.expectQueue(p.west, "orders", "1 2")
		p.expectQueue(p.west, "backlog", "")
		p.west.Await(2*time.Minute, "the alarm clears", func() bool { return !p.resources(p.west).DiskAlarm })
	}, func(r *regions) {
		r.west.alsoConfigure(func(cfg *node.Config) {
			cfg.World.Resources = func(...string) alarm.Resources { return alarmingDisk{machine: r.west.Machines[0], size: &size} }
		})
	})
}
