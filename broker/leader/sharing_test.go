//go:build !race || long

// The race detector makes these backlogs too slow for the quick tiers.

package leader_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
)

const neighbor = q1 + 1

// addNeighbor declares a queue in another virtual host, and returns the events of its consumer's edge.
func (r *rig) addNeighbor(s queue.Settings, credit int) (*leader.Attachment, *recorder) {
	r.t.Helper()
	s.VHost, s.Name = "other", "q2"
	must(r.t, r.engine.Configure(r.t.Context(), neighbor, s))
	at, out := r.connect("b", leader.Subscribe{Sub: 1, Queue: neighbor, Consumer: consumer(credit)})
	out.take()
	return at, out
}

// Each read takes a microsecond, so the virtual time counts the reads.
func TestScansOfManyBacklogsDoNotDelayAQuietQueue(t *testing.T) {
	const queues, each = 200, 5000
	for name, c := range map[string]struct {
		settings  queue.Settings
		consumers []leader.Consumer
	}{
		"fair keys":      {settings: fairByRoutingKey},
		"message groups": {queue.Settings{GroupKey: queue.GroupByRoutingKey}, []leader.Consumer{consumer(1), consumer(1)}},
		"filters":        {consumers: []leader.Consumer{{Messages: 1, Bytes: 1 << 20, Filter: "color = 'none'"}}},
		"stream filters": {queue.Settings{Stream: true}, []leader.Consumer{
			{Messages: 1, Bytes: 1 << 20, Filter: "color = 'none'", Start: from(leader.FromFirst)},
		}},
	} {
		subtest(t, name, func(t *testing.T) {
			log := new(readCounter)
			r := newRig(t, leader.Config{Log: log})
			quiet := c.settings
			quiet.Stream = false
			_, out := r.addNeighbor(quiet, 1)
			var commands []queue.Command
			var requests []leader.Request
			for id := neighbor + 1; id <= neighbor+queues; id++ {
				r.fill(id, each, plain("x"))
				c.settings.VHost, c.settings.Name = "/", fmt.Sprint(id)
				commands = append(commands, queue.Configure{Queue: id, Settings: c.settings})
				for _, waiting := range c.consumers {
					requests = append(requests, leader.Subscribe{Sub: uint64(len(requests) + 1), Queue: id, Consumer: waiting})
				}
			}
			log.delay.Store(int64(time.Microsecond))
			r.log.Propose(queue.EncodeCommands(commands...), func(_ []queue.Result, err error) { must(t, err) })
			r.connect("a", requests...)
			time.Sleep(time.Millisecond)
			r.sendTo(neighbor, plain("quiet"))
			time.Sleep(100 * time.Millisecond)
			got := out.take()
			log.delay.Store(0)
			time.Sleep(time.Millisecond)
			want(t, "after 100,000 reads", got, "1:quiet")
			if reads := log.reads.Load(); reads < queues*each {
				t.Errorf("the scans have ended after %d reads", reads)
			}
		})
	}
}

// Under a byte limit, each drop reads a message. The virtual time counts the reads.
func TestDropsFromManyBacklogsDoNotDelayAQuietQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const queues, each = 50, 8000
		log := new(readCounter)
		r := newRig(t, leader.Config{Log: log})
		_, out := r.addNeighbor(queue.Settings{}, 1)
		var capped []queue.Command
		for id := neighbor + 1; id <= neighbor+queues; id++ {
			for range each / 1000 {
				r.sendTo(id, slices.Repeat([]queue.Message{plain("x"), plain("yy")}, 500)...)
			}
			capped = append(capped, queue.Configure{Queue: id, Settings: queue.Settings{VHost: "/", Name: fmt.Sprint(id), MaxLengthBytes: limit(2)}})
		}
		synctest.Wait()
		log.delay.Store(int64(time.Microsecond))
		r.log.Propose(queue.EncodeCommands(capped...), func(_ []queue.Result, err error) { must(t, err) })
		time.Sleep(time.Millisecond)
		r.sendTo(neighbor, plain("quiet"))
		time.Sleep(100 * time.Millisecond)
		got, reads := out.take(), log.reads.Load()
		log.delay.Store(0)
		time.Sleep(time.Millisecond)
		want(t, "after 100,000 reads", got, "1:quiet")
		if total := log.reads.Load(); total < 3*reads {
			t.Errorf("the drops took only %d reads, of which %d came before the check", total, reads)
		}
	})
}

// The log withholds its results, so the long settlement cannot end.
func TestALongSettlementDoesNotDelayThoseOfOtherQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, log := holding(t, queue.Settings{})
		at, out := g.addNeighbor(queue.Settings{}, 1)
		g.sendTo(neighbor, plain("quiet"))
		want(t, "the delivery", out.take(), "1:quiet")
		log.hold(true)
		g.do(settle(1, 1, leader.Ack, 1, longBacklog))
		request(t, at, leader.Settle{Sub: 1, Queue: neighbor, Number: 1, Answer: leader.Ack, Spans: seqs(1, 1)})
		synctest.Wait()
		log.hold(true) // lets one more entry through
		synctest.Wait()
		g.log.Locked(func(s *queue.State) {
			if long, quiet := s.Queue(q1).Messages(), s.Queue(neighbor).Messages(); quiet != 0 || long < longBacklog-2*tracker.SharedSteps-1000 {
				t.Errorf("after two entries, the long queue has %d messages, and the quiet one %d", long, quiet)
			}
		})
		log.hold(false)
		g.wantMessages(1)
	})
}

