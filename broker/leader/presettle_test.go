package leader_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
)

var presettleLevel = queue.Presettle{}.Level()

// steppedLog is a Log that commits only when the test says so.
type steppedLog struct {
	*transient.Log
	mu       sync.Mutex
	proposed []func(refuse bool)
	entries  *keptEntries
}

// keptEntries has the batches by log index, because a transient log keeps no messages that come with commands.
type keptEntries struct {
	sync.Mutex
	batches map[uint64][]byte
}

func (l *steppedLog) Message(ref queue.Ref) (queue.Message, bool, error) {
	l.entries.Lock()
	defer l.entries.Unlock()
	m, err := queue.ReadMessage(l.entries.batches[ref.Index], ref.Ordinal)
	return m, false, err
}

func (l *steppedLog) commit(batch []byte, done func([]queue.Result, error)) {
	l.entries.Lock()
	defer l.entries.Unlock()
	l.Log.Propose(batch, done)
	l.Locked(func(s *queue.State) {
		s.LiveEntries(1, 1<<32, func(index uint64, _ []uint32) bool {
			if l.entries.batches[index] == nil {
				l.entries.batches[index] = batch
			}
			return true
		})
	})
}

func (l *steppedLog) Propose(batch []byte, done func([]queue.Result, error)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.proposed = append(l.proposed, func(refuse bool) {
		if refuse {
			done(nil, leader.ErrNotLeading)
		} else {
			l.commit(batch, done)
		}
	})
}

// step commits or refuses the oldest proposal. It returns false if there is none.
func (l *steppedLog) step(refuse bool) bool {
	synctest.Wait()
	l.mu.Lock()
	if len(l.proposed) == 0 {
		l.mu.Unlock()
		return false
	}
	finish := l.proposed[0]
	l.proposed = l.proposed[1:]
	l.mu.Unlock()
	finish(refuse)
	synctest.Wait()
	return true
}

// steppedRig runs the engine of a replicated group on a steppedLog.
type steppedRig struct {
	*rig
	steps *steppedLog
}

func newSteppedRig(t *testing.T, at uint64, s queue.Settings) *steppedRig {
	r := &steppedRig{rig: newQueue(t, s), steps: &steppedLog{entries: &keptEntries{batches: map[uint64][]byte{}}}}
	r.broken = leader.ErrNotLeading
	r.log.Propose(queue.EncodeCommands(queue.Level{Level: at}), func(_ []queue.Result, err error) { must(t, err) })
	r.failOver(0)
	return r
}

// failOver starts a new engine. Only the given number of the old engine's proposals are committed.
func (r *steppedRig) failOver(committed int) {
	synctest.Wait()
	r.end()
	for range committed {
		r.steps.step(false)
	}
	r.session.Epoch, r.seq, r.steps = r.session.Epoch+1, 0, &steppedLog{entries: r.steps.entries}
	r.start(leader.Config{Log: r.steps, Term: r.session.Epoch})
	synctest.Wait()
}

// commitAll commits everything, including gathered settlements.
func (r *steppedRig) commitAll() {
	for range 2 {
		time.Sleep(2 * leader.GatherInterval)
		for r.steps.step(false) {
		}
	}
}

// resign prepares for an orderly transfer.
func (r *steppedRig) resign() {
	resigned := make(chan error, 1)
	go func() { resigned <- r.engine.Resign(r.t.Context()) }()
	for synctest.Wait(); len(resigned) == 0; {
		if !r.steps.step(false) {
			r.t.Fatal("Resign waits for nothing")
		}
	}
	must(r.t, <-resigned)
	if r.engine.Presettling() {
		r.t.Fatal("messages are presettled after Resign")
	}
}

// left returns what a new consumer gets.
func (r *steppedRig) left() []string {
	_, o := r.connect("last", subscription(1, consumer(-1)))
	r.commitAll()
	return o.take()[1:] // without Subscribed
}

func noAck(messages int) leader.Consumer {
	c := consumer(messages)
	c.NoAck = true
	return c
}

// waitingNoAck returns a rig with a no-ack consumer that waits.
func waitingNoAck(t *testing.T, at uint64, s queue.Settings) (*steppedRig, *leader.Attachment, *recorder) {
	r := newSteppedRig(t, at, s)
	edge, o := r.connect("a", subscription(1, noAck(-1)))
	r.commitAll()
	o.take()
	return r, edge, o
}

