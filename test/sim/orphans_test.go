//go:build system

package sim

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// revertMeta stops all nodes, and starts them with their meta group replicas from the given copies.
func (c *Cluster) revertMeta(t *testing.T, copies map[*Machine]*disk) {
	t.Helper()
	for _, m := range c.Machines {
		m.Stop()
	}
	for m, d := range copies {
		m.disk.stores["meta"] = d.stores["meta"]
	}
	c.Start()
	if !c.AwaitReady(time.Minute) {
		t.FailNow()
	}
}

func (c *Cluster) copyAllDisks() map[*Machine]*disk {
	copies := make(map[*Machine]*disk)
	for _, m := range c.Machines {
		copies[m] = m.copyDisk()
	}
	return copies
}

// The meta group loses the declaration of a queue, and in some cases of its queue group too.
func TestAnOrphanIsKeptReportedAndRecovered(t *testing.T) {
	for name, arguments := range map[string]wire.Table{
		"in a known group":      {"x-queue-type": "stream"},
		"in a lost group":       {"x-queue-type": "quorum", "x-quorum-initial-group-size": int32(2)},
		"with a single replica": {"x-queue-type": "quorum", "x-quorum-initial-group-size": int32(1)},
	} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				m := c.Machines[0]
				mustRequest(t, m, http.MethodPut, "/api/vhosts/shop", "{}")
				mustRequest(t, m, http.MethodPut, "/api/permissions/shop/guest", `{"configure":".*","write":".*","read":".*"}`)
				copies := c.copyAllDisks()
				p := c.Publisher("p", m)
				p.fillQueue("payroll", arguments, "1", "2", "3")
				p.Abort()
				c.revertMeta(t, copies)

				p = c.Publisher("p again", m)
				p.fillQueue("payroll", arguments, "4")
				time.Sleep(6 * time.Minute) // longer than the interval of the reconciler's full pass
				p.expectStored(m, "payroll", "4")
				doctor := func() string { return m.request(http.MethodGet, "/api/warren/stuck", "").Body.String() }
				report := doctor()
				id := regexp.MustCompile(`recover_orphaned_queue (\d+)`).FindStringSubmatch(report)
				if id == nil || !strings.Contains(report, "Queue 'payroll' in vhost '/' has 3 messages") {
					t.Fatalf("doctor does not report the orphan: %s", report)
				}
				mustRequest(t, m, http.MethodGet, "/api/warren/backup", "")
				mustRequest(t, m, http.MethodGet, "/api/queues?page=1", "")

				body := fmt.Sprintf(`{"id":%q}`, id[1])
				mustCall(t, m, http.MethodPost, "/api/warren/orphans/shop/found", body, http.StatusBadRequest, nil)
				mustCall(t, m, http.MethodPost, "/api/warren/orphans/%2F/payroll", body, http.StatusBadRequest, nil)
				mustCall(t, m, http.MethodPost, "/api/warren/orphans/%2F/found", `{"id":"first"}`, http.StatusBadRequest, nil)
				mustCall(t, m, http.MethodPost, "/api/warren/orphans/%2F/found", body, http.StatusNoContent, nil)
				mustCall(t, m, http.MethodPost, "/api/warren/orphans/%2F/again", body, http.StatusNotFound, nil)
				p.publishIDs("", "found", nil, "5")
				p.expectStored(m, "found", "1 2 3 5")
				if list := m.request(http.MethodGet, "/api/queues?page=1", "").Body.String(); !strings.Contains(list, `"found"`) {
					t.Errorf("the recovered queue is not listed: %s", list)
				}
				if report := doctor(); strings.Contains(report, "orphaned_queue") {
					t.Errorf("doctor still reports the orphan: %s", report)
				}
			})
		})
	}
}

// No queue group goes back, so the checker excuses no message.
func TestTheAuditOfARevertRoundConsumesOrphans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t, *seed, 3)
		defer c.Close()
		c.serveHTTP = true
		summary := c.campaign(1, func(ctx context.Context, k *campaign) {
			round := k.clients.StartRevertRound(ctx, 1, false)
			defer round.Stop()
			copies := c.copyAllDisks()
			k.succeeded(round.AddQueue(ctx, 1))
			k.succeeded(round.AwaitConfirms(ctx, 1, 2, 3))
			c.revertMeta(t, copies)
			k.succeeded(round.AwaitConfirms(ctx, 1, 2, 3))
			k.succeeded(round.Audit(ctx))
			if list := c.Machines[0].request(http.MethodGet, "/api/queues", "").Body.String(); !strings.Contains(list, "revert1-q1-recovered-") {
				t.Errorf("the audit has recovered no orphan: %s", list)
			}
		})
		c.report(1, summary, false)
	})
}

