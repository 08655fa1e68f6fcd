package edge

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/inflight"
	"github.com/warrenmq/warren/internal/testtier"
)

// Several queues move at once while two edges publish, consume and get. The edges learn of each move late, and some moves are canceled.
// With every other seed, one edge can be several moves behind. With two out of three, leaders also fail.
// A seed does not fix the order of the goroutines, so repeat a failure with -count.
func TestPublishesAndSettlementsTakeEffectOnceWhileQueuesMove(t *testing.T) {
	for s := *seed; s < *seed+testtier.Size[int64](12, 300); s++ {
		t.Run(fmt.Sprint("seed ", s), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { workThroughMoves(t, s) }) })
	}
}

func workThroughMoves(t *testing.T, seed int64) {
	const movesPerQueue = 8
	ids := []queue.ID{5, 6, 7}
	r := newMoveRig(t, seed, ids)
	r.failOneIn.Store([]int64{0, 100, 20}[uint64(seed)%3])
	lag := []time.Duration{0, time.Second}[uint64(seed)%2]
	r.nodes[leader.EdgeID{Node: "b", Epoch: 1}].lag = lag

	var movers, publishers, consumers sync.WaitGroup
	var moved, drained atomic.Bool
	var queues []*queueModel
	for _, id := range ids {
		q := &queueModel{rig: r, id: id, home: r.groups[1], published: make(map[string][]string), messages: make(map[uint64]*messageModel)}
		queues = append(queues, q)
		movers.Go(func() {
			for number := uint64(1); number <= movesPerQueue && !t.Failed(); number++ {
				time.Sleep(r.delay() + r.delay())
				q.home = r.move(id, number, q.home)
			}
		})
	}
	for _, n := range r.nodes {
		publishers.Go(func() { publishUntil(&moved, n, queues) })
		for _, q := range queues {
			consumers.Go(func() {
				for !drained.Load() && !t.Failed() {
					if r.intn(4) == 0 {
						q.getOne(n.edge)
					} else {
						q.consumeSome(n.edge, &drained)
					}
				}
			})
		}
	}
	movers.Wait()
	moved.Store(true)
	r.failOneIn.Store(0)
	publishers.Wait()
	for _, q := range queues {
		r.await(fmt.Sprintf("the delivery of all messages of queue %d", q.id), q.allRemoved)
	}
	drained.Store(true)
	if consumers.Wait(); t.Failed() { // the remaining checks would only report consequences
		return
	}

	for _, q := range queues {
		q.checkStored()
	}
	time.Sleep(lag + time.Second) // longer than any delay of the definitions, plus relocationPatience
	for _, n := range r.nodes {
		checkIdle(t, n.edge)
	}
}

// publishUntil routes each message to some of the queues, and expects one confirm for it.
func publishUntil(stop *atomic.Bool, n *moveNode, queues []*queueModel) {
	r, confirms, count := n.rig, &tally{seen: make(map[uint64]int)}, 0
	for ; !stop.Load(); count++ {
		body, chosen := fmt.Sprint(n.name, " ", count), 1+r.intn(1<<len(queues)-1)
		var to []queue.ID
		for i, q := range queues {
			if chosen>>i&1 == 1 {
				to = append(to, q.id)
				q.mu.Lock()
				q.published[n.name] = append(q.published[n.name], body)
				q.mu.Unlock()
			}
		}
		m := queue.Message{Body: []byte(body), TTL: queue.NoTTL}
		r.check(n.edge.Publish(r.ctx, to, &m, confirm.Receipt{Confirms: confirms, Tag: uint64(count)}))
		if r.intn(3) == 0 {
			time.Sleep(r.delay())
		}
	}
	r.await("the confirms of node "+n.name, func() bool { return confirms.count() == count })
	time.Sleep(time.Second) // for a repeated confirm
	confirms.mu.Lock()
	defer confirms.mu.Unlock()
	r.check(confirms.err)
	for tag, times := range confirms.seen {
		if times != 1 {
			r.t.Errorf("message %d of node %s was confirmed %d times", tag, n.name, times)
		}
	}
}

// queueModel is what the clients have done with a queue.
type queueModel struct {
	rig  *moveRig
	id   queue.ID
	home *moveGroup

	mu              sync.Mutex
	published       map[string][]string      // the bodies, by node
	messages        map[uint64]*messageModel // the delivered messages, by sequence number
	acked, rejected uint64
}

type messageModel struct {
	body          string
	held, removed bool
	requeues      uint32
}

// delivered fails the test if a move has lost a consumer's hold on the message, or has lost or repeated a settlement.
func (q *queueModel) delivered(d leader.Delivery) {
	q.mu.Lock()
	defer q.mu.Unlock()
	m := q.messages[d.Seq]
	if m == nil {
		m = &messageModel{body: string(d.Message.Body)}
		q.messages[d.Seq] = m
	}
	if m.held || m.removed || m.body != string(d.Message.Body) || m.requeues != d.Returned || (m.requeues > 0 && !d.Redelivered) {
		q.rig.t.Errorf("queue %d delivered message %d as %q with %d requeues and redelivered=%t, but the clients have %+v",
			q.id, d.Seq, d.Message.Body, d.Returned, d.Redelivered, *m)
	}
	m.held = true
}

