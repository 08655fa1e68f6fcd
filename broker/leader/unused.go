package leader

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
)

// abandoned calls Config.Unused if the queue is known to have lost its last consumer.
func (q *queueRuntime) abandoned() {
	if !q.Serving() || !q.hadConsumer || q.dispatch.Consumers() > 0 || q.draining() {
		return
	}
	q.used = time.Now()
	q.e.cfg.Unused(q.id)
}

// expiredAgain is the interval between calls of Config.Expired for one queue. The call is repeated in case the deletion failed.
const expiredAgain = 5 * time.Second

// checkUnused calls Config.Expired for a queue that has been unused for its whole expiry period.
func (q *queueRuntime) checkUnused() {
	if !q.settings.Expires.Set || q.dispatch.Consumers() > 0 {
		return
	}
	if !q.expiryStarted { // after a forced election, the old leader accepts declares until this one has the Raft lease
		if !q.checkLease() {
			return
		}
		q.expiryStarted, q.used = true, time.Now()
	}
	due := q.used.Add(tracker.Milliseconds(q.settings.Expires))
	if q.reported.After(q.used) {
		due = q.reported.Add(expiredAgain)
	}
	if now := time.Now(); !now.Before(due) {
		if !q.SettingsCurrent() {
			return
		}
		q.e.cfg.Expired(q.id)
		q.reported, due = now, now.Add(expiredAgain)
	}
	q.ScheduleBy(due)
}

// expired reports whether the queue has been unused for as long as its settings allow.
func (q *queueRuntime) expired() bool {
	return q.expiryStarted && q.settings.Expires.Set && q.dispatch.Consumers() == 0 && time.Since(q.used) >= tracker.Milliseconds(q.settings.Expires)
}

// SealExpired starts deleting a queue that Config.Expired has reported (see Seal). It returns ErrInUse if the queue has been used since the
// report. If queue.declare races with the expiry, at most one of them succeeds.
func (e *Engine) SealExpired(ctx context.Context, id queue.ID) error {
	if e.cfg.Frozen {
		return ErrFrozen
	}
	_, err := callQueue(ctx, e, id, func(q *queueRuntime, done func(uint64, error)) {
		if !q.expired() || !q.SettingsCurrent() {
			done(0, ErrInUse)
			return
		}
		e.seal(ctx, id, true, false, done)
	})
	return err
}

// declared records a queue.declare as a use of the queue. A nil result guarantees that the queue will not expire for another full expiry
// period.
func (q *queueRuntime) declared() error {
	expires := q.settings.Expires.Set
	switch {
	case time.Now().Before(q.deletingUntil), expires && q.deleting():
		return ErrDeleting
	case expires && !q.e.log.Leased(): // without the Raft lease, a newer leader may exist that would miss this declare and expire the queue
		return ErrUnavailable
	}
	q.used = time.Now()
	return nil
}

// deleting reports whether the deletion of the queue has begun, under this leader or an earlier one.
func (q *queueRuntime) deleting() (sealed bool) {
	q.e.log.Locked(func(s *queue.State) {
		sq := s.Queue(q.id)
		sealed = sq != nil && sq.Sealed()
	})
	return sealed || q.sealing || time.Now().Before(q.deletingUntil)
}

// Removal says whether a queue is about to be removed.
type Removal struct {
	// Pending is set if the deletion has begun, or if the queue lives in a process that is stopping.
	Pending bool
	// Abandoned is set if the queue once had consumers but has no connected consumer now. An abandoned auto-delete queue is deleted unless
	// a consumer's node reconnects.
	Abandoned bool
	// Consumer is the edge of one connected consumer, or zero if there is none.
	Consumer EdgeID
}

// Removal reports whether the queue is about to be removed. It does not mark the queue as used.
func (e *Engine) Removal(ctx context.Context, id queue.ID) (Removal, error) {
	return call(ctx, e, func(done func(Removal, error)) {
		e.afterTakeover(func() {
			if e.cfg.Stopping != nil && e.cfg.Stopping() {
				done(Removal{Pending: true}, nil)
				return
			}
			q := e.runtimeOf(id)
			if q == nil {
				done(Removal{}, ErrNoQueue)
				return
			}
			removal := Removal{Pending: q.deleting(), Abandoned: q.hadConsumer}
			if c := q.dispatch.Connected(); c != nil {
				removal.Abandoned, removal.Consumer = false, EdgeID(c.Edge)
			}
			done(removal, nil)
		})
	})
}
