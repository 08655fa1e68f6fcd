package leader_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// browsePage formats each message as number:body(consumer), with * if it is redelivered.
func browsePage(t *testing.T, r *rig, b leader.Browse) (string, uint64) {
	t.Helper()
	s, err := r.engine.Browse(t.Context(), q1, b)
	if err != nil {
		t.Fatalf("Browse: %v", err)
	}
	var list []string
	for _, m := range s.Messages {
		holder := ""
		if m.Held {
			holder = "(" + m.Consumer + ")"
		}
		list = append(list, fmt.Sprintf("%d:%s%s%s", m.Number, m.Message.Body, holder, mark(m.Redelivered)))
	}
	return strings.Join(list, " "), s.Next
}

func TestBrowsingChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		at, o := r.attach("a")
		c := consumer(2)
		c.Tag = "c"
		request(t, at, leader.Resumed{}, subscription(1, c))
		r.publish("one", "two", "three", "four", "five")
		want(t, "two", o.take(), "1:subscribed <nil>", "1:one", "1:two")
		request(t, at, settle(1, 1, leader.Requeue, 1, 1), leader.Credit{Sub: 1, Messages: 1}) // causes a redelivery
		want(t, "again", o.take(), "settled 1", "1:one*")
		all := leader.Browse{Limit: 10, Bytes: 3}
		for range 2 {
			if got, next := browsePage(t, r, all); got != "1:one(c)* 2:two(c) 3:thr 4:fou 5:fiv" || next != 0 {
				t.Fatalf("%s, next %d", got, next)
			}
		}
		if got, next := browsePage(t, r, leader.Browse{After: 1, Limit: 2, Bytes: 9}); got != "2:two(c) 3:three" || next != 3 {
			t.Errorf("a page: %s, next %d", got, next)
		}
		if got, next := browsePage(t, r, leader.Browse{Held: true, Limit: 10, Bytes: 9}); got != "1:one(c)* 2:two(c)" || next != 0 {
			t.Errorf("held: %s, next %d", got, next)
		}
		if got, next := browsePage(t, r, leader.Browse{Held: true, Limit: 1, Bytes: 9}); got != "1:one(c)*" || next != 1 {
			t.Errorf("a page of those held: %s, next %d", got, next)
		}
		f := leader.Browse{Limit: 1, Bytes: 9, Match: func(m *queue.Message) bool { return m.Body[0] == 'f' }}
		if got, next := browsePage(t, r, f); got != "4:four" || next != 4 {
			t.Errorf("filtered: %s, next %d", got, next)
		}
		request(t, at, leader.Credit{Sub: 1, Messages: 3})
		want(t, "the others, unseen", o.take(), "1:three", "1:four", "1:five")
	})
}

// An empty first page with the cursor 0 would say that the queue is empty.
func TestBrowsingListsMessagesAfterItHasWaitedForATakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		r.publish("one", "two")
		r.end()
		r.start(leader.Config{
			Grace:    5 * time.Second,
			Edges:    func() []leader.EdgeID { return []leader.EdgeID{{Node: "silent", Epoch: 1}} },
			Announce: func(context.Context, leader.EdgeID) (bool, error) { return true, nil },
		})
		if got, next := browsePage(t, r, leader.Browse{Limit: 10, Bytes: 3}); got != "1:one 2:two" || next != 0 {
			t.Errorf("got %q and the cursor %d, want both messages", got, next)
		}
	})
}

