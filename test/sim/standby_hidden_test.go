//go:build system

package sim

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/standby"
)

// These tests change the primary and undo the change between two rounds, so that the standby's definitions never show it.

func deadLettersTo(queue string) wire.Table {
	return wire.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}
}

// rejectFirst dead-letters the first message of a queue.
func (p pairTest) rejectFirst(queue string) {
	s := p.east.Connect("client", p.east.Machines[0])
	defer s.Abort()
	s.Must(&wire.BasicGet{Queue: queue})
	s.txSend(&wire.BasicReject{DeliveryTag: 1})
	time.Sleep(time.Second)
}

func (p pairTest) loseLastNode() {
	p.east.Machines[2].Crash()
	p.east.site.Nodes = p.east.site.Nodes[:2]
}

func TestTheFeederOfAQueueThatWasNeverCopiedWaitsForItsDeadLetters(t *testing.T) {
	for _, silent := range []bool{true, false} { // otherwise another group is unavailable
		t.Run(fmt.Sprint("silent=", silent), func(t *testing.T) {
			t.Parallel()
			withRegions(t, 1, func(p pairTest) {
				s := p.east.client()
				s.fillQueue("rejecting", deadLettersTo("brief"), "dead")
				s.fillQueue("full", wire.Table{"x-max-length": int32(1), "x-overflow": "reject-publish"}, "1")
				s.fillQueue("orders", nil, "old")
				arguments, client := deadLettersTo("full"), s
				if arguments["x-queue-type"] = "quorum"; silent {
					arguments["x-quorum-initial-group-size"], client = int32(1), p.east.Publisher("client", p.east.Machines[2])
				} else {
					p.declareSingle("single", "quorum")
				}
				p.follow()

				heal := p.cutLink()
				time.Sleep(10 * time.Second)
				client.fillQueue("brief", arguments)
				p.rejectFirst("rejecting")
				p.rejectFirst("brief")
				s.Must(&wire.QueueDelete{Queue: "brief"}, &wire.QueuePurge{Queue: "orders"})
				p.loseLastNode()
				heal()
				time.Sleep(20 * time.Second)
				p.expectQueue(p.west, "rejecting", "dead")
				p.expectQueue(p.west, "orders", "")
				if silent { // the primary keeps the dead letters of a deleted queue for only 30 s
					time.Sleep(15 * time.Second)
					p.expectBehind("")
					p.expectQueue(p.west, "rejecting", "")
				}
			})
		})
	}
}

func TestAQueueWaitsForARouteThatWasNeverCopied(t *testing.T) {
	t.Parallel()
	withRegions(t, 1, func(p pairTest) {
		s := p.east.client()
		p.declareSingle("single", "quorum")
		s.fillQueue("rejecting", wire.Table{"x-dead-letter-exchange": "amq.fanout"}, "dead")
		p.follow()

		heal := p.cutLink()
		s.Must(&wire.QueueBind{Queue: "single", Exchange: "amq.fanout"})
		p.rejectFirst("rejecting")
		s.Must(&wire.QueueUnbind{Queue: "single", Exchange: "amq.fanout"})
		p.expectQueue(p.east, "single", "dead")
		p.loseLastNode()
		heal()
		time.Sleep(time.Minute)
		p.expectBehind("rejecting:waiting single:unavailable")
		p.expectQueue(p.west, "rejecting", "dead")
	})
}

func TestAQueueThatCannotDeadLetterIsDeletedWithoutItsGroup(t *testing.T) {
	t.Parallel()
	withRegions(t, 1, func(p pairTest) {
		s := p.east.client()
		s.fillQueue("rejecting", wire.Table{"x-dead-letter-exchange": "amq.fanout"})
		p.declareSingle("single", "quorum", "1")
		p.follow()
		p.loseLastNode()
		time.Sleep(20 * time.Second)
		p.expectBehind("single:unavailable")
		p.expectStatus(p.east, http.MethodDelete, "/api/queues/%2F/single?force=true", nil, http.StatusNoContent)
		time.Sleep(5 * time.Second)
		p.expectBehind("")
		if _, exists := p.contents(p.west, "")["single"]; exists {
			p.Error("the standby still has the deleted queue")
		}
	})
}

