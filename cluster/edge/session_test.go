package edge

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
)

var seed = flag.Int64("seed", 1, "of the faults")

// flakyLog simulates leader changes. It may lose a batch before the append, or lose the response after the append.
type flakyLog struct {
	*transient.Log
	mu  sync.Mutex
	rng *rand.Rand
}

var errShaken = errors.New("leadership lost")

func (l *flakyLog) Propose(batch []byte, done func([]queue.Result, error)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch n := l.rng.Intn(10); {
	case n > 2:
		l.Log.Propose(batch, done)
	case n == 0:
		done(nil, leader.ErrNotLeading)
	case n == 1:
		done(nil, errShaken)
	default:
		l.Log.Propose(batch, func([]queue.Result, error) {})
		done(nil, errShaken)
	}
}

// local is a fake Local. The test controls whether it leads group 1.
type local struct {
	mu     sync.Mutex
	engine *leader.Engine
	term   uint64
}

func (l *local) Engine(uint64) (*leader.Engine, uint64, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.engine, l.term, l.engine != nil
}

func (l *local) Leader(uint64) (string, bool) { return "self", true }

func (l *local) set(e *leader.Engine) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.engine = e; e != nil {
		l.term++
	}
}

// lead runs an engine over log until the returned function is called.
func (l *local) lead(log leader.Log, cfg leader.Config) (stop func()) {
	cfg.Log = log
	e := leader.New(cfg)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = e.Run(ctx) // a simulated leader change stops this engine with an error, and a new engine takes over
	}()
	l.set(e)
	return func() { l.set(nil); cancel(); <-done }
}

func newEdge(t testing.TB, l *local) *Edge {
	e := New(Config{
		Self:    leader.EdgeID{Node: "self", Epoch: 1},
		Session: queue.Session{Incarnation: 7, Epoch: 1},
		Local:   l,
		Locate:  func(queue.ID) (Target, bool) { return Target{Group: 1}, true },
		Caller:  func(context.Context) (leader.EdgeID, bool) { return leader.EdgeID{Node: "other", Epoch: 1}, true },
	})
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := e.Run(ctx); err != nil {
			t.Errorf("Run: %v", err)
		}
	}()
	t.Cleanup(func() { stop(); <-done })
	return e
}

// tally counts confirms.
type tally struct {
	mu   sync.Mutex
	seen map[uint64]int
	err  error
}

func (c *tally) Confirmed(tags []uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, tag := range tags {
		c.seen[tag]++
	}
	c.err = errors.Join(c.err, err)
}

func (c *tally) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.seen)
}

// Each message is appended exactly once and in order, despite lost batches and responses. It is then confirmed exactly once.
func TestRetriedPublishesAreAppendedOnceAndInOrder(t *testing.T) {
	for s := *seed; s < *seed+20; s++ {
		t.Run(fmt.Sprint("seed ", s), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { retry(t, s) }) })
	}
}

func retry(t *testing.T, seed int64) {
	const messages = 3_000
	const q queue.ID = 5
	l := &local{}
	log := &flakyLog{rng: rand.New(rand.NewSource(seed)), Log: transient.NewLog(1<<30, func([]queue.ID) {})}
	defer l.lead(log, leader.Config{})()
	e := newEdge(t, l)
	confirms := &tally{seen: make(map[uint64]int)}
	pauses := rand.New(rand.NewSource(seed))
	for i := range messages {
		m := queue.Message{Body: fmt.Appendf(nil, "%d", i), TTL: queue.NoTTL}
		must(t, e.Publish(t.Context(), []queue.ID{q}, &m, confirm.Receipt{Confirms: confirms, Tag: uint64(i)}))
		if pauses.Intn(20) == 0 {
			time.Sleep(time.Millisecond)
		}
	}
	for confirms.count() < messages {
		time.Sleep(10 * time.Millisecond)
	}
	if confirms.err != nil {
		t.Fatal(confirms.err)
	}
	for tag, n := range confirms.seen {
		if n != 1 {
			t.Fatalf("message %d was confirmed %d times", tag, n)
		}
	}
	next := uint64(0)
	for i := range messages {
		var it queue.Item
		var ok bool
		log.Locked(func(s *queue.State) { it, ok = s.Queue(q).After(next) })
		if !ok {
			t.Fatalf("the queue ends after %d of %d messages", i, messages)
		}
		next = it.Seq
		if m, _, err := log.Message(it.Ref); err != nil || string(m.Body) != fmt.Sprint(i) {
			t.Fatalf("message %d in the queue is %q, %v", i, m.Body, err)
		}
	}
	log.Locked(func(s *queue.State) {
		if n := s.Queue(q).Messages(); n != messages {
			t.Errorf("%d messages in the queue, want %d", n, messages)
		}
	})
}

