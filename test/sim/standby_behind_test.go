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
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/test/chaos/promotion"
)

// declareSingle declares a queue whose only replica is on the last node, which it returns.
func (p pairTest) declareSingle(name, kind string, ids ...string) *Machine {
	m := p.east.Machines[2]
	s := p.east.Publisher("client", m)
	defer s.Abort()
	size := map[string]string{"quorum": "x-quorum-initial-group-size", "stream": "x-initial-cluster-size"}[kind]
	s.fillQueue(name, wire.Table{"x-queue-type": kind, size: int32(1)}, ids...)
	return m
}

// followAgain repeats the follow command with a max-lag of 5 s.
func (p pairTest) followAgain(recopy bool) {
	p.Helper()
	request := p.west.site.FollowRequest(p.east.site)
	request.MaxLagSeconds, request.Recopy = 5, recopy
	p.expectStatus(p.west, http.MethodPut, "/api/standby", request, http.StatusOK)
}

// expectBehind checks the status and the findings of both clusters.
func (p pairTest) expectBehind(want string) {
	p.Helper()
	for _, c := range []region{p.west, p.east} {
		status, findings := p.status(c), p.expectStatus(c, http.MethodGet, "/api/warren/stuck", nil, http.StatusOK)
		var got []string
		for _, q := range status.QueuesBehind {
			if got = append(got, q.Name+":"+q.Cause); !strings.Contains(findings, fmt.Sprintf("'%s' in vhost '/' is behind (%s)", q.Name, q.Cause)) {
				p.Errorf("doctor on %s does not name %s: %s", c.site.Name, q.Name, findings)
			}
		}
		if slices.Sort(got); strings.Join(got, " ") != want || status.PublishersBlocked {
			p.Errorf("%s reports %q and %s, want %q", c.site.Name, got, promotion.Describe(status), want)
		}
	}
}

// keepPublishing fails if max-lag blocks a queue within the next 25 s. It leaves the queue empty.
func (p pairTest) keepPublishing(s *Script, queue string) {
	p.Helper()
	for range 50 {
		s.publishIDs("", queue, nil, "passing")
		s.AwaitConfirms(10 * time.Second)
		if status := p.status(p.east); status.PublishersBlocked {
			p.Fatalf("publishers are blocked: %s", promotion.Describe(status))
		}
		time.Sleep(500 * time.Millisecond)
	}
	s.Must(&wire.QueuePurge{Queue: queue})
}

func TestAnEmptyGroupHoldsUpNoRoundAndNoChangeOfRoles(t *testing.T) {
	t.Parallel()
	withRegions(t, 1, func(p pairTest) {
		s := p.east.client()
		s.fillQueue("orders", nil)
		lost := p.declareSingle("scratch", "quorum", "1")
		p.follow()
		p.followAgain(false)
		s.Must(&wire.QueueDelete{Queue: "scratch"})
		lost.Crash()
		p.east.site.Nodes = p.east.site.Nodes[:2]
		p.keepPublishing(s, "orders")
		s.fillQueue("orders", nil, "1")
		p.awaitState(p.east, standby.Following)
		p.expectStatus(p.west, http.MethodPost, "/api/standby/switchover", standby.SwitchoverRequest{}, http.StatusOK)
		p.awaitState(p.east, standby.Following)
		p.expectQueue(p.west, "orders", "1")

		heal := p.cutLink()
		p.west.client().fillQueue("orders", nil, "2")
		_, err := p.east.site.Promote(p.Context())
		p.check(err)
		heal()
		p.check(p.west.site.AwaitRole(p.Context(), "fenced"))
		p.requestFailback(p.west, standby.FailbackRequest{})
		p.expectQueue(p.east, "orders", "1 2")
	})
}

