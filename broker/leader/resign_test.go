package leader_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// marks records the proposed Mark commands.
type marks struct {
	leader.Log
	mu   sync.Mutex
	list []queue.Mark
}

func (l *marks) Propose(batch []byte, done func([]queue.Result, error)) {
	commands, err := queue.Decode(batch)
	l.mu.Lock()
	for _, c := range commands {
		if m, ok := c.(queue.Mark); ok && err == nil {
			l.list = append(l.list, m)
		}
	}
	l.mu.Unlock()
	l.Log.Propose(batch, done)
}

func (l *marks) take() (list []queue.Mark) {
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	list, l.list = l.list, nil
	return list
}

// A resigning leader lowers the delivery mark and stops delivering. If it stays leader after all, it must raise the mark again before
// delivering.
func TestResigningLeaderLowersTheDeliveryHighWaterMark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &marks{}
		r := newRig(t, leader.Config{Log: log, Term: 7})
		at, o := r.connect("a", subscription(1, consumer(3)))
		r.publish("1", "2", "3", "4", "5")
		o.take()
		if got := log.take(); len(got) != 1 || got[0].Seq < 4096 || got[0].Term != 0 {
			t.Fatalf("reserved %+v", got)
		}
		must(t, r.engine.Resign(t.Context()))
		if got := log.take(); !slices.Equal(got, []queue.Mark{{Queue: q1, Seq: 3, Term: 7}}) {
			t.Errorf("the final mark is %+v", got)
		}
		request(t, at, leader.Credit{Sub: 1, Messages: 1})
		if got := o.take(); len(got) != 0 {
			t.Errorf("a leader that has resigned delivers %q", got)
		}
		if err := r.engine.Resign(t.Context()); err != nil || len(log.take()) != 0 {
			t.Errorf("resigning twice: %v", err)
		}
		r.engine.CancelResign()
		if got := fmt.Sprint(o.take()); got != "[1:4]" {
			t.Errorf("a leader that stays delivers %s", got)
		}
		if got := log.take(); len(got) != 1 || got[0].Seq < 4096 || got[0].Term != 0 {
			t.Errorf("and reserves %+v", got)
		}
	})
}

// A resigning leader also lowers a mark left by a crashed leader, even if the queue has been idle since the crash.
func TestResigningLeaderLowersTheHighWaterMarkOfItsPredecessor(t *testing.T) {
	for _, served := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, leader.Config{})
			_, o := r.connect("a", subscription(1, consumer(1)))
			r.publish("1", "2")
			want(t, "the first leader delivers", o.take(), "1:subscribed <nil>", "1:1")
			r.end()

			log := &marks{}
			r.start(leader.Config{Log: log, Term: 8})
			synctest.Wait()
			if served {
				r.counts()
			}
			r.publish("3", "4")
			synctest.Wait()
			must(t, r.engine.Resign(t.Context()))
			if got := log.take(); !slices.Equal(got, []queue.Mark{{Queue: q1, Seq: 2, Term: 8}}) {
				t.Errorf("served %v: the second says %+v, want that nothing beyond 2 was delivered", served, got)
			}
		})
	}
}

// A leadership transfer does not wait forever for a commit.
func TestResignReturnsWhenContextIsCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{}
		r := newRig(t, leader.Config{Log: log, Term: 7})
		_, o := r.connect("a", subscription(1, consumer(3)))
		r.publish("1")
		o.take()
		log.hold(true)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- r.engine.Resign(ctx) }()
		synctest.Wait()
		cancel()
		if err := <-ended; err == nil {
			t.Error("resigned without a commit")
		}
		log.hold(false)
	})
}

// Resign can time out while its command to lower the delivery mark is in flight. Nothing may be delivered until that command commits.
// Otherwise a delivered message could end up above the lowered mark, and the next leader would not flag it as redelivered.
func TestLeaderDeliversNothingWhileALoweredHighWaterMarkIsUncommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{}
		r := newRig(t, leader.Config{Log: log, Term: 7})
		at, o := r.connect("a", subscription(1, consumer(1)))
		r.publish("1", "2", "3")
		want(t, "at first", o.take(), "1:subscribed <nil>", "1:1")
		log.hold(true)
		for range 2 {
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() { ended <- r.engine.Resign(ctx) }()
			synctest.Wait()
			cancel()
			if err := <-ended; err == nil {
				t.Fatal("resigned without a commit")
			}
			r.engine.CancelResign()
		}
		request(t, at, leader.Credit{Sub: 1, Messages: 2})
		want(t, "while the lower mark is in flight", o.take())
		log.hold(false)
		want(t, "after it", o.take(), "1:2", "1:3")
		r.state(func(q *queue.Queue) {
			if q.Mark() < 3 {
				t.Errorf("message 3 is out, and the log's mark is %d", q.Mark())
			}
		})
	})
}

func TestResigningLeaderSetsHighWaterMarkToTheLastUnackedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, log := newEdgeRig(t, nil, queue.Settings{}), new(marks)
		resign := func(what string, want uint64) {
			t.Helper()
			log.take()
			must(t, g.engine.Resign(t.Context()))
			if got := log.take(); len(got) != 1 || got[0].Seq != want {
				t.Errorf("%s: the marks are %+v, want %d", what, got, want)
			}
			g.engine.CancelResign()
		}
		g.end()
		g.start(leader.Config{Log: log, Term: 7})
		g.at, g.out = g.attach("a")
		g.do(leader.Resumed{})
		g.publishColored("b1 r1 b2 r2 b3 r3")
		g.consumeFiltered(1, 3, "color = 'r'")
		g.expect("selected", "1:r1 1:r2 1:r3")
		resign("all are unacknowledged", 6)
		g.answer(1, leader.Requeue, 6)
		g.answer(1, leader.Ack, 4)
		resign("r1 is unacknowledged", 2)
		g.answer(1, leader.Ack, 2)
		resign("none is unacknowledged", 0)
	})
}
