package leader_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// Statistics report a queue's contents and events. Changed lists only the changed queues, but its totals cover all queues.
func TestQueueStatisticsFollowChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		changed := func() string {
			synctest.Wait()
			list, vhosts, err := r.engine.Changed(t.Context())
			must(t, err)
			text := fmt.Sprint(vhosts)
			for _, f := range list {
				if f.Gone {
					text += fmt.Sprintf(" %d:gone", f.Queue)
					continue
				}
				text += fmt.Sprintf(" %d:%v", f.Queue, f.Row())
			}
			return text
		}
		check := func(what, want string) {
			t.Helper()
			if got := changed(); got != want {
				t.Errorf("%s: got %s, want %s", what, got, want)
			}
		}
		r.publish("a", "b")
		check("the first call lists nothing", "map[/:{2 0 0}]")
		check("nothing changed", "map[/:{2 0 0}]")
		r.publish("c", "d", "e")
		check("published", "map[/:{5 0 0}] 1:[5 5 0 5 0 0 0 0 0 0 0 0 0 0]")
		at, o := r.connect("x", subscription(1, consumer(2)))
		o.take()
		check("delivered", "map[/:{3 2 0}] 1:[5 3 2 5 2 0 2 0 0 0 0 0 0 0]")
		request(t, at, leader.Settle{Sub: 1, Number: 1, Answer: leader.Ack, Spans: seqs(1, 1)}, leader.Settle{Sub: 1, Number: 2, Answer: leader.Requeue, Spans: seqs(2, 2)})
		request(t, at, leader.Credit{Sub: 1, Messages: 1}, leader.Get{Sub: 2, Queue: q1, NoAck: true})
		o.take()
		check("acknowledged, redelivered and got", "map[/:{2 1 0}] 1:[3 2 1 5 3 0 4 0 1 0 1 1 0 0]")

		all, err := r.engine.All(t.Context())
		if err != nil || len(all) != 1 || all[0].Consumers != 1 || all[0].Events[stats.Ack] != 1 {
			t.Errorf("all: %+v, %v", all, err)
		}
		if values, err := r.engine.Values(t.Context(), false, func(f *leader.Figures) float64 { return float64(f.Ready) }); err != nil || !slices.Equal(values, []leader.Value{{Queue: q1, Value: 2}}) {
			t.Errorf("values: %v, %v", values, err)
		}
		now := time.Now() // virtual time has not advanced
		if these, err := r.engine.StatsOf(t.Context(), []queue.ID{7, q1}); err != nil || len(these) != 1 || !these[0].OldestReady.Equal(now) ||
			!these[0].OldestUnacked.Equal(now) || these[0].Events != all[0].Events {
			t.Errorf("these: %+v, %v", these, err)
		}
		must(t, r.engine.Forget(t.Context(), q1))
		check("deleted", "map[] 1:gone")
	})
}

func TestRequeueHistogram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		r.publish("a", "b", "c")
		at, o := r.connect("x", subscription(1, consumer(1)))
		for n := range uint64(2) {
			o.take()
			request(t, at, settleAgain(1, n+1, leader.Requeue, 1, uint32(n)), leader.Credit{Sub: 1, Messages: 1})
		}
		o.take()
		for ids, want := range map[int]leader.Returns{1: {2, 0, 1}, 2: {}} { // details are computed only for a single queue
			if these, err := r.engine.StatsOf(t.Context(), []queue.ID{q1, 7}[:ids]); err != nil || len(these) != 1 || these[0].Returns != want {
				t.Errorf("asked about %d: %+v, %v; want %v", ids, these, err, want)
			}
		}
	})
}

// A queue's Details include the number of ready messages per priority and the due times of delayed retries.
func TestQueueDetailsIncludeReadyCountsByPriority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := retrying(queue.RetryFailed)
		settings.MaxPriority = 9
		r := newQueue(t, settings)
		r.send(withPriority("1", 9), withPriority("2", 9), withPriority("3", 9), withPriority("4", 2), withPriority("5", 9))
		at, o := r.connect("x", subscription(1, consumer(3)))
		o.take()
		now := time.Now()
		request(t, at, settle(1, 1, leader.Fail, 1, 1), settle(1, 2, leader.Requeue, 2, 2))
		o.take()
		these, err := r.engine.StatsOf(t.Context(), []queue.ID{q1})
		if err != nil || len(these) != 1 {
			t.Fatalf("%+v, %v", these, err)
		}
		d := these[0].Details // 1 is delayed, 2 is requeued, and 3 is unacknowledged
		if fmt.Sprint(d.Priorities) != "map[2:1 9:2]" || d.Returned != 1 || !d.NextRetry.Equal(now.Add(time.Second)) || !d.LastRetry.Equal(d.NextRetry) {
			t.Errorf("%+v", d)
		}
	})
}