func TestAnUnavailableQueueHoldsUpOnlyTheQueuesThatFeedIt(t *testing.T) {
	t.Parallel()
	withRegions(t, 1, func(p pairTest) {
		s := p.east.client()
		lost := p.declareSingle("single", "quorum", "1")
		s.fillQueue("orders", nil, "old")
		s.fillQueue("rejecting", wire.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "single"}, "dead")
		s.fillQueue("transacting", nil, "moved", "stuck")
		p.follow()
		p.followAgain(false)

		heal := p.cutLink()
		s.Must(&wire.BasicGet{Queue: "rejecting"})
		s.txSend(&wire.BasicReject{DeliveryTag: 1})
		tx := p.east.Connect("client", p.east.Machines[0])
		tx.Must(&wire.TxSelect{}, &wire.BasicGet{Queue: "transacting"})
		tx.txSend(&wire.BasicAck{DeliveryTag: 1})
		tx.PublishTo("single", "moved")
		tx.Must(&wire.TxCommit{}, &wire.BasicGet{Queue: "transacting"})
		time.Sleep(500 * time.Millisecond)
		lost.Crash()
		heal()
		tx.txSend(&wire.BasicAck{DeliveryTag: 2}) // stays prepared, because the lost group has the decision
		tx.PublishTo("single", "stuck")
		tx.txSend(&wire.TxCommit{})
		time.Sleep(10 * time.Second)

		p.keepPublishing(s, "orders")
		s.fillQueue("orders", nil, "new")
		s.fillQueue("declared", nil, "new")
		s.publishIDs("", "rejecting", nil, "new")
		s.AwaitConfirms(10 * time.Second)
		time.Sleep(8 * time.Second)
		p.expectBehind("rejecting:waiting single:unavailable transacting:waiting")
		for queue, want := range map[string]string{
			"orders": "new", "declared": "new", "single": "1", "rejecting": "dead new", "transacting": "moved stuck",
		} {
			p.expectQueue(p.west, queue, want)
		}
		p.expectRefusal(p.west, "a switchover", http.MethodPost, "/api/standby/switchover", standby.SwitchoverRequest{TimeoutSeconds: 5}, "unavailable")
		preview := p.expectStatus(p.west, http.MethodPost, "/api/standby/switchover", standby.SwitchoverRequest{DryRun: true}, http.StatusOK)
		if !strings.Contains(preview, `"result":"failed","text":"A switchover needs all queues`) {
			p.Errorf("the dry run of a switchover does not fail: %s", preview)
		}

		lost.Start()
		time.Sleep(time.Minute)
		p.catchUp()
		p.expectBehind("")
		p.expectQueue(p.west, "rejecting", "new")
		p.expectSameMessages("single")
	})
}

// recoverSingle gives up the only replica of the queue "single".
func (p pairTest) recoverSingle(lost *Machine) {
	group := groupOf(lost, "single").ID
	lost.Crash()
	p.east.site.Nodes = p.east.site.Nodes[:2]
	time.Sleep(30 * time.Second)
	p.expectStatus(p.east, http.MethodPost, fmt.Sprint("/api/warren/recovery/", group), nil, http.StatusOK)
	time.Sleep(10 * time.Second)
}

func TestARecoveredGroupsCopiesAreHeldUntilAnOperatorDecides(t *testing.T) {
	for _, kind := range []string{"quorum", "stream"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			withRegions(t, 1, func(p pairTest) {
				const backlog = 1 << 20
				s := p.east.client()
				s.fillQueue("orders", nil)
				p.publishRandom(p.east, "backlog", backlog)
				lost := p.declareSingle("single", kind, "1", "2")
				p.declareSingle("empty", "quorum")
				p.follow()
				p.followAgain(false)
				before := p.linkBytes()
				p.recoverSingle(lost)
				s.publishIDs("", "empty", nil, "1")
				p.keepPublishing(s, "orders")
				blocked := p.east.client()
				blocked.publishIDs("", "single", nil, "3")
				time.Sleep(5 * time.Second)
				p.expectBehind("single:held")
				findings := p.expectStatus(p.east, http.MethodGet, "/api/warren/stuck", nil, http.StatusOK)
				if !strings.Contains(findings, "suspend_max_lag") || strings.Contains(findings, "Bring back the groups") {
					p.Errorf("wrong remedy for a held queue with blocked publishers: %s", findings)
				}
				p.expectQueue(p.west, "empty", "1")
				p.expectQueue(p.west, "single", "1 2")
				p.expectQueue(p.east, "single", "")

				p.followAgain(true)
				blocked.AwaitConfirms(time.Minute)
				p.catchUp()
				p.expectBehind("")
				p.expectQueue(p.west, "single", "3")
				if crossed := p.linkBytes() - before; crossed > backlog/2 {
					p.Errorf("%d bytes crossed the link, with a backlog of %d bytes in another queue", crossed, backlog)
				}
				p.expectStatus(p.west, http.MethodPost, "/api/standby/switchover", standby.SwitchoverRequest{}, http.StatusOK)
				p.expectQueue(p.west, "single", "3")
			})
		})
	}
}

