package core

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/internal/wait"
)

// ErrWouldWait is returned by Route if Publication.Waiter is set and the message cannot be published yet.
var ErrWouldWait = errors.New("the message cannot be published yet")

// Capacity lets a caller check or wait for space in the Publisher's buffers, so that the publish itself does not block.
type Capacity interface {
	HasCapacity(to []queue.ID, m *queue.Message) bool
	// AwaitCapacity waits in line until a message of this size fits. With mayFail, it can time out like a publish.
	AwaitCapacity(ctx context.Context, to []queue.ID, size int, mayFail bool) error
}

// Reserver lets a caller acquire the Publisher's memory for a large message, so that the publish itself does not wait for that memory.
type Reserver interface {
	// NewReservation returns nil if the message needs no reservation.
	NewReservation(to []queue.ID, m *queue.Message) confirm.Reservation
}

// Waiter lets an ordered flow of messages, such as an AMQP 1.0 link, wait without blocking its connection. It handles waits caused by the
// metadata lease, an alarm, a full publish buffer, a quota or the memory budget. It runs a goroutine only while waiting.
//
// After ErrWouldWait, the front end holds that message and all later messages. When woken, the front end routes the same message again. It
// must first rebuild the Publication, because Route modifies it. Once Route succeeds, the message must be published immediately, even if
// the publish buffer is full again. The buffer can therefore exceed its limit by one message per Waiter.
type Waiter struct {
	s     *Session
	wake  func()
	quota quota.Publisher // the handle for quota checks; if a check must wait, a goroutine takes over the handle and a new one replaces it

	// waits holds the current message's last wait for each check. To prevent starvation, a message waits at most once for the metadata
	// lease, for capacity and for quotas.
	waits         [numChecks]*pendingWait
	latest        *pendingWait
	leaseTimedOut time.Time // when a publish last timed out waiting for the metadata lease
	failed        error     // error to report for the most recently routed message

	memory confirm.Reservation // the current message's memory, kept from Route until Publish; nil if there is none
}

// pendingWait is a background goroutine that waits on behalf of a Waiter.
type pendingWait struct {
	cancel context.CancelFunc
	done   chan struct{}
	err    error // set before done is closed
}

func (w *pendingWait) running() bool {
	return w != nil && !wait.Closed(w.done)
}

// NewWaiter returns a Waiter that calls wake when the front end should retry Route. The callback must not block. It may run on any
// goroutine, even after Close.
func (s *Session) NewWaiter(wake func()) *Waiter {
	c := s.c
	w := &Waiter{s: s, wake: wake, quota: c.cfg.Quotas.Publisher(c.Info.VHost, c.Info.User)}
	s.waiters = append(s.waiters, w)
	return w
}

// Close abandons the waiting message. Session.Close also closes the Waiter.
func (w *Waiter) Close() {
	w.Abandon()
	w.s.waiters = without(w.s.waiters, w)
}

// Abandon ends the waits of the current message and releases its memory. Call it if the message will not be routed again.
func (w *Waiter) Abandon() {
	w.releaseMemory()
	w.reset()
}

// Alarm reports whether the last ErrWouldWait was caused by a resource alarm.
func (w *Waiter) Alarm() bool { return w.latest != nil && w.latest == w.waits[alarmCheck] }

// reset ends the waits of the current message.
func (w *Waiter) reset() {
	if w.latest != nil {
		w.latest.cancel()
	}
	w.waits, w.latest = [numChecks]*pendingWait{}, nil
}

// route routes p without blocking. It returns ErrWouldWait if the message has to wait, or if its previous wait is still running.
func (w *Waiter) route(ctx context.Context, p *Publication) error {
	if w.latest.running() {
		return ErrWouldWait
	}
	w.failed = nil
	err := w.s.route(ctx, p)
	if errors.Is(err, ErrWouldWait) {
		return err
	}
	if err != nil {
		w.releaseMemory()
	}
	w.reset()
	return err
}

// start runs the wait of a check on a new goroutine. When the wait ends, that goroutine wakes the front end.
func (w *Waiter) start(k publishCheck, wait func(context.Context) error) {
	w.releaseMemory() // other publishers may need the memory during this wait
	ctx, cancel := context.WithCancel(context.Background())
	t := &pendingWait{cancel: cancel, done: make(chan struct{})}
	w.waits[k], w.latest = t, t
	go func() {
		defer cancel()
		t.err = wait(ctx)
		close(t.done)
		if ctx.Err() == nil {
			w.wake()
		}
	}()
}

// AwaitsMemory reports whether the current message has only its memory left to wait for.
func (w *Waiter) AwaitsMemory() bool { return w.memory != nil }

// releaseMemory releases the current message's reservation. If a goroutine is still acquiring it, the release follows when that
// goroutine has finished.
func (w *Waiter) releaseMemory() {
	memory, latest := w.memory, w.latest
	w.memory = nil
	switch {
	case memory == nil:
	case latest.running():
		go func() {
			<-latest.done
			memory.Release()
		}()
	default:
		memory.Release()
	}
}