// stoppableLog is a log that rejects all proposals once it is stopped.
type stoppableLog struct {
	*transient.Log
	over atomic.Bool
}

func (l *stoppableLog) Propose(batch []byte, done func([]queue.Result, error)) {
	if l.over.Load() {
		done(nil, leader.ErrNotLeading)
		return
	}
	l.Log.Propose(batch, done)
}

// After a forced recovery has lost confirmed messages, the group stores each new message exactly once.
func TestPublishingContinuesAfterForcedRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &local{}
		e := newEdge(t, l)
		var losses atomic.Int64
		e.cfg.OnLoss = func(uint64, time.Time) { losses.Add(1) }
		confirms := &tally{seen: make(map[uint64]int)}
		tag := uint64(0)
		for epoch := range 3 {
			log := &stoppableLog{Log: transient.NewLog(1<<30, func([]queue.ID) {})}
			publish := func() {
				tag++
				m := queue.Message{Body: fmt.Appendf(nil, "%d", tag), TTL: queue.NoTTL}
				must(t, e.Publish(t.Context(), []queue.ID{5}, &m, confirm.Receipt{Confirms: confirms, Tag: tag}))
				time.Sleep(time.Millisecond)
			}
			for range 5 {
				publish() // the group has no leader at this point
			}
			stop := l.lead(log, leader.Config{})
			for range 5 {
				publish()
			}
			time.Sleep(10 * time.Second)
			log.over.Store(true)
			stop()
			log.Locked(func(s *queue.State) {
				if q := s.Queue(5); confirms.count() != int(tag) || q == nil || q.Messages() != 10 {
					t.Fatalf("epoch %d: %d of %d messages are confirmed, the queue has %+v", epoch, confirms.count(), tag, q)
				}
			})
			if losses.Load() != int64(epoch) {
				t.Errorf("epoch %d: %d losses were reported", epoch, losses.Load())
			}
		}
	})
}

// Publish blocks at the limit and reports the wait to its caller. A response from the leader unblocks Publish.
func TestPublishBlocksAtTheUnconfirmedLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &local{}
		e := newEdge(t, l)
		e.cfg.UnconfirmedBytes = 10_000
		m := queue.Message{Body: make([]byte, 1_000), TTL: queue.NoTTL}
		var wait confirm.Wait
		ctx, cancel := context.WithTimeout(wait.Context(t.Context()), time.Second)
		defer cancel()
		shown := make(chan bool, 1)
		time.AfterFunc(900*time.Millisecond, func() { shown <- wait.Long(800 * time.Millisecond) })
		n := 0
		for ; e.Publish(ctx, []queue.ID{1}, &m, confirm.Receipt{}) == nil; n++ {
			if n > 100 {
				t.Fatal("no bound")
			}
		}
		if n < 5 || n > 10 {
			t.Fatalf("%d messages of 1,064 bytes within 10,000", n)
		}
		if !<-shown || wait.Long(0) {
			t.Error("the publisher is not seen to wait, or still is when it has given up")
		}
		defer l.lead(transient.NewLog(1<<30, func([]queue.ID) {}), leader.Config{})()
		must(t, e.Publish(t.Context(), []queue.ID{1}, &m, confirm.Receipt{}))
	})
}

