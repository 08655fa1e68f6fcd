//go:build !race || long

// The race detector makes these backlogs too slow for the quick tiers.

package leader_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
)

// longBacklog takes several passes to scan or remove.
const longBacklog = 200_000

// fill publishes n copies of m. n must be a multiple of 1000.
func (r *rig) fill(id queue.ID, n int, m queue.Message) {
	batch := slices.Repeat([]queue.Message{m}, 1000)
	for range n / 1000 {
		r.sendTo(id, batch...)
	}
	synctest.Wait()
}

func liveHeap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

var quorum = queue.Settings{Quorum: true, MaxPriority: 31, DefaultPriority: 4}

func TestPrioritiesAreStrictBehindALongBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const backlog = 1_100_000
		r := newQueue(t, quorum)
		r.send(withPriority("low", 1))
		r.fill(q1, backlog, plain("bulk"))
		r.send(withPriority("high", 5), withPriority("urgent", 9))
		before := liveHeap()
		_, o := r.connect("a", leader.Get{Sub: 1, Queue: q1, NoAck: true})
		want(t, "a get", o.take(), fmt.Sprint("1:got true urgent left ", backlog+2))
		if used := liveHeap() - before; used > 2*backlog {
			t.Errorf("sorting takes %d bytes for %d messages", used, backlog)
		}
		r.changeLeader(resumes)
		_, o = r.connect("a", subscription(1, consumer(2)))
		want(t, "at the next leader", o.take(), "1:subscribed <nil>", "1:high*", "1:bulk*")
	})
}

// Sorting starts with a rescan if requeued messages are waiting. The rescan must not revive a message whose acknowledgement is uncommitted.
func TestSortingStartsWhileASettlementIsUncommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(heldLog)
		g := newEdgeRig(t, log, quorum)
		g.publish("1", "2", "3")
		g.consume(1, 3)
		g.deliveries()
		g.answer(1, leader.Requeue, 2)
		log.holding.Store(true)
		g.answer(1, leader.Ack, 1)
		log.holding.Store(false)
		g.send(withPriority("4", 9))
		g.do(leader.Credit{Sub: 1, Messages: 5})
		g.expect("only the ready messages", "1:4 1:2*")
		log.release()
		g.expect("after the commit", "")
	})
}

// A quorum queue that does not sort orders its requeued messages by age, however they have returned.
func TestRequeuedAndUnseenMessagesKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newEdgeRig(t, nil, quorum)
		g.publish("1", "2")
		g.consume(1, 2)
		g.deliveries()
		g.answer(1, leader.Unseen, 2)
		g.answer(1, leader.Requeue, 1)
		g.do(leader.Credit{Sub: 1, Messages: 2})
		g.expect("oldest first", "1:1* 1:2")
	})
}

// countSteps replaces the engine with one whose log entries are measured.
func (r *rig) countSteps() *stepLog {
	synctest.Wait()
	r.end()
	log := new(stepLog)
	r.start(leader.Config{Log: log})
	return log
}

func (l *stepLog) wantSteps(t *testing.T) {
	t.Helper()
	synctest.Wait()
	if most := l.most.Load(); most == 0 || most > 2*tracker.SharedSteps+1000 {
		t.Errorf("one log entry changed %d messages", most)
	}
}

func TestExpiredBacklogIsRemovedInStepsWhileAConsumerWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newEdgeRig(t, nil, queue.Settings{})
		log := g.countSteps()
		g.fill(q1, longBacklog, plain("old"))
		time.Sleep(time.Hour)
		g.publish("new")
		g.configure(queue.Settings{Paused: true})
		g.at, g.out = g.connect("a", subscription(1, consumer(1)))
		g.configure(queue.Settings{MessageTTL: limit(60_000)})
		g.expect("the first message that has not expired", "1:new")
		g.wantMessages(1)
		log.wantSteps(t)
	})
}

// A new leader finds many queues over their limits at once. Together, they get no more steps at a time than one of them would.
func TestManyBacklogsAreDroppedInSharedSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const queues = 50
		r := newQueue(t, queue.Settings{})
		var capped []queue.Command
		for id := queue.ID(2); id < 2+queues; id++ {
			r.fill(id, 8000, plain("x"))
			capped = append(capped, queue.Configure{Queue: id, Settings: queue.Settings{Name: fmt.Sprint(id), MaxLength: limit(1)}})
		}
		log := r.countSteps()
		log.hold(true)
		r.log.Propose(queue.EncodeCommands(capped...), func(_ []queue.Result, err error) { must(t, err) })
		log.wantSteps(t)
		log.hold(false)
		synctest.Wait()
		if left := r.engine.Totals().Ready; left != queues {
			t.Errorf("%d messages are left in %d queues", left, queues)
		}
	})
}