// expectOutcome must precede the settlement, because the message can be delivered again at once.
func (q *queueModel) expectOutcome(seq uint64, outcome leader.Outcome) {
	q.mu.Lock()
	defer q.mu.Unlock()
	m := q.messages[seq]
	m.held = false
	switch outcome {
	case leader.Ack:
		m.removed, q.acked = true, q.acked+1
	case leader.Reject:
		m.removed, q.rejected = true, q.rejected+1
	default:
		m.requeues++
	}
}

func (q *queueModel) settle(s *Subscription, seq uint64) {
	outcome := []leader.Outcome{leader.Ack, leader.Ack, leader.Reject, leader.Requeue, leader.Fail}[q.rig.intn(5)]
	q.expectOutcome(seq, outcome)
	s.Settle(outcome, one(seq))
}

// modelConsumer passes its deliveries to the model, and keeps their sequence numbers.
type modelConsumer struct {
	q       *queueModel
	unacked chan uint64
}

func (c modelConsumer) Deliver(ds []leader.Delivery) {
	for _, d := range ds {
		c.q.delivered(d)
		select {
		case c.unacked <- d.Seq:
		default:
			c.q.rig.t.Errorf("queue %d delivered message %d beyond the consumer's credit", c.q.id, d.Seq)
		}
	}
}

func (c modelConsumer) Cancelled(err error) {
	c.q.rig.t.Errorf("a consumer of queue %d was canceled: %v", c.q.id, err)
}

// consumeSome subscribes, settles some messages, and then requeues the rest by releasing the subscription.
func (q *queueModel) consumeSome(e *Edge, stop *atomic.Bool) {
	r := q.rig
	ctx, cancel := context.WithTimeout(r.ctx, time.Minute)
	defer cancel()
	c := modelConsumer{q, make(chan uint64, 1+r.intn(12))}
	s, err := e.Consume(ctx, q.id, leader.Consumer{Messages: cap(c.unacked), Bytes: 1 << 30}, inflight.Unlimited, c)
	if r.check(err); err != nil {
		return
	}
	for left := r.intn(60); left > 0 && !stop.Load(); left-- {
		select {
		case seq := <-c.unacked:
			if r.intn(6) == 0 {
				time.Sleep(r.delay())
			}
			q.settle(s, seq)
			s.Credit(1, 0)
		case <-time.After(relocationRetry):
		}
	}
	r.check(s.Cancel(ctx))
	time.Sleep(r.delay())
	for len(c.unacked) > 0 {
		q.expectOutcome(<-c.unacked, leader.Requeue)
	}
	s.Release(leader.Requeue)
	r.check(s.Settled(ctx))
}

func (q *queueModel) getOne(e *Edge) {
	r := q.rig
	ctx, cancel := context.WithTimeout(r.ctx, time.Minute)
	defer cancel()
	got, s, err := e.Fetch(ctx, q.id, inflight.Get{Memory: inflight.Unlimited})
	if r.check(err); s == nil {
		time.Sleep(relocationRetry)
		return
	}
	q.delivered(got.Delivery)
	time.Sleep(r.delay())
	q.settle(s, got.Delivery.Seq)
	r.check(s.Settled(ctx))
}

func (q *queueModel) allRemoved() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	published := 0
	for _, bodies := range q.published {
		published += len(bodies)
	}
	return q.acked+q.rejected >= uint64(published)
}

// checkStored compares the queue with the model after all clients have stopped.
func (q *queueModel) checkStored() {
	t, stored := q.rig.t, make(map[string][]string)
	for _, seq := range slices.Sorted(maps.Keys(q.messages)) {
		node, _, _ := strings.Cut(q.messages[seq].body, " ")
		stored[node] = append(stored[node], q.messages[seq].body)
	}
	if !maps.EqualFunc(stored, q.published, slices.Equal) {
		t.Errorf("queue %d stored %q, want %q", q.id, stored, q.published)
	}
	for _, g := range q.rig.groups {
		g.log.Locked(func(s *queue.State) {
			if served := s.Queue(q.id) != nil; served != (g == q.home) {
				t.Errorf("queue %d belongs in group %d, and group %d has it: %t", q.id, q.home.id, g.id, served)
			} else if served {
				l := s.Queue(q.id).Ledger()
				got := [...]uint64{l.Count(queue.CountStored), l.Count(queue.CountAcknowledged), l.Count(queue.DiscardedRejected), l.Held}
				if want := [...]uint64{uint64(len(q.messages)), q.acked, q.rejected, 0}; got != want {
					t.Errorf("queue %d counts %v stored, acknowledged, rejected and remaining messages, want %v", q.id, got, want)
				}
			}
		})
	}
}

// checkIdle fails if the moves have left anything behind in an edge whose clients have stopped.
func checkIdle(t *testing.T, e *Edge) {
	for _, a := range e.allAttachments() {
		a.mu.Lock()
		if a.busy() || a.releasing != 0 {
			t.Errorf("the attachment of %+v still has %d subscriptions, %d releases and %d settlements",
				a.target, len(a.subs), a.releasing, len(a.unsettled))
		}
		a.mu.Unlock()
	}
	e.mu.RLock()
	defer e.mu.RUnlock()
	for target, s := range e.sessions {
		if n := s.unconfirmed.taken(); n != 0 || target.parked != 0 {
			t.Errorf("the session of %+v is still parked, or counts %d unconfirmed bytes", target, n)
		}
	}
}