func TestStatisticsReportTheOldestMessages(t *testing.T) {
	for name, s := range map[string]queue.Settings{"plain": {}, "with priorities": {MaxPriority: 5}} {
		subtest(t, name, func(t *testing.T) {
			r := newQueue(t, s)
			began := time.Now()
			for i := range 4 {
				r.send(withPriority(fmt.Sprint(i+1), uint8(i)))
				time.Sleep(time.Second)
			}
			ages := func(what string, ready, unacked time.Duration) {
				t.Helper()
				these, err := r.engine.StatsOf(t.Context(), []queue.ID{q1})
				must(t, err)
				c := these[0]
				if r := c.OldestReady.Sub(began); (r != ready && !c.OldestReady.IsZero()) || c.OldestReady.IsZero() != (ready < 0) {
					t.Errorf("%s: the oldest ready message came after %v, want %v", what, r, ready)
				}
				if u := c.OldestUnacked.Sub(began); (u != unacked && !c.OldestUnacked.IsZero()) || c.OldestUnacked.IsZero() != (unacked < 0) {
					t.Errorf("%s: the oldest unacknowledged message came after %v, want %v", what, u, unacked)
				}
			}
			ages("no consumer", 0, -1)
			at, o := r.connect("a", subscription(1, consumer(1)))
			o.take()
			if s.MaxPriority > 0 {
				ages("the youngest is delivered", 0, 3*time.Second)
			} else {
				ages("the oldest is delivered", time.Second, 0)
			}
			request(t, at, leader.Credit{Sub: 1, Messages: 9})
			o.take()
			ages("all are delivered", -1, 0)
		})
	}
}

func TestOldestOfManyUnackedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		at, o := r.connect("a", subscription(1, consumer(1<<20)))
		r.publish("1")
		time.Sleep(time.Second)
		second := time.Now()
		r.publish("2")
		time.Sleep(time.Second)
		r.publish(make([]string, 5000)...)
		o.take()
		request(t, at, settle(1, 1, leader.Ack, 1, 1))
		o.take()
		if f, err := r.engine.StatsOf(t.Context(), []queue.ID{q1}); err != nil || f[0].Unacked != 5001 || !f[0].OldestUnacked.Equal(second) {
			t.Errorf("%+v, %v; want %v", f, err, second)
		}
	})
}

func TestBrowseScanIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		for range 25 {
			list := make([]string, 1000)
			for i := range list {
				list[i] = "x"
			}
			r.publish(list...)
		}
		examined, calls, next := 0, 0, uint64(0)
		for calls == 0 || next > 0 {
			_, next = browsePage(t, r, leader.Browse{After: next, Limit: 1, Match: func(*queue.Message) bool { examined++; return false }})
			calls++
		}
		if examined != 25_000 || calls != 3 {
			t.Errorf("%d messages examined in %d calls", examined, calls)
		}
	})
}

func TestPendingDeadLettersCanBeSeenAndDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, overflowingAt(1))
		r.router.answer(errors.New("no room"))
		r.publish("1", "2", "3")
		r.router.take()
		if got, _ := browsePage(t, r, leader.Browse{Letters: true, Limit: 9, Bytes: 9}); got != "1:1 2:2" {
			t.Fatalf("letters: %s", got)
		}
		done, err := r.engine.Operate(t.Context(), q1, leader.Operation{Letters: true, Numbers: []uint64{1, 7}})
		if err != nil || done != (leader.Operated{Done: 1}) {
			t.Fatalf("%+v, %v", done, err)
		}
		if got, _ := browsePage(t, r, leader.Browse{Letters: true, Limit: 9, Bytes: 9}); got != "2:2" {
			t.Errorf("letters: %s", got)
		}
	})
}

// A client repeats a move after a timeout. The message is neither moved twice nor also sent to its normal target.
func TestPendingDeadLettersAreMovedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, overflowingAt(1))
		r.router.answer(errors.New("no room"))
		r.publish("1", "2")
		r.router.take()
		r.router.hold()
		move := leader.Operation{Letters: true, Numbers: []uint64{1}, To: &leader.Destination{Queue: "q2"}}
		first := make(chan leader.Operated, 1)
		go func() {
			done, err := r.engine.Operate(t.Context(), q1, move)
			if err != nil {
				t.Error(err)
			}
			first <- done
		}()
		want(t, "in flight", r.router.take(), "q1:1 maxlen")
		if done, err := r.engine.Operate(t.Context(), q1, move); err != nil || done != (leader.Operated{Held: 1}) {
			t.Errorf("again: %+v, %v", done, err)
		}
		time.Sleep(time.Minute)
		r.router.answer(nil)
		if done := <-first; done != (leader.Operated{Done: 1}) {
			t.Errorf("%+v", done)
		}
		time.Sleep(time.Minute)
		want(t, "nowhere else", r.router.take())
	})
}