// A message remains the head of its queue until it is settled.
func TestMessageRemainsTheQueueHeadUntilItIsSettled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		check := func(want string) {
			t.Helper()
			synctest.Wait()
			heads, err := r.engine.Heads(t.Context(), []queue.ID{7, q1})
			got := ""
			for _, h := range heads {
				got += fmt.Sprintf("%d:%s", h.Queue, h.Properties)
			}
			if got != want || err != nil {
				t.Errorf("%s, %v; want %s", got, err, want)
			}
		}
		check("")
		first, second := plain("1"), plain("2")
		first.Properties, second.Properties = []byte("a"), []byte("b")
		r.send(first, second)
		check("1:a")
		at, o := r.connect("x", subscription(1, consumer(1)))
		o.take()
		check("1:a")
		request(t, at, leader.Settle{Sub: 1, Number: 1, Answer: leader.Ack, Spans: seqs(1, 1)})
		check("1:b")
	})
}

func TestTotalsReportTheOldestMessageTimestampAcrossAllQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		began := time.Now()
		check := func(what string, want time.Time) {
			t.Helper()
			synctest.Wait()
			if _, _, err := r.engine.Changed(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := r.engine.Totals().Oldest; !got.Equal(want) {
				t.Errorf("%s: %v, want %v", what, got, want)
			}
		}
		purge := func(id queue.ID) {
			t.Helper()
			if _, err := r.engine.Purge(t.Context(), id); err != nil {
				t.Fatal(err)
			}
		}
		const q2 = q1 + 1
		check("there is none", time.Time{})
		r.sendTo(q2, plain("a"))
		check("one", began)
		time.Sleep(time.Second)
		r.publish("b", "c")
		check("a later one in another queue", began)
		if all, err := r.engine.All(t.Context()); err != nil || len(all) != 2 || (!all[0].Oldest().Equal(began) && !all[1].Oldest().Equal(began)) {
			t.Errorf("all: %+v, %v", all, err)
		}
		purge(q2)
		check("the first has gone", began.Add(time.Second))
		purge(q1)
		check("all have gone", time.Time{})
	})
}

func TestStatisticsNeverExceedTheLengthLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{MaxLength: limit(3)})
		for i := range 10 {
			r.publish(fmt.Sprint(i))
			f, err := r.engine.StatsOf(t.Context(), []queue.ID{q1})
			if want := min(uint64(i)+1, 3); err != nil || f[0].Ready != want || f[0].Unacked != 0 {
				t.Fatalf("after %d messages: %+v, %v", i+1, f, err)
			}
		}
	})
}

// Totals reflect each delivery, settlement and deletion, and finally return to zero.
func TestTotalsMatchTheQueueCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		expect := func(when string, ready, unacked uint64) {
			t.Helper()
			synctest.Wait()
			if got := r.engine.Totals(); got.Ready != ready || got.Unacked != unacked || got.Bytes != ready+unacked {
				t.Errorf("%s: %+v, want %d ready, %d unacked, of a byte each", when, got, ready, unacked)
			}
		}
		at, o := r.connect("a", subscription(1, consumer(3)))
		r.publish("1", "2", "3", "4", "5")
		o.take()
		expect("three are delivered", 2, 3)
		request(t, at, leader.Settle{Sub: 1, Queue: q1, Number: 1, Answer: leader.Ack, Spans: seqs(1, 1)})
		expect("one is acknowledged", 2, 2)
		request(t, at, leader.Settle{Sub: 1, Queue: q1, Number: 2, Answer: leader.Requeue, Spans: seqs(2, 2)})
		expect("one comes back", 3, 1)
		request(t, at, leader.Release{Sub: 1})
		expect("the consumer leaves", 4, 0)
		request(t, at, subscription(2, consumer(2)))
		expect("another takes two", 2, 2)
		if _, err := r.engine.Seal(t.Context(), q1, false, false); err != nil {
			t.Fatal(err)
		}
		must(t, r.engine.Forget(t.Context(), q1))
		expect("the queue is deleted", 0, 0)
	})
}
