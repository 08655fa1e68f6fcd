package leader_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/testtier"
)

func withHeaders(tb testing.TB, body string, headers wire.Table) queue.Message {
	tb.Helper()
	m := plain(body)
	var err error
	if m.Properties, err = (wire.Properties{Headers: headers}).Append(nil); err != nil {
		tb.Fatal(err)
	}
	return m
}

// keyed is a message whose routing key is the first letter of its body.
func keyed(body string) queue.Message {
	m := plain(body)
	m.RoutingKey = body[:1]
	return m
}

func (r *rig) publishKeyed(bodies string) { r.publishKeys(strings.Fields(bodies)...) }

// groupRig is a queue that is grouped by routing key, with one edge.
type groupRig struct {
	*rig
	at     *leader.Attachment
	out    *recorder
	number uint64
}

func newGroupRig(t *testing.T, log leader.Log, s queue.Settings) *groupRig {
	s.GroupKey = queue.GroupByRoutingKey
	return newEdgeRig(t, log, s)
}

func newEdgeRig(t *testing.T, log leader.Log, s queue.Settings) *groupRig {
	g := &groupRig{rig: newRig(t, leader.Config{})}
	if log != nil {
		g.end()
		g.start(leader.Config{Log: log})
	}
	g.configure(s)
	g.at, g.out = g.attach("a")
	g.do(leader.Resumed{})
	return g
}

func (g *groupRig) do(rs ...leader.Request) {
	g.t.Helper()
	request(g.t, g.at, rs...)
	synctest.Wait()
}

func (g *groupRig) consume(sub uint64, credit int) {
	g.do(leader.Subscribe{Sub: sub, Queue: q1, Consumer: leader.Consumer{Messages: credit, Bytes: 1 << 40}})
}

// answer settles the first deliveries of the given messages. It grants no new credit.
func (g *groupRig) answer(sub uint64, a leader.Outcome, numbers ...uint64) {
	var spans []leader.Span
	for _, seq := range numbers {
		spans = append(spans, seqs(seq, seq)...)
	}
	g.number++
	g.do(leader.Settle{Sub: sub, Queue: q1, Number: g.number, Answer: a, Spans: spans})
}

// deliveries returns the events since the last call. It omits plain confirmations of requests.
func (g *groupRig) deliveries() []string {
	return slices.DeleteFunc(g.out.take(), func(s string) bool {
		return strings.HasPrefix(s, "settled") || strings.Contains(s, "ed <nil>") || strings.Contains(s, "active")
	})
}

func (g *groupRig) expect(what, deliveries string) {
	g.t.Helper()
	want(g.t, what, g.deliveries(), deliveries)
}

func (g *groupRig) groupStats() leader.GroupStats {
	g.t.Helper()
	synctest.Wait()
	list, err := g.engine.StatsOf(g.t.Context(), []queue.ID{q1})
	must(g.t, err)
	return list[0].GroupStats
}

func TestMessageGroupMovesToAnotherConsumerOnlyAfterItsAckIsCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(slowLog)
		g := newGroupRig(t, log, queue.Settings{})
		g.consume(1, 1)
		g.consume(2, 9)
		g.publishKeyed("a1 a2 b1 a3 b2")
		g.expect("b overtakes a", "1:a1 2:b1 2:b2")
		if got := g.groupStats(); got != (leader.GroupStats{GroupKey: "routing-key", KeysOwned: 2, KeyWaiting: 2}) {
			t.Errorf("statistics: %+v", got)
		}
		log.hold(true)
		g.answer(1, leader.Ack, 1)
		g.expect("before the commit", "")
		log.hold(false)
		g.expect("after the commit, and not flagged", "2:a2 2:a3")
	})
}