func TestOperatorCanDropIndividualMessages(t *testing.T) {
	for name, s := range map[string]queue.Settings{"plain": {}, "with a TTL": {MessageTTL: limit(60_000)}, "with priorities": {MaxPriority: 5}, "that dead-letters": withDLX} {
		subtest(t, name, func(t *testing.T) {
			r := newQueue(t, s)
			at, o := r.connect("a", subscription(1, consumer(1)))
			r.publish("1", "2", "3", "4", "5", "6")
			want(t, "one", o.take(), "1:subscribed <nil>", "1:1")
			done, err := r.engine.Operate(t.Context(), q1, leader.Operation{Numbers: []uint64{5, 1, 2, 5, 9}})
			if err != nil || done != (leader.Operated{Done: 2, Held: 1}) {
				t.Fatalf("%+v, %v", done, err)
			}
			if c := r.counts(); c.Ready != 3 || c.Unacked != 1 {
				t.Errorf("%+v", c)
			}
			request(t, at, leader.Credit{Sub: 1, Messages: 9})
			want(t, "remaining messages", o.take(), "1:3", "1:4", "1:6")
			want(t, "nothing is dead-lettered", r.router.take())
		})
	}
}

// A message stays in its queue, hidden from consumers, until the target has stored it. If the move fails, the message returns
// to its original position.
func TestOperatorCanMoveIndividualMessages(t *testing.T) {
	for name, s := range map[string]queue.Settings{"plain": {}, "with a TTL": {MessageTTL: limit(60_000)}, "with priorities": {MaxPriority: 5}} {
		subtest(t, name, func(t *testing.T) {
			r := newQueue(t, s)
			r.publish("1", "2", "3", "4")
			r.router.hold()
			results := make(chan leader.Operated, 1)
			move := func(numbers ...uint64) {
				go func() {
					done, err := r.engine.Operate(t.Context(), q1, leader.Operation{Numbers: numbers, To: &leader.Destination{Queue: "q2"}})
					if err != nil {
						t.Error(err)
					}
					results <- done
				}()
			}
			move(1, 3)
			want(t, "in flight", r.router.take(), "q1:1 Reason(0)", "q1:3 Reason(0)")
			at, o := r.connect("a", subscription(1, consumer(1)))
			want(t, "another", o.take(), "1:subscribed <nil>", "1:2")
			if n := r.messages(); n != 4 {
				t.Fatalf("%d messages before any is safe", n)
			}
			r.router.answer(errors.New("full"))
			if done := <-results; done != (leader.Operated{Failed: 2, Cause: "full"}) {
				t.Fatalf("%+v", done)
			}
			r.router.answer(nil)
			move(3)
			if done := <-results; done != (leader.Operated{Done: 1}) {
				t.Fatalf("%+v", done)
			}
			request(t, at, leader.Credit{Sub: 1, Messages: 9})
			if got := fmt.Sprint(o.take()); got != "[1:1* 1:4]" && got != "[1:1 1:4]" {
				t.Errorf("remaining messages: %s", got)
			}
			if c, all := r.counts(), r.engine.Totals(); c.Ready != 0 || c.Unacked != 3 || all.Ready != 0 || all.Unacked != 3 {
				t.Errorf("%+v, of all queues %+v", c, all)
			}
		})
	}
}

func TestAnOperatorCannotTakeAMessageWhoseAcknowledgementIsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{}
		r := newRig(t, leader.Config{Log: log})
		r.publish("1", "2")
		at, o := r.connect("a", subscription(1, consumer(1)))
		o.take()
		// Keep two batches in flight, so that the engine cannot propose the acknowledgement below yet.
		log.hold(true)
		for range 2 {
			go func() { _ = r.engine.Unseal(t.Context(), q1) }()
			synctest.Wait()
		}
		request(t, at, settle(1, 1, leader.Ack, 1, 1))
		time.AfterFunc(time.Millisecond, func() { log.hold(false) })
		got, err := r.engine.Operate(t.Context(), q1, leader.Operation{Numbers: []uint64{1, 2}})
		if err != nil || got != (leader.Operated{Done: 1}) {
			t.Errorf("Operate = %+v, %v; want only message 2 done", got, err)
		}
	})
}
