package edge

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
)

// voidCountingLog counts the batches that its group voids.
type voidCountingLog struct {
	*transient.Log
	voided atomic.Int64
}

func (l *voidCountingLog) Propose(batch []byte, done func([]queue.Result, error)) {
	l.Log.Propose(batch, func(results []queue.Result, err error) {
		if len(results) > 0 && results[0].Status == queue.Relocated {
			l.voided.Add(1)
		}
		done(results, err)
	})
}

// The edge's definitions show no move, so only another attempt can tell it that the group serves the queue again.
func TestVoidedBatchesBackOffOnlyDuringALongHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const q queue.ID = 5
		l, log := &local{}, &voidCountingLog{Log: transient.NewLog(1<<30, func([]queue.ID) {})}
		defer l.lead(log, leader.Config{})()
		e, result := newEdge(t, l), make(publishResult, 1)
		publish := func() {
			must(t, e.Publish(t.Context(), []queue.ID{q}, &queue.Message{TTL: queue.NoTTL}, confirm.Receipt{Confirms: result}))
		}
		publish()
		must(t, <-result)
		var number uint64
		for _, c := range []struct {
			hold, delay time.Duration
			attempts    int64
		}{
			{100 * time.Millisecond, 2 * relocationRetry, 6},
			{10 * time.Second, maxResendDelay + relocationRetry, 60},
			{100 * time.Millisecond, 2 * relocationRetry, 6},
		} {
			step := func(s queue.RelocationStep) {
				number++
				log.Propose(queue.EncodeCommands(queue.Relocate{Queue: q, Number: number, Step: s}), func(_ []queue.Result, err error) {
					if err != nil {
						t.Error(err)
					}
				})
			}
			step(queue.Leave)
			publish()
			time.Sleep(c.hold)
			step(queue.Arrive)
			ended := time.Now()
			must(t, <-result)
			if n, delay := log.voided.Swap(0), time.Since(ended); n == 0 || n > c.attempts || delay > c.delay {
				t.Errorf("a hold of %v voided %d batches, and the confirm came %v later; want at most %d and %v", c.hold, n, delay, c.attempts, c.delay)
			}
			step(queue.Serve)
			time.Sleep(resendMemory)
		}
	})
}
