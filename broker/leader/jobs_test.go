package leader_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/budget"
)

var fairByRoutingKey = queue.Settings{FairKey: queue.GroupByRoutingKey}

// fairPeriod is the number of deliveries of which at least one goes to the key that has waited longest.
const fairPeriod = 8

func (r *rig) figures() leader.Figures {
	r.t.Helper()
	synctest.Wait()
	list, err := r.engine.StatsOf(r.t.Context(), []queue.ID{q1})
	must(r.t, err)
	return list[0]
}

// publishBacklog publishes n messages with the key "a".
func (r *rig) publishBacklog(n int) {
	for batch := range slices.Chunk(slices.Repeat([]queue.Message{keyed("a")}, n), 1000) {
		r.send(batch...)
	}
	synctest.Wait()
}

func TestMaxUnackedCountsConsumersAndGetsAndChangesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newEdgeRig(t, nil, queue.Settings{MaxUnacked: 2})
		g.publish("a", "b", "c", "d", "e", "f")
		g.do(leader.Get{Sub: 1, Queue: q1})
		g.consume(2, 10)
		g.do(leader.Get{Sub: 3, Queue: q1})
		g.expect("at the limit", "1:got true a left 5 2:b 3:got false  left 0")
		if f := g.figures(); !f.Jobs.AtLimit || f.Unacked != 2 {
			t.Errorf("%+v with %d unacknowledged", f.Jobs, f.Unacked)
		}
		g.do(leader.Settle{Sub: 1, Queue: q1, Number: 1, Answer: leader.Ack, Spans: seqs(1, 1), MaxDelay: leader.GatherInterval})
		g.expect("while the acknowledgement is gathered", "2:c")
		if f := g.figures(); f.Unacked != 2 || f.Ready != 3 {
			t.Errorf("%d unacknowledged and %d ready, want 2 and 3", f.Unacked, f.Ready)
		}
		g.configure(queue.Settings{MaxUnacked: 3})
		g.expect("with a higher limit", "2:d")
		g.configure(queue.Settings{MaxUnacked: 1})
		g.answer(2, leader.Ack, 2, 3)
		g.expect("with a lower limit", "")
		g.do(leader.Drain{Sub: 2})
		g.expect("a drain", "2:drained 7, 2 ready")
	})
}

func TestMaxUnackedDelaysNeitherExpiryNorLengthLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newEdgeRig(t, nil, queue.Settings{MaxUnacked: 1, MaxLength: limit(2), MessageTTL: limit(5000)})
		g.consume(1, 10)
		g.publish("a", "b", "c", "d")
		g.wantMessages(3)
		time.Sleep(5100 * time.Millisecond)
		g.wantMessages(1)
	})
}

func TestFairQueueRotatesAmongEqualKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newEdgeRig(t, nil, fairByRoutingKey)
		g.publishKeyed("a1 a2 a3 a4 b1 b2 c1")
		g.do(subscription(1, leader.Consumer{Messages: 10, Bytes: 1 << 20, NoAck: true}))
		g.expect("no-ack deliveries", "1:a1 1:b1 1:c1 1:a2 1:b2 1:a3 1:a4")
	})
}

func TestAQuietKeyDoesNotWaitBehindABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newEdgeRig(t, nil, fairByRoutingKey)
		g.publishBacklog(20_000)
		g.consume(1, 1)
		g.publishKeyed("b1")
		g.answer(1, leader.Ack, 1)
		g.do(leader.Credit{Sub: 1, Messages: 1})
		g.expect("the next delivery", "1:a 1:b1")
		g.publishKeyed("c1 c2")
		synctest.Wait()
		g.changeLeader(resumes)
		wanted := []leader.KeyBacklog{{Key: "a", Ready: 19_999}, {Key: "c", Ready: 2}, {Key: "b", Ready: 1}}
		if f := g.figures(); !slices.Equal(f.FairBacklogs, wanted) || f.Jobs.FairKeys != 3 || f.Jobs.LargestBacklog != 19_999 || f.Jobs.Unscanned != 0 {
			t.Errorf("a new leader without consumers reports %v and %+v", f.FairBacklogs, f.Jobs)
		}
	})
}