// A message as large as the limit is not starved by a steady flow of smaller ones.
func TestLargeMessageIsNotStarved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &unconfirmedLimit{limit: 1_000}
		ctx, cancel := context.WithCancel(t.Context())
		var streams sync.WaitGroup
		defer streams.Wait()
		defer cancel()
		for range 4 { // four publishers each keep a small message in flight
			streams.Go(func() {
				for ctx.Err() == nil && b.acquire(ctx, 1, 100, false) == nil {
					streams.Go(func() { time.Sleep(10 * time.Millisecond); b.release(100) })
					time.Sleep(7 * time.Millisecond)
				}
			})
		}
		time.Sleep(time.Second)
		bounded, stop := context.WithTimeout(ctx, time.Second)
		defer stop()
		if err := b.acquire(bounded, 1, 1_000, false); err != nil {
			t.Fatalf("acquire: %v", err)
		}
		b.release(1_000)
		// When a waiter gives up, the next waiter gets its turn.
		must(t, b.acquire(ctx, 1, 900, false))
		gone, leave := context.WithTimeout(ctx, 50*time.Millisecond)
		defer leave()
		if err := b.acquire(gone, 1, 1_000, false); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("acquire: %v", err)
		}
		b.release(900)
		if err := b.acquire(bounded, 1, 1_000, false); err != nil {
			t.Fatalf("acquire: %v", err)
		}
		b.release(1_000)
	})
}

// A restarted host of transient queues may receive batches meant for its previous process. If those used up the new session's sequence
// numbers, batches for the host's new queues would be dropped as duplicates.
func TestEdgeUsesANewSessionForTransientQueuesAfterTheirNodeRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &local{}
		log := transient.NewLog(1<<30, func([]queue.ID) {})
		t.Cleanup(l.lead(log, leader.Config{}))
		e := newEdge(t, l)
		e.cfg.HomeAlive = func(leader.EdgeID) bool { return true }
		e.cfg.Locate = func(id queue.ID) (Target, bool) { return Target{Home: "self", Epoch: uint64(id)}, true }
		confirms := &tally{seen: make(map[uint64]int)}
		for _, q := range []queue.ID{1, 2} {
			m := queue.Message{Body: []byte("x"), TTL: queue.NoTTL}
			must(t, e.Publish(t.Context(), []queue.ID{q}, &m, confirm.Receipt{Confirms: confirms, Tag: uint64(q)}))
			time.Sleep(time.Second)
		}
		log.Locked(func(s *queue.State) {
			if confirms.count() != 2 || s.Queue(1) == nil || s.Queue(2) == nil {
				t.Fatalf("%d messages confirmed; queues %v and %v", confirms.count(), s.Queue(1), s.Queue(2))
			}
		})
	})
}

// A node loses its transient queues when it is presumed dead. Unsent messages for those queues are confirmed, as if the queues had been
// deleted. If the node returns, publishing to a new queue on it must work.
func TestPublishingResumesWhenANodePresumedDeadReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &local{}
		t.Cleanup(l.lead(transient.NewLog(1<<30, func([]queue.ID) {}), leader.Config{}))
		e := newEdge(t, l)
		var gone atomic.Bool
		e.cfg.HomeAlive = func(leader.EdgeID) bool { return !gone.Load() }
		e.cfg.Locate = func(queue.ID) (Target, bool) { return Target{Home: "self", Epoch: 2}, true }
		confirms := &tally{seen: make(map[uint64]int)}
		for tag, dead := range []bool{true, false, false, true, false} {
			gone.Store(dead)
			m := queue.Message{Body: []byte("x"), TTL: queue.NoTTL}
			e.mu.RLock()
			s := e.sessions[Target{Home: "self", Epoch: 2}]
			e.mu.RUnlock()
			if s != nil && dead {
				s.mu.Lock()
				s.link.fail()
				s.mu.Unlock()
				synctest.Wait()
			}
			must(t, e.Publish(t.Context(), []queue.ID{1}, &m, confirm.Receipt{Confirms: confirms, Tag: uint64(tag)}))
			time.Sleep(10 * time.Second)
			if confirms.count() != tag+1 || confirms.err != nil {
				t.Fatalf("message %d: %d messages are confirmed, error %v", tag, confirms.count(), confirms.err)
			}
		}
	})
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