// Every dropped message is dead-lettered, even if the leader changes between two steps.
func TestLongBacklogIsDeadLetteredInSteps(t *testing.T) {
	for name, failover := range map[string]bool{"one leader": false, "leader change": true} {
		subtest(t, name, func(t *testing.T) {
			const backlog, kept = 150_000, 7
			r := newQueue(t, queue.Settings{})
			batch := make([]string, 1000)
			for first := 0; first < backlog; first += len(batch) {
				for i := range batch {
					batch[i] = fmt.Sprint(first + i)
				}
				r.publish(batch...)
			}
			log := r.countSteps()
			log.hold(true)
			s := overflowingAt(kept)
			s.VHost, s.Name = "/", "q1"
			r.log.Propose(queue.EncodeCommands(queue.Configure{Queue: q1, Settings: s}), func(_ []queue.Result, err error) { must(t, err) })
			log.wantSteps(t)
			if left := r.messages(); left == backlog || left == kept {
				t.Fatalf("%d messages are left before the first commit is reported", left)
			}
			if failover {
				r.changeLeader(resumes)
			} else {
				log.hold(false)
			}
			r.wantMessages(kept)
			r.wantDeadLetters(0)
			next := 0
			for _, got := range r.router.take() {
				var n int
				_, err := fmt.Sscanf(got, "q1:%d maxlen", &n)
				must(t, err)
				if n > next || (n < next && !failover) { // a new leader resends the pending dead letters
					t.Fatalf("message %d was dead-lettered in place of %d", n, next)
				}
				next = max(next, n+1)
			}
			if next != backlog-kept {
				t.Errorf("%d messages were dead-lettered, want %d", next, backlog-kept)
			}
		})
	}
}

// A length limit drops the message that is next in delivery order, so it must wait until the backlog is sorted.
func TestLimitWaitsUntilALongBacklogIsSorted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, quorum)
		r.fill(q1, longBacklog, plain("bulk"))
		r.send(withPriority("urgent", 9))
		s := quorum
		s.DeadLetters, s.MaxLength = true, limit(longBacklog)
		r.configure(s)
		want(t, "dropped", r.router.take(), "q1:urgent maxlen")
	})
}

func TestMessageGroupsWarnWhenPrioritiesCannotLookFurther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged bytes.Buffer
		s := quorum
		s.GroupKey = "header:key"
		r := newRig(t, leader.Config{Logger: slog.New(slog.NewTextHandler(&logged, nil))})
		r.configure(s)
		r.fill(q1, 65_000, plain("bulk"))
		r.send(withPriority("urgent", 9))
		at, o := r.connect("a", subscription(1, consumer(1)))
		want(t, "within the limit", o.take(), "1:subscribed <nil>", "1:urgent")
		if logged.Len() > 0 {
			t.Fatalf("within the limit: %s", &logged)
		}
		r.fill(q1, 1000, plain("bulk"))
		r.send(withPriority("urgent", 9))
		request(t, at, leader.Credit{Sub: 1, Messages: 2})
		want(t, "beyond the limit", o.take(), "1:bulk", "1:bulk")
		if strings.Count(logged.String(), "too many message groups") != 1 {
			t.Errorf("want one warning, got %q", &logged)
		}
	})
}

// holding returns a rig in which subscription 1 holds a long backlog, and message "last" is ready.
func holding(t *testing.T, s queue.Settings) (*groupRig, *stepLog) {
	g := newEdgeRig(t, nil, s)
	log := g.countSteps()
	g.at, g.out = g.connect("a")
	g.fill(q1, longBacklog, plain("held"))
	g.publish("last")
	g.consume(1, longBacklog)
	g.out.events = nil
	return g, log
}

func TestLongRequeueWorksInSteps(t *testing.T) {
	for name, requeue := range map[string]leader.Request{
		"nack":    settle(1, 1, leader.Requeue, 1, longBacklog),
		"release": leader.Release{Sub: 1},
	} {
		subtest(t, name, func(t *testing.T) {
			g, log := holding(t, queue.Settings{})
			log.hold(true)
			g.do(requeue, subscription(2, consumer(1)))
			if away := g.engine.Totals().Unacked; away != longBacklog {
				t.Errorf("%d messages are unacknowledged before the first commit", away)
			}
			var returned uint32
			g.state(func(q *queue.Queue) {
				it, _ := q.Lookup(longBacklog)
				returned = it.Returned
			})
			if returned != 0 {
				t.Error("all messages were requeued in one step")
			}
			g.expect("no message overtakes the requeued ones", "")
			log.hold(false)
			if c := g.counts(); c.Ready != longBacklog || c.Unacked != 1 {
				t.Errorf("Counts = %+v", c)
			}
			g.expect("afterward", "2:held*")
		})
	}
}

// The edge forgets a settlement when it is reported, so the report must wait for the last step. Later settlements do not hide it.
func TestLongSettlementIsReportedWhenAllOfItIsCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, log := holding(t, queue.Settings{})
		log.hold(true)
		g.do(settle(1, 1, leader.Ack, 1, longBacklog), settle(9, 2, leader.Ack, 1, 1))
		for g.messages() > 1 {
			if got := g.out.take(); slices.ContainsFunc(got, func(event string) bool { return event != "settled 0" }) {
				t.Fatalf("%q while %d messages are stored", got, g.messages())
			}
			log.hold(true) // reports the commits so far
		}
		log.hold(false)
		if got := g.out.take(); !slices.Contains(got, "settled 2") {
			t.Errorf("at the end: %q", got)
		}
		log.wantSteps(t)
	})
}

