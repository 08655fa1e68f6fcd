//go:build system

package sim

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/restore"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/test/chaos/promotion"
)

// expectStopped waits until both clusters report that copying has stopped for the given reason.
func (p pairTest) expectStopped(reason string) {
	p.Helper()
	for _, c := range []region{p.west, p.east} {
		p.awaitState(c, standby.Stopped)
		if s := p.status(c); !strings.Contains(s.LastError, reason) {
			p.Errorf("%s reports %s, want the reason %q", c.site.Name, promotion.Describe(s), reason)
		}
	}
}

func TestAForcedRecoveryOfAQueueGroupStopsTheStandby(t *testing.T) {
	t.Parallel()
	withRegions(t, 1, func(p pairTest) {
		lost := p.east.Machines[2]
		oneReplica := wire.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": int32(1)}
		p.east.Publisher("client", lost).fillQueue("single", oneReplica, "1", "2")
		group := groupOf(lost, "single").ID
		p.follow()
		lost.Crash()
		time.Sleep(30 * time.Second)
		p.expectStatus(p.east, http.MethodPost, fmt.Sprint("/api/warren/recovery/", group), nil, http.StatusOK)
		p.expectStopped(fmt.Sprintf("queue group %d of the primary was recovered by force", group))
		s := p.east.client()
		s.PublishTo("single", "3")
		s.AwaitConfirms(time.Minute)
		time.Sleep(5 * time.Second)
		p.expectQueue(p.west, "single", "1 2")

		p.expectRefusal(p.west, "a switchover", http.MethodPost, "/api/standby/switchover", standby.SwitchoverRequest{}, "stopped")
		p.check(p.west.site.Follow(p.Context(), p.east.site, true))
		p.expectQueue(p.west, "single", "3")
		p.awaitState(p.east, standby.Following)
	})
}

func TestAFailbackToAStandbyThatWasRecoveredByForceLosesNothing(t *testing.T) {
	t.Parallel()
	withRegions(t, 3, func(p pairTest) {
		s := p.east.client()
		s.fillQueue("orders", nil, "1", "2")
		p.follow()
		p.west.Machines[1].Crash()
		p.west.Machines[2].Crash()
		s.fillQueue("orders", nil, "3", "4")
		time.Sleep(30 * time.Second)
		survivor := p.west.Machines[0]
		process := survivor.running()
		process.exitExpected.Store(true)
		p.check(survivor.Node().StandAlone(p.Context()))
		<-process.ended
		time.Sleep(time.Second)
		survivor.Start()
		p.west.site.Nodes = p.west.site.Nodes[:1]
		time.Sleep(30 * time.Second)
		p.expectStopped("Keep using the primary")

		p.promote()
		p.check(p.east.site.AwaitRole(p.Context(), "fenced"))
		p.requestFailback(p.east, standby.FailbackRequest{})
		p.expectQueue(p.west, "orders", "1 2 1 2 3 4")
	})
}

func TestAPrimaryIsFencedAfterAForcedRecoveryOfItsMetaGroup(t *testing.T) {
	t.Parallel()
	withRegions(t, 1, func(p pairTest) {
		p.east.client().fillQueue("orders", nil, "1", "2", "3")
		p.follow()
		p.east.Machines[1].Crash()
		p.east.Machines[2].Crash()
		time.Sleep(30 * time.Second)
		survivor := p.east.Machines[0]
		process := survivor.running()
		process.exitExpected.Store(true)
		p.check(survivor.Node().StandAlone(p.Context()))
		<-process.ended
		time.Sleep(time.Second)
		survivor.Start()
		p.check(promotion.Retry(p.Context(), "log in", func(int) error { return p.east.site.Login(p.Context(), 0) }))
		p.east.site.Nodes = p.east.site.Nodes[:1]
		p.expectStopped("recovered by force")

		p.promote()
		p.check(p.east.site.AwaitRole(p.Context(), "fenced"))
		p.expectNoLogin(p.east, "after the promotion")
		p.expectQueue(p.west, "orders", "1 2 3")
	})
}

func TestAPromotionInTheMiddleOfARoundMergesAReplacedQueue(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		s := p.east.client()
		s.fillQueue("orders", nil, "moved")
		s.Must(&wire.QueueBind{Exchange: "amq.direct", Queue: "orders", RoutingKey: "old"})
		p.followWithShift()
		heal := p.cutLink()
		p.publishRandom(p.east, "next", 8<<20)
		s.Must(&wire.BasicGet{Queue: "orders"})
		s.fillQueue("next", nil, "moved")
		s.Must(&wire.QueueDelete{Queue: "orders"})
		s.fillQueue("orders", nil, "new")
		p.west.SlowDisks(50 * time.Millisecond)
		heal()
		var kept string
		p.west.pollPeriod = 10 * time.Millisecond
		if !p.west.Await(time.Minute, "the standby renames the replaced queue", func() bool {
			for _, q := range p.west.Machines[0].Node().Status().Queues {
				if strings.HasPrefix(q.Name, "amq.kept.") {
					kept = q.Name
				}
			}
			return kept != ""
		}) {
			return
		}
		p.cutLink()
		p.promote()
		if slices.ContainsFunc(p.contents(p.west, "")["next"], func(m promotion.Stored) bool { return m.ID == "moved" }) {
			p.Fatal("the round was not interrupted before the moved message")
		}

		p.west.Machines[0].Crash()
		p.check(p.awaitWhole())
		time.Sleep(time.Minute)
		s = p.west.client()
		s.publishIDs("amq.direct", "old", nil, "later")
		s.AwaitConfirms(10 * time.Second)
		contents := p.contents(p.west, "")
		orders := contents["orders"]
		if _, exists := contents[kept]; exists || strings.TrimPrefix(storedIDs(orders), "new ") != "moved later" {
			p.Fatalf("%s exists: %t; the queue orders holds %q", kept, exists, storedIDs(orders))
		}
		if !orders[len(orders)-2].Marked || orders[len(orders)-1].Marked {
			p.Errorf("only the merged message must have the header: %+v", orders)
		}
	})
}

