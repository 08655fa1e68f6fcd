package edge

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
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
		if _, _, err := r.edge.Get(t.Context(), rigQueue, true); !errors.Is(err, leader.ErrSingleActive) {
			t.Errorf("Get: %v", err)
		}
		c, err := r.edge.Observe(t.Context(), rigQueue)
		if err != nil || c.Consumers != 2 || c.Active != 1 {
			t.Errorf("Observe = %+v, %v", c, err)
		}
	})
}