// An edge that reconnects, or finds a new leader, resends the settlement. Each message is still settled once.
func TestLongSettlementIsResentBetweenSteps(t *testing.T) {
	for name, failover := range map[string]bool{"reconnect": false, "leader change": true} {
		for _, answer := range []leader.Outcome{leader.Ack, leader.Requeue} {
			subtest(t, fmt.Sprint(name, answer), func(t *testing.T) {
				g, log := holding(t, queue.Settings{})
				log.hold(true)
				all := settle(1, 1, answer, 1, longBacklog)
				g.do(all)
				if failover {
					g.changeLeader(resumes, "a")
				}
				g.at, g.out = g.attach("a")
				g.do(leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(0), Held: all.Spans}, all, leader.Resumed{})
				log.hold(false)
				want(t, "the report", slices.DeleteFunc(g.out.take(), func(event string) bool { return event == "settled 0" }), "settled 1")
				ready, requeues := uint64(1), uint32(0)
				g.state(func(q *queue.Queue) {
					for it, ok := q.After(0); ok; it, ok = q.After(it.Seq) {
						requeues += it.Returned
					}
				})
				if answer == leader.Requeue {
					ready += longBacklog
				}
				if c := g.counts(); c.Ready != ready || c.Unacked != 0 || uint64(requeues) != ready-1 {
					t.Errorf("Counts = %+v after %d requeues", c, requeues)
				}
			})
		}
	}
}

func TestLongSettlementOfADeletedQueueIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, log := holding(t, queue.Settings{})
		log.hold(true)
		g.do(settle(1, 1, leader.Ack, 1, longBacklog))
		g.log.Propose(queue.EncodeCommands(queue.Forget{Queue: q1}), func(_ []queue.Result, err error) { must(t, err) })
		synctest.Wait()
		log.hold(false)
		if got := g.out.take(); !slices.Contains(got, "settled 1") {
			t.Errorf("events: %q", got)
		}
	})
}

// A key is free only when the last step of its settlement is committed. Until then, the queue must not look empty to a later request.
func TestGetAndDrainWaitForALongSettlementOfAMessageGroup(t *testing.T) {
	get, drain := leader.Get{Sub: 2, Queue: q1}, leader.Drain{Sub: 3}
	ack, nack := settle(1, 1, leader.Ack, 1, longBacklog), settle(1, 1, leader.Requeue, 1, longBacklog)
	for name, c := range map[string]struct {
		requests []leader.Request
		want     string
	}{
		"ack and get":       {[]leader.Request{ack, get}, "2:got true last left 0"},
		"nack and drain":    {[]leader.Request{nack, subscription(3, consumer(1)), drain}, fmt.Sprintf("3:held* 3:drained 0, %d ready", longBacklog)},
		"release, then get": {[]leader.Request{leader.Release{Sub: 1}, get}, fmt.Sprint("2:got true held* left ", longBacklog)},
	} {
		subtest(t, name, func(t *testing.T) {
			g, log := holding(t, queue.Settings{GroupKey: queue.GroupByRoutingKey})
			log.hold(true)
			g.do(c.requests...)
			g.expect("before the first commit", "")
			log.hold(false)
			g.expect("after the last commit", c.want)
		})
	}
}

// Messages that an urgent one has overtaken are first deliveries, even if their index was discarded in between.
func TestOvertakenMessagesAreNotFlaggedAfterMostOfThemExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newEdgeRig(t, nil, quorum)
		g.fill(q1, 6000, withTTL("expiring", time.Minute))
		g.fill(q1, 4000, plain("kept"))
		g.send(withPriority("urgent", 9))
		g.consume(1, 1)
		g.expect("the urgent message", "1:urgent")
		g.answer(1, leader.Ack, 10_001)
		g.do(leader.Release{Sub: 1})
		time.Sleep(time.Hour)
		for range 2 {
			g.publish("new")
			synctest.Wait()
		}
		g.wantMessages(4002)
		g.consume(2, 2)
		g.expect("first deliveries", "2:kept 2:kept")
	})
}

func TestGetWaitsForTheLastStepOfPostponedOutcomesOfAMessageGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newEdgeRig(t, nil, queue.Settings{GroupKey: queue.GroupByRoutingKey})
		g.fill(q1, longBacklog, plain("held"))
		g.end()
		log, verified := new(stepLog), make(chan struct{})
		g.start(leader.Config{Log: log, SettingsVerified: verified})
		g.at, g.out = g.connect("a")
		g.consume(1, longBacklog)
		g.publish("last")
		g.do(settle(1, 1, leader.Reject, 1, longBacklog))
		g.out.events = nil
		log.hold(true)
		close(verified)
		synctest.Wait()
		g.do(leader.Get{Sub: 2, Queue: q1})
		log.hold(false)
		g.expect("after the last commit", "2:got true last left 0")
	})
}