func TestWaitingNoAckConsumerGetsAMessageAfterOneCommit(t *testing.T) {
	for name, s := range map[string]queue.Settings{
		"plain": {}, "TTL of 0": {MessageTTL: limit(0)}, "priorities": {MaxPriority: 5}, "length limit": {MaxLength: limit(1)},
		"single active": {SingleActive: true},
	} {
		subtest(t, name, func(t *testing.T) {
			r, _, o := waitingNoAck(t, presettleLevel, s)
			for i := range 5 {
				r.publish("a", "b")
				want(t, "before the commit", o.take())
				r.steps.step(false)
				want(t, "after the commit", o.take(), "1:a", "1:b")
				if i == 0 {
					r.steps.step(false) // the mark
				}
			}
			r.commitAll()
			r.wantMessages(0)
		})
	}
}

func TestNoAckDeliveryWaitsForItsRemovalInOtherCases(t *testing.T) {
	check := func(name string, at uint64, s queue.Settings, rs ...leader.Request) {
		subtest(t, name, func(t *testing.T) {
			r, edge, o := waitingNoAck(t, at, s)
			request(t, edge, rs...)
			o.take()
			r.publish("a")
			r.steps.step(false)
			want(t, "after one commit", o.take())
			r.failOver(0)
			want(t, "left", r.left(), "1:a")
		})
	}
	check("level 4", presettleLevel-1, queue.Settings{})
	check("reject-publish", presettleLevel, queue.Settings{MaxLength: limit(5), Overflow: queue.RejectPublish})
	check("acknowledging consumer", presettleLevel, queue.Settings{}, subscription(2, consumer(1)))
	check("no credit", presettleLevel, queue.Settings{}, leader.Credit{Sub: 1, Bytes: -1 << 20})
	check("closed", presettleLevel, queue.Settings{}, leader.Release{Sub: 1})
}

func TestPresettledMessageSurvivesItsConsumer(t *testing.T) {
	for name, leave := range map[string]func(*steppedRig, *leader.Attachment){
		"cancel":   func(r *steppedRig, at *leader.Attachment) { request(r.t, at, leader.Cancel{Sub: 1}) },
		"close":    func(r *steppedRig, at *leader.Attachment) { request(r.t, at, leader.Release{Sub: 1}) },
		"detach":   func(_ *steppedRig, at *leader.Attachment) { at.Detach() },
		"transfer": func(r *steppedRig, _ *leader.Attachment) { go r.engine.Resign(r.t.Context()) },
	} {
		subtest(t, name, func(t *testing.T) {
			r, edge, _ := waitingNoAck(t, presettleLevel, queue.Settings{})
			r.publish("a")
			leave(r, edge)
			r.steps.step(false)
			r.steps.step(false) // the release was proposed without waiting for the publish
			r.failOver(0)
			r.commitAll()
			r.wantMessages(1)
		})
	}
}

func TestPresettledDeliveryBehindADeferredOneNeedsNoCommitOfItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _, o := waitingNoAck(t, presettleLevel, queue.Settings{})
		r.publish("raises the mark")
		r.commitAll()
		o.take()

		// A batch that is too large to be presettled, and a small one that is applied before the removal of the large one.
		large := strings.Repeat("x", 129<<10)
		r.publish(large)
		r.publish("small")
		r.steps.step(false)
		r.steps.step(false)
		want(t, "before the removal", o.take())
		r.steps.step(false)
		if got := o.take(); !slices.Equal(got, []string{"1:" + large, "1:small"}) {
			t.Errorf("got %.10q after the removal of the large message", got)
		}
		r.commitAll()
		r.wantMessages(0)
	})
}

func TestSlowReleaseIsReportedAndTheEngineServesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _, o := waitingNoAck(t, presettleLevel, queue.Settings{})
		r.publish("a")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := r.engine.Resign(ctx); err == nil || !r.engine.Presettling() {
			t.Fatalf("Resign returned %v, and Presettling %v", err, r.engine.Presettling())
		}
		r.engine.CancelResign()
		r.commitAll()
		want(t, "delivered", o.take(), "1:a")
		if r.engine.Presettling() {
			t.Error("the next transfer would have to wait for a release again")
		}
	})
}

// Raft can refuse one proposal and accept the next.
func TestReleaseDoesNotOvertakeTheRemovalOfADeliveredMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, edge, o := waitingNoAck(t, presettleLevel, queue.Settings{})
		r.publish("a")
		r.steps.step(false)
		want(t, "delivered", o.take(), "1:a")
		request(t, edge, leader.Release{Sub: 1})
		r.steps.step(true)
		r.failOver(2)
		want(t, "left", r.left())
	})
}