func TestAFairQueueAtItsMemoryLimitLeavesRoomForAnotherIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{Memory: budget.New(8 << 20)})
		r.configure(fairByRoutingKey)
		r.publishDistinct(40_000)
		if j := r.figures().Jobs; !j.ShortOfMemory {
			t.Fatalf("the large queue reports %+v", j)
		}
		at, out := r.addNeighbor(fairByRoutingKey, 0)
		r.fill(neighbor, 10_000, plain("bulk"))
		quiet := plain("quiet")
		quiet.RoutingKey = "quiet"
		r.sendTo(neighbor, quiet)
		synctest.Wait()
		request(t, at, leader.Credit{Sub: 1, Messages: 2})
		want(t, "the first deliveries", out.take(), "1:bulk", "1:quiet")
	})
}

// silentPrimary is a primary group that responds only to transactions with a number above stuck.
type silentPrimary struct {
	stuck   uint64
	waiting atomic.Uint64
}

func (p *silentPrimary) Resolve(ctx context.Context, _ queue.TxTarget, id queue.TxID) (bool, error) {
	if id.Number > p.stuck {
		return true, nil
	}
	p.waiting.Add(1)
	<-ctx.Done()
	return false, ctx.Err()
}

func (*silentPrimary) Finish(context.Context, queue.TxTarget, queue.TxID) error { return nil }

func TestStuckPreparedTransactionsHoldBackOnlyTheirQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary := &silentPrimary{stuck: 2000}
		r := newRig(t, leader.Config{TxPeers: primary})
		r.configure(queue.Settings{MaxLength: limit(int64(primary.stuck)), Overflow: queue.RejectPublish})
		_, out := r.addNeighbor(queue.Settings{}, 9)
		var number uint64
		transact := func(step queue.TxStep, to queue.ID, body string, peers ...queue.TxTarget) queue.TxResult {
			var b queue.Builder
			b.Add([]queue.ID{to}, new(plain(body)))
			number++
			c := queue.Tx{Step: step, ID: queue.TxID{Coordinator: queue.Session{Incarnation: 9, Epoch: 1}, Number: number}, Peers: peers}
			result, err := r.engine.Transact(t.Context(), leader.TxRequest{Command: c, Messages: b.SealCarried()})
			must(t, err)
			return result
		}
		for range primary.stuck {
			transact(queue.TxPrepare, q1, "stuck", queue.TxTarget{Group: 2})
		}
		time.Sleep(10 * time.Second)
		if result := transact(queue.TxCommit, q1, "refused"); result.Refusal.Reason != queue.TxQueueFull {
			t.Errorf("a transaction for the reserved queue ends with %+v", result)
		}
		transact(queue.TxCommit, neighbor, "committed")
		transact(queue.TxPrepare, neighbor, "recovered", queue.TxTarget{Group: 3})
		time.Sleep(3 * time.Second)
		want(t, "beside the stuck transactions", out.take(), "1:committed", "1:recovered")
		if n := primary.waiting.Load(); n != primary.stuck {
			t.Errorf("%d recoveries run for %d transactions", n, primary.stuck)
		}
	})
}

func TestEachQueueSendsOneDeadLetterAtTheLimitOfTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, overflowingAt(0))
		r.addNeighbor(overflowingAt(0), 0)
		r.router.hold()
		r.publish(strings.Repeat("m", 65<<20)) // its target never responds
		r.router.take()
		r.sendTo(neighbor, plain("1"), plain("2"), plain("3"))
		for i := 1; i <= 3; i++ {
			want(t, "at the limit", r.router.take(), fmt.Sprintf("q2:%d maxlen", i))
			r.router.waits[i](nil)
		}
	})
}

func TestAFloodOfDueMessagesDoesNotDelayTheReleasesOfOtherQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const flood = 100_000
		log := new(readCounter)
		r := newRig(t, leader.Config{Log: log})
		_, out := r.addNeighbor(queue.Settings{}, 1)
		r.fill(q1, flood, dueIn(time.Second, plain("x")))
		r.sendTo(neighbor, dueIn(time.Second+time.Millisecond, plain("quiet")))
		synctest.Wait()
		log.delay.Store(int64(10 * time.Microsecond))
		time.Sleep(time.Second + 200*time.Millisecond)
		got, reads := out.take(), log.reads.Load()
		log.delay.Store(0)
		time.Sleep(time.Second)
		want(t, "during the flood", got, "1:quiet")
		if ready := r.counts().Ready; reads == 0 || reads > flood/4 || ready != flood {
			t.Errorf("%d messages were read by then, and %d are ready in the end", reads, ready)
		}
	})
}

func TestQueuesAndConsumersTakeNoGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const queues = 2000
		r := newRig(t, leader.Config{})
		_, out := r.addNeighbor(queue.Settings{}, 1)
		at, _ := r.connect("a")
		before := runtime.NumGoroutine()
		for id := neighbor + 1; id <= neighbor+queues; id++ {
			must(t, r.engine.Configure(t.Context(), id, queue.Settings{VHost: "/", Name: fmt.Sprint(id)}))
			r.sendTo(id, plain("held"), withTTL("expires", time.Hour), dueIn(time.Hour, plain("scheduled")))
			request(t, at, leader.Subscribe{Sub: uint64(id), Queue: id, Consumer: consumer(1)})
		}
		r.sendTo(neighbor, plain("quiet"))
		want(t, "beside the other queues", out.take(), "1:quiet")
		if added := runtime.NumGoroutine() - before; added > queues/20 {
			t.Errorf("%d queues have added %d goroutines", queues, added)
		}
	})
}
