package edge

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/inflight"
)

// The next single active consumer starts with its predecessor's unacknowledged messages. This works because the edge sends the requeue
// request before the Cancel.
func TestNextActiveConsumerGetsRequeuedMessagesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newConsumerRig(t)
		must(t, r.edge.Configure(t.Context(), rigQueue, queue.Settings{Name: "q", SingleActive: true}))
		first, held := r.subscribe(2)
		_, next := r.subscribe(4)
		r.publish("1", "2", "3", "4")
		synctest.Wait()
		wantBodies(t, "the active one", held.take(), "1", "2")
		a := first.s.a
		a.mu.Lock()
		first.s.release(leader.Requeue)
		requests := first.s.flush(nil, 0)
		a.mu.Unlock()
		for _, request := range requests {
			must(t, a.link.send(request))
			time.Sleep(time.Second) // gives the leader ample time between any two requests
		}
		wantBodies(t, "the next one", next.take(), "1*", "2*", "3", "4")
	})
}

// delayRequests makes each request of a arrive at the leader after the given time, in order.
func delayRequests(t *testing.T, a *attachment, delay time.Duration) {
	synctest.Wait()
	send, previous := a.link.send, make(chan struct{})
	close(previous)
	a.link.send = func(request leader.Request) error {
		before, done, due := previous, make(chan struct{}), time.After(delay)
		previous = done
		go func() {
			defer close(done)
			select {
			case <-due:
				<-before
				if err := send(request); err != nil && t.Context().Err() == nil {
					t.Error(err)
				}
			case <-t.Context().Done():
			}
		}()
		return nil
	}
}

// A delivery that is in flight when its consumer closes is requeued one round trip later. The successor must not get newer messages first.
func TestSuccessorWaitsForDeliveriesInFlight(t *testing.T) {
	for _, c := range []struct {
		name      string
		exclusive bool
		groups    bool
		outcome   leader.Outcome
		want      []string
	}{
		{"single active consumer", false, false, leader.Requeue, []string{"1*", "2", "3"}},
		{"exclusive consumer", true, false, leader.Requeue, []string{"1*", "2", "3"}},
		{"MQTT session", true, false, leader.Unseen, []string{"1", "2", "3"}},
		{"MQTT session with message groups", true, true, leader.Unseen, []string{"1", "2", "3"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newConsumerRig(t)
				settings := queue.Settings{Name: "q", SingleActive: !c.exclusive}
				if c.groups {
					settings.GroupKey = queue.GroupByRoutingKey
				}
				must(t, r.edge.Configure(t.Context(), rigQueue, settings))
				held, next := &hold{}, &hold{}
				consumer := leader.Consumer{Exclusive: c.exclusive, Messages: 2, Bytes: 1 << 20}
				first, err := r.edge.Consume(t.Context(), rigQueue, consumer, inflight.Unlimited, held)
				must(t, err)
				r.publish("1")
				wantBodies(t, "the first consumer", held.take(), "1")

				const delay = 100 * time.Millisecond
				delayRequests(t, first.s.a, delay)
				first.Release(c.outcome)
				time.AfterFunc(delay/2, func() { r.publish("2", "3") })
				standby := leader.Consumer{Exclusive: c.exclusive, Messages: 10, Bytes: 1 << 20}
				_, err = r.edge.Consume(t.Context(), rigQueue, standby, inflight.Unlimited, next)
				must(t, err)
				time.Sleep(time.Second)
				wantBodies(t, "the successor", next.take(), c.want...)
			})
		})
	}
}

// The single active consumer stays active across a leader change. When it leaves, the oldest waiting consumer takes over.
func TestSingleActiveConsumerSurvivesALeaderChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newConsumerRig(t)
		must(t, r.edge.Configure(t.Context(), rigQueue, queue.Settings{Name: "q", SingleActive: true, Quorum: true}))
		var subs [3]*Subscription
		var holds [3]*hold
		for i := range subs {
			subs[i], holds[i] = r.subscribe(10)
			time.Sleep(time.Millisecond)
		}
		active := func(what string, want int) {
			t.Helper()
			synctest.Wait()
			for i, s := range subs {
				if s.Active() != (i == want) {
					t.Errorf("%s: consumer %d: Active = %v", what, i, s.Active())
				}
			}
		}
		active("at first", 0)
		r.publish("1")
		wantBodies(t, "the first", holds[0].take(), "1")
		subs[0].Release(leader.Requeue)
		time.Sleep(time.Second)
		subs[0], holds[0] = r.subscribe(10)
		active("when it has gone", 1)
		wantBodies(t, "the second", holds[1].take(), "1*")
		r.change()
		active("at the next leader", 1)
		r.publish("2")
		time.Sleep(time.Second)
		wantBodies(t, "and there", holds[1].take(), "2")
		must(t, subs[1].Cancel(t.Context()))
		active("cancelled", 2)
		if _, _, err := r.edge.Fetch(t.Context(), rigQueue, inflight.Get{NoAck: true}); !errors.Is(err, leader.ErrSingleActive) {
			t.Errorf("Get: %v", err)
		}
		c, err := r.edge.Observe(t.Context(), rigQueue)
		if err != nil || c.Consumers != 2 || c.Active != 1 {
			t.Errorf("Observe = %+v, %v", c, err)
		}
	})
}