func TestAKeyThatHoldsMessagesStillGetsTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newEdgeRig(t, nil, fairByRoutingKey)
		g.publishKeyed("b1 b2")
		g.consume(1, 2)
		g.expect("the held messages", "1:b1 1:b2")
		g.publishBacklog(100)
		g.publishKeyed("b3 b4")
		g.do(subscription(2, leader.Consumer{Messages: 2 * (1 + fairPeriod), Bytes: 1 << 20, NoAck: true}))
		others := strings.Repeat("2:a ", fairPeriod) // one as the key that has waited longest, and the rest ahead of b
		g.expect("beside a backlog", others+"2:b3 "+others+"2:b4")
	})
}

func TestFairBacklogsFollowRemovals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := fairByRoutingKey
		settings.MaxLength, settings.MessageTTL, settings.Paused = limit(3), limit(5000), true
		r := newQueue(t, settings)
		expect := func(when, want string) {
			t.Helper()
			if got := fmt.Sprint(r.figures().FairBacklogs); got != want {
				t.Errorf("%s: %s, want %s", when, got, want)
			}
		}
		r.publishKeyed("a1 a2 b1 b2")
		expect("after an overflow", "[{b 2 0} {a 1 0}]")
		time.Sleep(6 * time.Second)
		expect("after the TTL", "[]")
		r.publishKeyed("a1")
		_, err := r.engine.Purge(t.Context(), q1)
		must(t, err)
		expect("after a purge", "[]")
	})
}

func TestFairQueueStaysWithinTheMemoryBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys, limit = 40_000, 8 << 20
		memory := budget.New(limit)
		r := newRig(t, leader.Config{Memory: memory})
		r.configure(fairByRoutingKey)
		r.publishDistinct(keys)
		used := func() int64 { return memory.Status().Uses[budget.Queued].Bytes }
		if j := r.figures().Jobs; !j.ShortOfMemory || j.Unscanned+j.FairKeys != keys || used() == 0 || used() > limit/2 {
			t.Errorf("%+v with %d bytes", j, used())
		}
		r.connect("a", subscription(1, leader.Consumer{Messages: -1, Bytes: 1 << 40, NoAck: true}))
		r.wantMessages(0)
		r.publishDistinct(1)
		if j := r.figures().Jobs; j.ShortOfMemory || used() != 0 {
			t.Errorf("the empty queue reports %+v with %d bytes", j, used())
		}
	})
}

func TestFairQueueRefusesFilters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, filtered := newEdgeRig(t, nil, queue.Settings{}), consumer(1)
		filtered.Filter = "TRUE"
		g.do(subscription(1, filtered))
		g.configure(fairByRoutingKey)
		g.do(subscription(2, filtered))
		g.expect("both consumers", fmt.Sprintf("1:cancelled %[1]v 2:subscribed %[1]v", leader.ErrFilterWithGroups))
	})
}

// The state machine applies the new scope and a job, and the engine delivers the job before it hears of either.
func TestAJobThatIsDeliveredAsTheScopeChangesFreesItsID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{})
		apply := func(batch []byte) { r.log.Propose(batch, func(_ []queue.Result, err error) { must(t, err) }) }
		at, o := r.connect("worker", subscription(1, consumer(0)))
		job := plain("job")
		var err error
		job.Properties, err = wire.Properties{MessageID: "id"}.Append(nil)
		must(t, err)
		o.take()
		engine := r.engine
		r.engine = nil // so that the log does not notify it
		apply(queue.EncodeCommands(queue.Level{Level: queue.StartJobs{}.Level()},
			queue.Configure{Queue: q1, Settings: queue.Settings{VHost: "/", Name: "q1", UniqueJobs: true, WhileWaiting: true}}))
		var b queue.Builder
		b.Add([]queue.ID{q1}, &job)
		apply(b.Seal(queue.Session{Incarnation: 99, Epoch: 1}, 1))
		synctest.Wait()
		r.engine = engine
		request(t, at, leader.Credit{Sub: 1, Messages: 1})
		want(t, "the delivery", o.take(), "1:job")
		r.send(job)
		r.wantMessages(2)
	})
}
