package edge

import (
	"fmt"
	"math/rand"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/internal/testtier"
)

// Links break and leaders change at random. Some proposals are lost, and others commit without a response. Each requeue must count exactly
// once, and no message may be lost or held by two consumers.
func TestEachRequeueIsCountedOnceUnderRandomFaults(t *testing.T) {
	for s := *seed; s < *seed+testtier.Size[int64](30, 100); s++ {
		synctest.Test(t, func(t *testing.T) { returnAtRandom(t, s) })
	}
}

func returnAtRandom(t *testing.T, seed int64) {
	const messages, consumers = 8, 3
	rng := rand.New(rand.NewSource(seed))
	r := newConsumerRig(t)
	must(t, r.edge.Configure(t.Context(), rigQueue, queue.Settings{Name: "q", Quorum: true}))
	var log *stepLog
	change := func() {
		r.stop()
		log = &stepLog{Log: r.log}
		r.leadOver(log)
	}
	c := &returners{t: t, seed: seed, answered: make(map[uint64]returnCounts)}
	for range consumers {
		s, h := r.subscribe(messages / 2)
		c.subs, c.holds = append(c.subs, s), append(c.holds, h)
	}
	for i := range messages {
		r.publish(fmt.Sprint(i))
	}
	c.take()
	change()
	for range 400 {
		switch n := rng.Intn(20); {
		case n < 6:
			c.giveBack(rng)
		case n < 10:
			log.apply()
		case n < 14:
			log.answer()
		case n < 17:
			time.Sleep(time.Duration(rng.Intn(100)) * time.Millisecond)
		case n < 19:
			r.breakLink()
		default:
			change()
		}
		if rng.Intn(3) > 0 { // sometimes skip the check, so that the next step races with this one
			c.take()
		}
	}
	for time.Sleep(time.Second); log.apply() || log.answer(); {
		time.Sleep(time.Second)
	}
	c.take()
	if len(c.held) != messages {
		t.Fatalf("seed %d: consumers hold %d of %d messages in the end", seed, len(c.held), messages)
	}
}

// returners are consumers that requeue every delivery and count the requeues.
type returners struct {
	t        *testing.T
	seed     int64
	subs     []*Subscription
	holds    []*hold
	held     []heldMessage
	answered map[uint64]returnCounts
}

type heldMessage struct {
	by  *Subscription
	seq uint64
}

type returnCounts struct{ returned, failed uint32 }

// take checks the new deliveries.
func (c *returners) take() {
	for i, h := range c.holds {
		for _, d := range h.take() {
			if slices.ContainsFunc(c.held, func(m heldMessage) bool { return m.seq == d.Seq }) {
				c.t.Fatalf("seed %d: message %d comes while a consumer holds it", c.seed, d.Seq)
			}
			if got, want := (returnCounts{d.Returned, d.Failed}), c.answered[d.Seq]; got != want {
				c.t.Fatalf("seed %d: message %d comes with %+v, want %+v", c.seed, d.Seq, got, want)
			}
			c.held = append(c.held, heldMessage{c.subs[i], d.Seq})
		}
	}
}

func (c *returners) giveBack(rng *rand.Rand) {
	if len(c.held) == 0 {
		return
	}
	i := rng.Intn(len(c.held))
	m := c.held[i]
	c.held = slices.Delete(c.held, i, i+1)
	answer := []leader.Outcome{leader.Requeue, leader.Fail, leader.Unseen}[rng.Intn(3)]
	counts := c.answered[m.seq]
	if answer != leader.Unseen {
		counts.returned++
	}
	if answer == leader.Fail {
		counts.failed++
	}
	c.answered[m.seq] = counts
	m.by.Settle(answer, one(m.seq))
	m.by.Credit(1, 0)
}

// stepLog applies proposals and reports their results one batch at a time, under the test's control.
type stepLog struct {
	*transient.Log
	mu                sync.Mutex
	proposed, applied []func()
}

func (l *stepLog) Propose(batch []byte, done func([]queue.Result, error)) {
	l.add(&l.proposed, func() {
		l.Log.Propose(batch, func(answers []queue.Result, err error) {
			l.add(&l.applied, func() { done(answers, err) })
		})
	})
}

func (l *stepLog) apply() bool  { return l.step(&l.proposed) }
func (l *stepLog) answer() bool { return l.step(&l.applied) }

func (l *stepLog) add(steps *[]func(), f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	*steps = append(*steps, f)
}

// step runs the first pending function in the list. It returns false if the list is empty.
func (l *stepLog) step(steps *[]func()) bool {
	l.mu.Lock()
	if len(*steps) == 0 {
		l.mu.Unlock()
		return false
	}
	f := (*steps)[0]
	*steps = (*steps)[1:]
	l.mu.Unlock()
	f()
	return true
}