// The meta group loses a queue's move, and the group that was created for it.
func TestAQueueThatMovedToALostGroupKeepsItsMessages(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		p := c.Publisher("p", m)
		p.fillQueue("q", nil, "1", "2")
		copies := c.copyAllDisks()
		mustRequest(t, m, http.MethodPut, "/api/warren/queues/%2F/q/move", `{"node":"n2","replicas":2}`)
		c.Await(time.Minute, "the queue has moved", func() bool { return c.Leads("q") == 1 })
		p.publishIDs("", "q", nil, "3")
		p.AwaitConfirms(time.Minute)
		p.Abort()
		c.revertMeta(t, copies)

		p = c.Publisher("p again", m)
		c.Await(time.Minute, "the queue has its messages", func() bool {
			time.Sleep(time.Second)
			return strings.Contains(m.request(http.MethodGet, "/api/queues/%2F/q", "").Body.String(), `"messages":3,`)
		})
		p.publishIDs("", "q", nil, "4")
		p.AwaitConfirms(time.Minute)
		if got := strings.ReplaceAll(p.browsed(m, "q"), mark(true), ""); got != "1 2 3 4" {
			t.Errorf("the queue holds %q", got)
		}
	})
}

// loseMoveOfOnlyReplica moves the only replica of the queue q from n1 to n2, and reverts the meta group to before the move.
// The meta group also loses the definitions that meanwhile creates.
func (c *Cluster) loseMoveOfOnlyReplica(t *testing.T, meanwhile func(*Script)) (group uint64) {
	t.Helper()
	m := c.Machines[0]
	p := c.Publisher("p", m)
	p.fillQueue("q", withReplicas(1), "1", "2")
	time.Sleep(10 * time.Second)
	copies := c.copyAllDisks()
	mustRequest(t, m, http.MethodPost, "/api/queues/quorum/%2F/q/replicas/add", `{"node":"n2"}`)
	c.Await(time.Minute, "the group has two replicas", func() bool { return len(groupOf(m, "q").Replicas) == 2 })
	mustRequest(t, m, http.MethodDelete, "/api/queues/quorum/%2F/q/replicas/delete", `{"node":"n1"}`)
	c.Await(time.Minute, "the replica has moved", func() bool { return len(groupOf(m, "q").Replicas) == 1 && c.Leads("q") == 1 })
	p.Abort()
	p = c.Publisher("p on n2", c.Machines[1])
	meanwhile(p)
	p.Abort()
	time.Sleep(time.Minute) // the first node deletes its data
	group = groupOf(m, "q").ID
	for _, m := range c.Machines {
		m.Stop()
	}
	for m, d := range copies {
		m.disk.stores["meta"] = d.stores["meta"]
	}
	c.Start()
	time.Sleep(time.Minute)
	return group
}

func TestAnOnlyReplicaWhoseMoveWasLostIsTheRecoverySource(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m, group := c.Machines[0], c.loseMoveOfOnlyReplica(t, func(*Script) {})
		mustRequest(t, m, http.MethodPost, fmt.Sprint("/api/warren/recovery/", group), "")
		if !c.AwaitReady(time.Minute) {
			return
		}
		time.Sleep(time.Minute) // the replica moves back
		p := c.Publisher("p again", m)
		if got := strings.ReplaceAll(p.browsed(m, "q"), mark(true), ""); got != "1 2" {
			t.Errorf("the queue holds %q", got)
		}
	})
}

// A group has one replica and no queue but an orphan. Its node starts on an empty disk, and then gets its own disk back.
func TestAnOrphanWaitsForADiskThatWasNotMounted(t *testing.T) {
	single := wire.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": int32(1)}
	for name, knownGroup := range map[string]bool{"in a known group": true, "in a lost group": false} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				m, holder := c.Machines[0], c.Machines[2]
				p := c.Publisher("p", holder)
				if knownGroup {
					p.fillQueue("earlier", single, "0")
					p.Must(&wire.QueueDelete{Queue: "earlier"})
					time.Sleep(10 * time.Second)
				}
				copies := c.copyAllDisks()
				p.fillQueue("payroll", single, "1", "2", "3")
				p.Abort()
				c.revertMeta(t, copies)
				time.Sleep(30 * time.Second)
				restart := func(change func()) (report string) {
					holder.Stop()
					change()
					holder.Start()
					awaitReadiness(t, holder)
					time.Sleep(time.Minute)
					return m.request(http.MethodGet, "/api/warren/stuck", "").Body.String()
				}
				own := holder.disk
				if report := restart(holder.Wipe); !strings.Contains(report, "data_directory_missing") {
					t.Fatalf("the cluster does not wait for the directory: %s", report)
				}
				report := restart(func() { holder.disk = own })
				id := regexp.MustCompile(`recover_orphaned_queue (\d+) NAME --vhost '/'`).FindStringSubmatch(report)
				if id == nil {
					t.Fatalf("doctor does not report the orphan: %s", report)
				}
				mustCall(t, m, http.MethodPost, "/api/warren/orphans/%2F/found", fmt.Sprintf(`{"id":%q}`, id[1]), http.StatusNoContent, nil)
				p = c.Publisher("p again", m)
				p.expectStored(m, "found", "1 2 3")
				p.Must(&wire.QueueDelete{Queue: "found"})
				time.Sleep(10 * time.Second)
				if report := restart(holder.Wipe); strings.Contains(report, "data_directory_missing") {
					t.Errorf("the cluster waits for a directory without messages: %s", report)
				}
			})
		})
	}
}