func TestRequeuedMessageBlocksOnlyItsOwnGroupKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(slowLog)
		g := newGroupRig(t, log, retrying(queue.RetryAll))
		g.consume(1, 9)
		g.publishKeyed("a1")
		g.expect("first", "1:a1")
		log.hold(true)
		g.answer(1, leader.Requeue, 1)
		g.publishKeyed("a2 b1")
		g.expect("while the requeue is uncommitted", "1:b1")
		log.hold(false)
		g.expect("during the delay", "")
		time.Sleep(time.Second)
		g.expect("after the delay", "1:a1* 1:a2")
	})
}

func TestGroupKeyIsUnblockedWhenMessageReachesDeliveryLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroupRig(t, nil, queue.Settings{DeliveryLimit: limit(0)})
		g.consume(1, 1)
		g.consume(2, 1)
		g.publishKeyed("a1 a2")
		g.answer(1, leader.Fail, 1)
		g.expect("a1 is dropped", "1:a1 2:a2")
	})
}

func TestPrioritiesApplyAcrossGroupKeysButNotWithinAKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroupRig(t, nil, queue.Settings{MaxPriority: 9})
		var list []queue.Message
		for _, body := range strings.Fields("a1 a9 b2 c5 c0") {
			m := keyed(body)
			m.Priority = body[1] - '0'
			list = append(list, m)
		}
		g.send(list...)
		g.consume(1, 9)
		g.expect("order", "1:c5 1:b2 1:a1 1:a9 1:c0")
	})
}

func TestTTLAndMaxLengthApplyToMessagesWaitingForTheirGroupKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(slowLog)
		g := newGroupRig(t, log, queue.Settings{MaxLength: limit(3)})
		g.consume(1, 1)
		g.consume(2, 1)
		short := keyed("a4")
		short.TTL = time.Second
		g.send(keyed("a1"), keyed("a2"), keyed("a3"), short, keyed("a5"))
		g.expect("first", "1:a1")
		time.Sleep(2 * time.Second)
		if got := g.groupStats().KeyWaiting; got != 2 {
			t.Errorf("%d messages wait, want a3 and a5", got)
		}
		log.hold(true)
		g.publishKeyed("a6 a7")
		g.do(leader.Credit{Sub: 1, Messages: 9})
		g.expect("a failover could still bring a3 back", "")
		log.hold(false)
		g.expect("after the commit", "1:a5 1:a6 1:a7")
	})
}

func TestGetWaitsForPrecedingAckToCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(slowLog)
		g := newGroupRig(t, log, queue.Settings{})
		g.publishKeyed("a1 a2")
		g.do(leader.Get{Sub: 1, Queue: q1})
		g.do(leader.Get{Sub: 2, Queue: q1})
		g.expect("the key is busy", "1:got true a1 left 1 2:got false  left 0")
		log.hold(true)
		g.answer(1, leader.Ack, 1)
		g.do(leader.Get{Sub: 3, Queue: q1})
		log.hold(false)
		g.expect("the key is free", "3:got true a2 left 0")
	})
}

func TestBackloggedGroupKeyIsReassignedToANewConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroupRig(t, nil, queue.Settings{})
		g.consume(1, 4)
		g.publishKeyed("a1 b1 a2 b2 a3 b3 a4 b4 a5 b5")
		g.consume(2, 9)
		g.expect("one consumer owns both keys", "1:a1 1:b1 1:a2 1:b2")
		time.Sleep(time.Second)
		g.answer(1, leader.Ack, 1, 2)
		g.do(leader.Credit{Sub: 1, Messages: 2})
		g.expect("it gets no more of a", "1:b3 1:b4")
		g.answer(1, leader.Ack, 3)
		g.expect("a has moved", "2:a3 2:a4 2:a5")
	})
}

func TestNewActiveConsumerGetsAMessageGroupOnlyAfterThePreviousConsumerAcks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroupRig(t, nil, queue.Settings{SingleActive: true})
		g.consume(1, 1)
		g.consume(2, 9)
		g.publishKeyed("a1 a2 b1")
		g.expect("active", "1:a1")
		g.do(leader.Cancel{Sub: 1})
		g.expect("canceled with a1 unacknowledged", "2:b1")
		g.answer(1, leader.Ack, 1)
		g.expect("acknowledged", "2:a2")
	})
}