func TestAStandbyNeedsNoNewCopyAfterARestartOrALostDisk(t *testing.T) {
	const backlog = 1 << 20
	withStandby(t, func(p pairTest, s *Script) {
		p.publishRandom(p.east, "backlog", backlog)
		p.catchUp()
		interrupt := func(id string, fault func()) {
			before := p.linkBytes()
			fault()
			s.fillQueue("orders", nil, id)
			p.check(p.awaitWhole())
			p.catchUp()
			if crossed := p.linkBytes() - before; crossed > backlog/2 {
				p.Errorf("%d bytes crossed the link for message %s, with a backlog of %d bytes", crossed, id, backlog)
			}
		}
		interrupt("4", func() {
			for _, m := range p.west.Machines {
				m.Crash()
			}
		})
		interrupt("5", func() {
			follower, _ := byMetaRole(p.west.Cluster)
			follower.Kill()
			follower.Wipe()
		})
		p.expectQueue(p.west, "orders", "1 2 3 4 5")
		p.expectSameMessages("backlog")
	})
}

func (p pairTest) expectSameMessages(queue string) {
	p.Helper()
	if got, want := p.contents(p.west, "")[queue], p.contents(p.east, "")[queue]; len(want) == 0 || !slices.Equal(got, want) {
		p.Errorf("the %d messages of %s on west differ from the %d on east", len(got), queue, len(want))
	}
}

func TestABackupOfAStandbyRestores(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		p.followWithShift()
		s := p.east.client()
		s.fillQueue("orders", nil, "1", "2")
		s.fillQueue("events", wire.Table{"x-queue-type": "stream"}, "3", "4")
		s.fillQueue("unique", wire.Table{"x-message-deduplication": true, "x-cache-ttl": time.Hour.Milliseconds()}, "5")
		s.publishIDs("", "orders", wire.Table{"x-deliver-at": time.Now().Add(time.Hour).UnixMilli()}, "scheduled")
		s.AwaitConfirms(time.Second)
		p.catchUp()
		backUp := func(c region) []byte {
			return restoreNode{m: c.Machines[0]}.must(p.T, http.MethodGet, "/api/warren/backup", "")
		}
		want, file := restorable(p.T, backUp(p.east)), backUp(p.west)

		p.west.kill()
		p.east.kill()
		p.east.Machines[0].Wipe()
		p.east.Start()
		if !p.east.AwaitReady(time.Minute) {
			return
		}
		_, warnings, err := restoreNode{m: p.east.Machines[0]}.restore(p.T, file, restore.Options{})
		p.check(err)
		if got := restorable(p.T, backUp(p.east)); got != want {
			p.Errorf("the restored cluster holds\n%s\nwant\n%s\nwarnings: %s", got, want, warnings)
		}
		if s := p.status(p.east); s.Role != "none" || !s.Serving {
			p.Errorf("the restored cluster reports %s, want no role", promotion.Describe(s))
		}
	})
}

func TestARedeclaredExchangeDeliversItsDelayedMessagesAfterAPromotion(t *testing.T) {
	for _, interrupted := range []bool{true, false} {
		t.Run(fmt.Sprint("interrupted=", interrupted), func(t *testing.T) {
			withSingleNodes(t, func(p pairTest) {
				s := p.east.client()
				s.fillQueue("old", nil)
				s.fillQueue("new", nil)
				s.Must(&wire.ExchangeDeclare{Exchange: "x", Type: "fanout", Durable: true}, &wire.QueueBind{Exchange: "x", Queue: "old"})
				s.fillQueue("expiring", wire.Table{"x-message-ttl": int32(600_000), "x-dead-letter-exchange": "x"}, "dead")
				p.followWithShift()
				heal := p.cutLink()
				s.Must(&wire.ExchangeDelete{Exchange: "x"},
					&wire.ExchangeDeclare{Exchange: "x", Type: "x-delayed-message", Durable: true, Arguments: wire.Table{"x-delayed-type": "fanout"}},
					&wire.QueueBind{Exchange: "x", Queue: "new"})
				s.publishIDs("x", "", wire.Table{"x-delay": int32(300_000)}, "delayed")
				s.AwaitConfirms(10 * time.Second)
				p.publishRandom(p.east, "backlog", 8<<20)
				p.west.SlowDisks(50 * time.Millisecond)
				heal()
				p.west.pollPeriod = 10 * time.Millisecond
				if !p.west.Await(time.Minute, "the standby has the delayed message under a temporary name", func() bool {
					exchanges := p.expectStatus(p.west, "GET", "/api/exchanges/%2F", nil, http.StatusOK)
					return strings.Contains(exchanges, "warren.pending.") &&
						strings.Contains(p.expectStatus(p.west, "GET", "/api/queues/%2F/new", nil, http.StatusOK), `"messages_delayed":1`)
				}) {
					return
				}
				if !interrupted {
					p.catchUp()
				}
				p.cutLink()
				p.promote()
				time.Sleep(11 * time.Minute)
				p.expectQueue(p.west, "old", "")
				p.expectQueue(p.west, "new", "delayed dead")
				if left := p.status(p.west).Leftovers; len(left) > 0 {
					p.Errorf("the promotion has left %q", left)
				}
			})
		})
	}
}
