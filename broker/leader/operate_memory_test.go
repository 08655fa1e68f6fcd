package leader_test

import (
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/internal/budget"
)

func TestMovesWaitForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := budget.New(1)
		other := memory.Account(budget.Publishing, "/")
		other.Charge(budget.SmallBytes)
		r := newRig(t, leader.Config{Memory: memory})
		r.configure(overflowingAt(10))
		r.publish(string(make([]byte, 1000)), string(make([]byte, 1000)), "last")
		result := make(chan leader.Operated, 1)
		go func() {
			done, err := r.engine.Operate(t.Context(), q1, leader.Operation{Numbers: []uint64{1, 2, 3}, To: &leader.Destination{Queue: "q2"}})
			if err != nil {
				t.Error(err)
			}
			result <- done
		}()
		want(t, "without memory", r.router.take())
		other.Release(1500) // room for one of the two large messages
		done, routed := <-result, r.router.take()
		if done != (leader.Operated{Done: 3}) || len(routed) != 3 {
			t.Errorf("got %+v after %d routed messages, want 3 moves", done, len(routed))
		}
		other.Close()
		if held := memory.Status().Uses[budget.Publishing].Bytes; held != 0 {
			t.Errorf("%d bytes are still held", held)
		}
	})
}
