package dlx

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/queue"
)

// timerHost schedules a queue as the engine does.
type timerHost struct {
	Host
	loop  *loop.Loop
	timer loop.Timer
}

func (h *timerHost) ScheduleBy(at time.Time) { h.loop.By(&h.timer, at) }

// A dead letter skips an unresponsive target, and joins the retry queue only after the target has recovered. The retry is then due at once.
// Scheduling it must wake the queue and must not keep the engine's other timers from firing.
func TestTimersStillFireAfterAnUnresponsiveTargetRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := &timerHost{loop: loop.New(nil, nil)}
		ctx, cancel := context.WithTimeout(host.loop.Start(t.Context()), time.Second)
		defer cancel()
		f, to := New(nil, host, 1, nil), retryTarget{target: 4}
		polled, fired := false, false
		host.timer.Do = func() { polled = true }
		first, second := &attempt{DeadLetter: queue.DeadLetter{Number: 1}}, &attempt{DeadLetter: queue.DeadLetter{Number: 2}, skipped: []retryTarget{to}}
		f.await(first, []queue.ID{4})
		f.await(first, nil)
		f.park(second, nil, to)
		host.loop.At(&loop.Timer{Do: func() { fired = true }}, time.Now().Add(10*time.Millisecond))
		for ctx.Err() == nil {
			host.loop.Arm()
			select {
			case <-host.loop.Due():
				host.loop.Fire()
			case <-ctx.Done():
			}
		}
		if !polled || !fired {
			t.Errorf("queue polled: %v, other timer fired: %v; want both", polled, fired)
		}
	})
}