func TestAFailbackKeepsBothVersionsOfAHeldQueue(t *testing.T) {
	t.Parallel()
	withRegions(t, 1, func(p pairTest) {
		s := p.east.client()
		schedule := func(id string) {
			s.publishIDs("", "single", wire.Table{"x-deliver-at": time.Now().Add(time.Hour).UnixMilli()}, id)
			s.AwaitConfirms(10 * time.Second)
		}
		lost := p.declareSingle("single", "quorum", "1")
		schedule("early")
		p.follow()
		p.recoverSingle(lost)
		s.fillQueue("orders", nil, "1")
		s.publishIDs("", "single", nil, "2")
		schedule("late") // gets the same number as the lost one
		time.Sleep(5 * time.Second)
		p.promote()
		p.check(p.east.site.AwaitRole(p.Context(), "fenced"))
		p.requestFailback(p.east, standby.FailbackRequest{})
		p.expectQueue(p.west, "orders", "1")
		p.expectQueue(p.west, "single", "1 2 early late")
	})
}

func TestAQueueThatHasLeftARecoveredGroupIsHeldToo(t *testing.T) {
	t.Parallel()
	withRegions(t, 1, func(p pairTest) {
		lost := p.declareSingle("single", "quorum", "1")
		p.follow()
		heal := p.cutLink()
		p.recoverSingle(lost)
		recovered := groupOf(p.east.Machines[0], "single").ID
		move := map[string]any{"node": p.east.Machines[1].Name, "replicas": 1, "separate": true}
		p.check(p.east.site.Insist(p.Context(), http.MethodPut, "/api/warren/queues/%2F/single/move", move))
		p.east.Await(time.Minute, "the queue has moved", func() bool { return groupOf(p.east.Machines[0], "single").ID != recovered })
		heal()
		time.Sleep(time.Minute)
		p.expectBehind("single:held")
		p.expectQueue(p.west, "single", "1")
	})
}

func TestALostGroupOfTheStandbyCostsOnlyItsCopies(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		t.Run(fmt.Sprint("deleted=", deleted), func(t *testing.T) {
			t.Parallel()
			withRegions(t, 3, func(p pairTest) {
				s := p.east.client()
				s.fillQueue("orders", nil)
				p.declareSingle("single", "quorum", "1")
				p.follow()
				p.followAgain(false)
				group := groupOf(p.west.Machines[0], "single")
				i := slices.IndexFunc(p.west.Machines, func(m *Machine) bool { return m.Node().Status().ID == group.Replicas[0] })
				p.west.Machines[i].Crash()
				p.west.site.Nodes = slices.Delete(slices.Clone(p.west.site.Nodes), i, i+1)
				s.publishIDs("", "single", nil, "2")
				s.AwaitConfirms(10 * time.Second)
				time.Sleep(15 * time.Second)
				p.keepPublishing(s, "orders")
				p.expectBehind("single:unavailable")

				if deleted {
					s.Must(&wire.QueueDelete{Queue: "single"})
				} else {
					p.expectStatus(p.west, http.MethodPost, fmt.Sprint("/api/warren/recovery/", group.ID), nil, http.StatusOK)
				}
				time.Sleep(15 * time.Second)
				p.expectBehind("")
				p.awaitState(p.east, standby.Following)
				if !deleted {
					p.expectQueue(p.west, "single", "1 2")
				}
			})
		})
	}
}

func TestAQueueWhoseNewRouteIsPostponedWaits(t *testing.T) {
	for name, before := range map[string]map[string]any{
		"changed": {"dead-letter-exchange": "", "dead-letter-routing-key": "orders"},
		"added":   {"max-length": 100},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withRegions(t, 1, func(p pairTest) {
				setPolicy := func(definition map[string]any) {
					body := map[string]any{"pattern": "^rejecting$", "definition": definition}
					p.check(p.east.site.Insist(p.Context(), http.MethodPut, "/api/policies/%2F/route", body))
				}
				s := p.east.client()
				lost := p.declareSingle("single", "quorum", "1")
				s.fillQueue("orders", nil)
				s.fillQueue("rejecting", nil, "dead")
				setPolicy(before)
				p.follow()

				heal := p.cutLink()
				setPolicy(map[string]any{"dead-letter-exchange": "", "dead-letter-routing-key": "single", "max-length": 10})
				time.Sleep(time.Second)
				s.Must(&wire.BasicGet{Queue: "rejecting"})
				s.txSend(&wire.BasicReject{DeliveryTag: 1})
				time.Sleep(15 * time.Second)
				p.expectQueue(p.east, "single", "1 dead")
				lost.Crash()
				heal()
				time.Sleep(30 * time.Second)
				p.expectBehind("rejecting:waiting single:unavailable")
				if name == "changed" { // the other change gives up the recovery point, so the standby refuses the backup that this reads
					p.expectQueue(p.west, "rejecting", "dead")
				}
			})
		})
	}
}