func TestMessageGroupStaysWithItsNewConsumerIfTheOldOneReconnectsLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroupRig(t, nil, queue.Settings{})
		g.consume(1, 2)
		g.publishKeyed("a1 a2")
		g.changeLeader(resumes)
		g.at, g.out = g.attach("b")
		g.do(leader.Resumed{})
		g.consume(2, 1)
		late, _ := g.attach("a")
		request(t, late, leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(0), Held: seqs(1, 2)}, leader.Resumed{})
		g.do(leader.Credit{Sub: 2, Messages: 1})
		g.expect("the new owner gets both", "2:a1* 2:a2*")
	})
}

// Two deliveries wait for separate commits. The first is withheld because the lease is briefly lost. The second must not overtake it.
func TestDeliveriesStayOrderedWhenTheLeaseIsBrieflyLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(slowLog)
		g := newGroupRig(t, log, queue.Settings{MaxLength: limit(100), Overflow: queue.RejectPublish})
		g.consume(1, 9)
		g.publishKeyed("b1")
		g.expect("first", "1:b1")
		log.hold(true)
		g.publishKeyed("a1")
		g.publishKeyed("a2")
		calls := 0
		log.leased(func() bool { calls++; return calls > 1 })
		log.hold(false)
		time.Sleep(time.Second)
		g.expect("in order", "1:a1 1:a2")
	})
}

// readCounter tracks the total number of message reads and the maximum number in one pass over a queue.
type readCounter struct {
	*transient.Log
	reads, pass, most atomic.Int64
	delay             atomic.Int64 // the duration of each read, in nanoseconds
}

func (l *readCounter) Message(ref queue.Ref) (queue.Message, bool, error) {
	time.Sleep(time.Duration(l.delay.Load()))
	l.reads.Add(1)
	l.most.Store(max(l.most.Load(), l.pass.Add(1)))
	return l.Log.Message(ref)
}

// Leased marks the start of a new pass for the read count, because the engine checks the lease at the start of each pass.
func (l *readCounter) Leased() bool {
	l.pass.Store(0)
	return true
}

func (g *groupRig) countReads() *readCounter {
	g.end()
	log := new(readCounter)
	g.start(leader.Config{Log: log})
	g.at, g.out = g.attach("a")
	g.do(leader.Resumed{})
	return log
}

// backlog returns the number of messages to use in tests with a long backlog.
func backlog() int { return testtier.Size(30_000, 1_000_000) }

func TestBusyKeyWithLongBacklogDoesNotBlockOtherKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroupRig(t, nil, queue.Settings{})
		log := g.countReads()
		for range backlog() / 1000 {
			g.send(slices.Repeat([]queue.Message{keyed("a")}, 1000)...)
		}
		g.consume(1, 1)
		g.consume(2, 9)
		g.expect("the busy key", "1:a")
		for i := range 3 {
			g.publishKeyed(fmt.Sprint("b", i))
			g.expect("another key", fmt.Sprint("2:b", i))
		}
		if reads, most := log.reads.Load(), log.most.Load(); reads < int64(backlog()) || reads > int64(backlog())+10 || most > 5000 {
			t.Errorf("%d reads for %d messages, and %d in one pass", reads, backlog(), most)
		}
	})
}

func TestBurstOnOneGroupKeyDoesNotExpireMessagesWithOtherKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroupRig(t, nil, queue.Settings{MessageTTL: limit(0)})
		g.consume(1, 1)
		g.consume(2, 1)
		g.publishKeyed("a")
		g.publishKeyed(strings.Repeat("a ", 5000) + "b")
		g.expect("b needs a second pass", "1:a 2:b")
	})
}