func TestARestartOfTheSourceDoesNotWaitForAnOldDeletion(t *testing.T) {
	t.Parallel()
	withRegions(t, 1, func(p pairTest) {
		arguments := deadLettersTo("none")
		arguments["x-queue-type"], arguments["x-quorum-initial-group-size"] = "quorum", int32(1)
		s := p.east.Publisher("client", p.east.Machines[2])
		s.fillQueue("brief", arguments)
		p.east.site.Nodes = p.east.site.Nodes[:1]
		p.follow()
		s.Must(&wire.QueueDelete{Queue: "brief"})
		time.Sleep(3 * time.Second)
		p.east.Machines[2].Crash()
		time.Sleep(3 * time.Second)
		p.east.Machines[0].Crash()
		p.east.Machines[0].Start()
		time.Sleep(20 * time.Second)
		if status := p.status(p.west); status.State != standby.Following {
			p.Errorf("the standby is %s: %s", status.State, status.LastError)
		}
	})
}

func TestAnEmptyGroupWithTheDecisionOfATransactionStopsNoOtherQueue(t *testing.T) {
	t.Parallel()
	withRegions(t, 1, func(p pairTest) {
		s := p.east.client()
		p.declareSingle("single", "quorum")
		s.fillQueue("orders", nil)
		s.fillQueue("transacting", nil, "stuck")
		p.follow()
		p.followAgain(false)
		tx := p.east.Connect("client", p.east.Machines[0])
		tx.Must(&wire.TxSelect{}, &wire.BasicGet{Queue: "transacting"})
		p.loseLastNode()
		tx.txSend(&wire.BasicAck{DeliveryTag: 1})
		tx.PublishTo("single", "stuck")
		tx.txSend(&wire.TxCommit{})
		time.Sleep(20 * time.Second)
		p.expectStatus(p.east, http.MethodDelete, "/api/queues/%2F/single?force=true", nil, http.StatusNoContent)
		p.keepPublishing(s, "orders")
		p.keepPublishing(s, "orders")
		p.expectQueue(p.west, "transacting", "stuck")
	})
}

func TestARecoveryIsNoticedInAGroupThatNoRoundHasSeen(t *testing.T) {
	for _, c := range []struct{ created, removed bool }{{false, true}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			t.Parallel()
			withRegions(t, 1, func(p pairTest) {
				s, first := p.east.client(), p.east.Machines[0]
				move := func(to *Machine, replicas int) {
					from, body := groupOf(first, "single").ID, map[string]any{"node": to.Name, "replicas": replicas, "separate": true}
					p.check(p.east.site.Insist(p.Context(), http.MethodPut, "/api/warren/queues/%2F/single/move", body))
					p.east.Await(time.Minute, "the queue has moved", func() bool { return groupOf(first, "single").ID != from })
					time.Sleep(5 * time.Second)
				}
				s.fillQueue("rejecting", deadLettersTo("single"), "dead")
				if c.created {
					s.fillQueue("single", nil)
				} else {
					p.declareSingle("single", "quorum")
				}
				p.follow()

				heal := p.cutLink()
				if c.created {
					move(p.east.Machines[2], 1)
				}
				p.rejectFirst("rejecting")
				p.recoverSingle(p.east.Machines[2])
				if group := groupOf(first, "single").ID; c.removed {
					move(first, 1)
					p.east.Await(time.Minute, "the group is removed", func() bool {
						groups := p.expectStatus(p.east, http.MethodGet, "/api/warren/groups", nil, http.StatusOK)
						return !strings.Contains(groups, fmt.Sprintf(`"id":%d,`, group))
					})
				}
				heal()
				time.Sleep(time.Minute)
				p.expectBehind("rejecting:waiting single:held")
				p.expectQueue(p.west, "rejecting", "dead") // the last copy

				p.followAgain(true)
				p.catchUp()
				time.Sleep(5 * time.Second)
				p.expectBehind("")
			})
		})
	}
}

func TestFollowWarnsOfTooFewNodes(t *testing.T) {
	for nodes, want := range map[int]bool{1: true, 3: false} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			t.Parallel()
			withRegions(t, nodes, func(p pairTest) {
				p.east.client().fillQueue("orders", nil)
				p.declareSingle("single", "quorum")
				for _, path := range []string{dryrun.Path("/api/standby"), "/api/standby"} {
					var status standby.Status
					response := p.expectStatus(p.west, http.MethodPut, path, p.west.site.FollowRequest(p.east.site), http.StatusOK)
					p.check(json.Unmarshal([]byte(response), &status))
					got := fmt.Sprint(status.Checks)
					warns := strings.Contains(got, "only 1 node(s), so 1 queue(s)") && strings.Contains(got, "orders")
					if warns != want || (!want && got != "[]") {
						p.Errorf("%s returns the checks %s", path, got)
					}
				}
			})
		})
	}
}