// noAckHistory runs random steps. Odd subscriptions are no-ack, and even ones never acknowledge.
type noAckHistory struct {
	*steppedRig
	rng     *rand.Rand
	crashes bool
	edge    *leader.Attachment
	events  *recorder
	subs    [2]uint64 // the newest subscription of each kind
	active  [2]bool
	count   int

	stored    map[string]bool
	delivered map[string]bool // to a no-ack consumer
	held      map[uint64]bool // by another consumer of the current leader
	early     int             // no-ack deliveries that preceded the commit of their removal
}

func (h *noAckHistory) step() {
	switch n := h.rng.IntN(40); {
	case n < 8:
		h.publishOnceOrTwice()
	case n < 30:
		h.steps.step(false)
	case n < 32:
		time.Sleep(leader.GatherInterval / 2)
	case n < 35 && h.active[1]:
		request(h.t, h.edge, leader.Credit{Sub: h.subs[1], Messages: 4})
	case n < 38:
		h.toggle(min(h.rng.IntN(3), 1))
	case n == 39:
		h.replaceLeader()
	}
	h.check()
}

func (h *noAckHistory) publishOnceOrTwice() {
	h.count, h.seq = h.count+1, h.seq+1
	body := fmt.Sprint("m", h.count)
	var b queue.Builder
	b.Add([]queue.ID{q1}, new(withPriority(body, uint8(h.rng.IntN(3)))))
	batch := b.Seal(h.session, h.seq)
	for range 1 + h.rng.IntN(2) {
		h.engine.Publish(batch, func(_ queue.Result, err error) {
			must(h.t, err)
			h.stored[body] = true
		})
	}
}

func (h *noAckHistory) toggle(kind int) {
	if h.active[kind] = !h.active[kind]; !h.active[kind] {
		request(h.t, h.edge, leader.Cancel{Sub: h.subs[kind]})
		return
	}
	h.subs[kind] += 2
	request(h.t, h.edge, subscription(h.subs[kind], []leader.Consumer{consumer(2), noAck(10)}[kind]))
}

// replaceLeader ends all subscriptions. A message that a consumer held unacknowledged must survive that.
func (h *noAckHistory) replaceLeader() {
	if !h.crashes {
		h.resign()
		h.commitAll()
	}
	h.check()
	h.failOver(h.rng.IntN(3))
	h.edge, h.events = h.connect("a")
	h.active = [2]bool{}
	if len(h.held) == 0 {
		return
	}
	h.commitAll()
	h.state(func(q *queue.Queue) {
		for it, ok := q.After(0); ok; it, ok = q.After(it.Seq) {
			delete(h.held, it.Seq)
		}
	})
	if len(h.held) > 0 {
		h.t.Fatalf("unacknowledged messages were lost: %v", h.held)
	}
}

func (h *noAckHistory) check() {
	synctest.Wait()
	for _, event := range h.events.events {
		d, _ := event.(leader.Deliveries)
		for _, m := range d.List {
			body := string(m.Message.Body)
			if h.delivered[body] || !h.stored[body] {
				h.t.Fatalf("%s was delivered again, or before its commit", body)
			}
			if d.Sub%2 == 0 {
				h.held[m.Seq] = true
				continue
			}
			h.delivered[body] = true
			h.state(func(q *queue.Queue) {
				if _, stored := q.Lookup(m.Seq); stored {
					h.early++
				}
			})
		}
	}
	h.events.take()
}

func TestNoAckDeliveryIsAtMostOnceInRandomHistories(t *testing.T) {
	early := 0
	for seed := range uint64(100) {
		subtest(t, fmt.Sprint(seed), func(t *testing.T) {
			h := &noAckHistory{
				steppedRig: newSteppedRig(t, presettleLevel, queue.Settings{MaxPriority: uint8(seed % 3)}),
				rng:        rand.New(rand.NewPCG(seed, 0)), crashes: seed%2 == 0, subs: [2]uint64{0, 1},
				stored: map[string]bool{}, delivered: map[string]bool{}, held: map[uint64]bool{},
			}
			h.edge, h.events = h.connect("a")
			for range 300 {
				h.step()
			}
			h.replaceLeader()
			left := h.left()
			for _, d := range left {
				if h.delivered[strings.Trim(d[len("1:"):], "*")] {
					t.Fatalf("%s was delivered again", d)
				}
			}
			if lost := len(h.stored) - len(h.delivered) - len(left); lost != 0 && !h.crashes {
				t.Fatalf("%d messages were lost without a failure", lost)
			}
			early += h.early
		})
	}
	if early < 100 {
		t.Errorf("only %d deliveries took one commit", early)
	}
}
