package leader_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func TestAwaitDemandReportsWhetherConsumersWantMoreMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		at, _ := r.connect("a")
		link := consumer(1)
		link.Priority = -1
		send := func(rs ...leader.Request) func() { return func() { request(t, at, rs...) } }
		known := false
		for _, step := range []struct {
			name   string
			do     func()
			demand bool
		}{
			{"a consumer of priority -1", send(subscription(1, link)), false},
			{"a consumer of priority 0", send(leader.Cancel{Sub: 1}, subscription(2, consumer(2))), true},
			{"a message that is delivered at once", func() { r.publish("1") }, true},
			{"the credit is used up", func() { r.publish("2", "3") }, false},
			{"credit for the backlog only", send(leader.Credit{Sub: 2, Messages: 1}), false},
			{"more credit", send(leader.Credit{Sub: 2, Messages: 1}), true},
			{"paused", func() { r.configure(queue.Settings{Paused: true}) }, false},
			{"resumed", func() { r.configure(queue.Settings{}) }, true},
			{"canceled", send(leader.Cancel{Sub: 2}), false},
		} {
			start, wait := time.Now(), time.Duration(0)
			if step.demand == known {
				wait = leader.DemandWait
			}
			results := make(chan bool)
			go func() {
				demand, err := r.engine.AwaitDemand(t.Context(), q1, known)
				if err != nil {
					t.Error(err)
				}
				results <- demand
			}()
			synctest.Wait()
			step.do()
			if known = <-results; known != step.demand || time.Since(start) != wait {
				t.Errorf("%s: %v after %v, want %v after %v", step.name, known, time.Since(start), step.demand, wait)
			}
		}
		if _, err := r.engine.AwaitDemand(t.Context(), q1+1, false); !errors.Is(err, leader.ErrNoQueue) {
			t.Errorf("a missing queue: %v", err)
		}
	})
}
