package leader

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/varint"
	"github.com/warrenmq/warren/internal/wait"
)

// To its consumers, a queue's move to another group is a leader change of that queue alone. queue.Relocate has the replicated steps.
//
//  1. The source stops serving the queue, commits what is under way, lowers the mark, and then commits queue.Hold with its notes.
//  2. It ends each subscription with ErrRelocated. That event precedes the report of any settlement that followed the hold, so the edge
//     still has those settlements.
//  3. The edges resume the subscriptions in the group where the queue arrives. That is the source again if the move is canceled.
//  4. That group's leader delivers nothing until every edge has done so, has exited or has timed out. It then commits queue.Serve, and
//     continues from the notes.

// ErrRelocated means that the queue is moving or has moved to another group. The caller must look it up again.
var ErrRelocated = errors.New("the queue is moving to another queue group")

// ErrTooManyDeadLetters means that Engine.Hold has refused a queue, because its move would repeat dead letters.
var ErrTooManyDeadLetters = errors.New("the queue has too many pending dead letters to move; try again when their targets have accepted them")

const (
	// maxNotesBytes leaves room for the rest of the copy's last step. A retry delay takes 2 to 6 bytes.
	maxNotesBytes = 3 << 20
	// quietPatience limits the wait for a queue to finish its transactions and settlements. It delivers nothing meanwhile.
	quietPatience = 500 * time.Millisecond
	// relocationPoll is how often a hold checks whether the queue is quiet, and the least time between two requests to an edge.
	relocationPoll = 2 * time.Millisecond
	// deadLetterPatience limits the wait for the dead letters in flight, of which there are none after Engine.PauseDeadLetters.
	deadLetterPatience = 2500 * time.Millisecond
)

// relocation is a queue's part in a move. In either state, the queue only resumes subscriptions and applies their settlements.
type relocation struct {
	holding    bool   // Hold is waiting for the queue to become quiet
	arriving   uint64 // the number of the move whose edges are awaited, or 0
	notes      string // what the previous leader has handed over, while arriving
	operations int    // the unfinished Operate calls
	released   []*sub // the subscriptions that were released while holding
}

func (r *relocation) suspended() bool { return r.holding || r.arriving > 0 }

// missedHold reports whether one log entry has held the queue and returned it, so that q still has the state from before the hold.
func (q *queueRuntime) missedHold() (yes bool) {
	if q.arriving == 0 && q.e.hasHeld.Load() {
		q.e.log.Locked(func(s *queue.State) { yes = arrives(s, q.id) })
	}
	return yes
}

// endHold makes a held queue return, and then calls then.
func (e *Engine) endHold(id queue.ID, then func()) {
	var r queue.Relocation
	if e.log.Locked(func(s *queue.State) { r, _ = s.Relocation(id) }); r.Phase != queue.OnHold {
		then()
		return
	}
	e.control.afterCommit(func() { // see Relocate
		e.control.Submit(queue.Relocate{Queue: id, Number: r.Number, Step: queue.Arrive}, func(queue.Result) {
			e.touched(id)
			then()
		})
	})
}

// Explain returns ErrRelocated if err is ErrNoQueue for a queue that has taken part in a move. Otherwise it returns err.
func (e *Engine) Explain(id queue.ID, err error) error {
	if errors.Is(err, ErrNoQueue) {
		e.log.Locked(func(s *queue.State) {
			if _, moved := s.Relocation(id); moved || (e.hasHeld.Load() && s.Queue(id) != nil) { // the hold may have failed since
				err = ErrRelocated
			}
		})
	}
	return err
}

// refuseRelocated responds to a request for a queue that a move keeps this engine from serving, and reports whether r is such a request.
func (e *Engine) refuseRelocated(at *attachment, r Request) bool {
	var sub uint64
	var q *queueRuntime
	var id queue.ID
	switch r := r.(type) {
	case Subscribe:
		sub, id, q = r.Sub, r.Queue, e.runtimeOf(r.Queue)
	case Get:
		sub, id, q = r.Sub, r.Queue, e.runtimeOf(r.Queue)
	case Resume:
		sub, id, q = r.Sub, r.Queue, e.resumable(r.Queue)
	default:
		return false
	}
	if q != nil || !errors.Is(e.Explain(id, ErrNoQueue), ErrRelocated) {
		return false
	}
	if s := at.subs[sub]; s != nil { // the holder that a Resume has created for an unanswered Get
		s.release()
		delete(at.subs, sub)
	}
	at.out.Send(Cancelled{Sub: sub, Err: ErrRelocated})
	return true
}

// PauseDeadLetters stops a queue's dead-lettering until ctx ends, unless a target's response is overdue. It returns those targets, and then
// 0 if other responses are outstanding. Repeat it before Hold until it returns none, or the next leader may repeat a dead letter.
func (e *Engine) PauseDeadLetters(ctx context.Context, id queue.ID) (awaited []queue.ID, err error) {
	return callQueue(ctx, e, id, func(q *queueRuntime, done func([]queue.ID, error)) { done(q.deadLetters.Pause(ctx), nil) })
}

// Hold stops all changes to a queue for the move with the given number. After an error, the queue may or may not be held.
func (e *Engine) Hold(ctx context.Context, id queue.ID, number uint64) error {
	_, err := callQueue(ctx, e, id, func(q *queueRuntime, done func(any, error)) {
		q.holding = true
		e.holds.Add(1)
		e.hasHeld.Store(true)
		h := &hold{q: q, ctx: ctx, number: number, began: time.Now()}
		h.end = func(err error) {
			if err == nil { // any earlier, an edge could leave a queue that the next leader still serves
				for _, s := range q.released {
					s.at.out.Send(Cancelled{Sub: s.id, Err: ErrRelocated})
				}
			}
			q.holding, q.released = false, nil
			e.holds.Add(-1)
			e.touched(id)
			done(nil, err)
		}
		q.withdrawOffer()
		h.awaitQuiet()
	})
	return err
}

// hold is a call of Engine.Hold.
type hold struct {
	q      *queueRuntime
	ctx    context.Context
	number uint64
	began  time.Time
	end    func(error)
}

// quiet reports whether everything that the queue has accepted is in the control batch, or is committed.
func (h *hold) quiet() (yes bool) {
	q := h.q
	forwarding := q.deadLetters.InFlight() > 0 && time.Since(h.began) < deadLetterPatience
	q.e.log.Locked(func(s *queue.State) { yes = !s.InTransaction(q.id) })
	return yes && !forwarding && len(q.settling) == 0 && !q.hasPostponed() && q.operations == 0
}

func (h *hold) awaitQuiet() {
	q, e := h.q, h.q.e
	switch {
	case q.Removed() || q.draining():
		h.end(ErrNoQueue)
	case h.ctx.Err() != nil, time.Since(h.began) >= quietPatience && q.deadLetters.InFlight() == 0 && !h.quiet():
		h.end(fmt.Errorf("%w: a dead letter in flight, a transaction, a large settlement or an operator's request keeps the queue busy", ErrUnavailable))
	case !h.quiet():
		e.loop.At(&loop.Timer{Do: h.awaitQuiet}, time.Now().Add(relocationPoll))
	default:
		q.lowerMark(func() {})
		e.control.afterCommit(h.commit) // deliveries that wait for a commit are sent by then
	}
}

func (h *hold) commit() {
	if !h.quiet() || h.q.Removed() || h.ctx.Err() != nil {
		h.awaitQuiet()
		return
	}
	q, hasNotes := h.q, false
	c := queue.Relocate{Queue: q.id, Number: h.number, Step: queue.Hold}
	if q.e.log.Locked(func(s *queue.State) { hasNotes = s.Level() >= queue.Relocate{Notes: "any"}.Level() }); hasNotes {
		c.Notes = string(q.deadLetters.AppendNotes(tracker.AppendNotes(nil, q.msgs)))
	}
	if len(c.Notes) > maxNotesBytes {
		q.e.cfg.Logger.Warn("queue is too large to keep its retry delays in a move; they will restart", "queue", q.id, "bytes", len(c.Notes))
		c.Notes = string(q.deadLetters.AppendNotes(tracker.AppendNotesWithoutDelays(nil, q.msgs)))
	}
	if len(c.Notes) > maxNotesBytes {
		h.end(ErrTooManyDeadLetters)
		return
	}
	q.e.control.Submit(c, func(a queue.Result) {
		if a.Status != queue.Applied {
			h.end(fmt.Errorf("%w: the move has ended, or the queue is in a transaction or is being deleted", ErrUnavailable))
			return
		}
		h.end(nil)
	})
}

// Relocate commits the step queue.Arrive or queue.Leave. An arriving queue gets the given settings in the same entry.
func (e *Engine) Relocate(ctx context.Context, c queue.Relocate, settings queue.Revise) error {
	return e.exec(ctx, func(done func()) {
		e.control.afterCommit(func() { // the settlements that a hold has overtaken must not meet the queue again
			e.control.Submit(c, nil)
			if c.Step == queue.Arrive {
				e.control.Submit(settings.Command(), nil)
			}
			e.control.afterCommit(done)
		})
	})
}

// awaitEdges begins the takeover of an arriving queue.
func (q *queueRuntime) awaitEdges() {
	e, id, number, edges := q.e, q.id, q.arriving, q.e.cfg.Edges()
	e.loop.Go(func() {
		var asking sync.WaitGroup
		for _, edge := range edges {
			asking.Go(func() { e.awaitResumed(edge, id, number) })
		}
		asking.Wait()
		if e.router.ctx.Err() != nil {
			return
		}
		e.loop.Post(func() {
			e.control.Submit(queue.Relocate{Queue: id, Number: number, Step: queue.Serve}, func(queue.Result) {
				if q.arriving, q.used = 0, time.Now(); !q.Removed() {
					readNotes(q)
					q.Schedule()
					q.abandoned()
				}
			})
		})
	})
}

// readNotes continues where the queue's previous leader has stopped. Without notes, the move is like a leader change.
func readNotes(q *queueRuntime) {
	if q.notes == "" {
		return
	}
	r := varint.NewReader([]byte(q.notes))
	tracker.ReadNotes(&r, q.msgs)
	q.deadLetters.ReadNotes(&r)
	if q.notes = ""; !r.Done() {
		q.e.cfg.Logger.Error("cannot decode the notes of a moved queue; retries may be late, and dead letters repeated", "queue", q.id)
	}
}

// awaitResumed returns when an edge has resumed its subscriptions of a queue here. It gives up after the same times as limitTakeover.
func (e *Engine) awaitResumed(edge EdgeID, id queue.ID, number uint64) {
	ctx, cancel := context.WithTimeout(e.router.ctx, e.cfg.Grace)
	defer cancel()
	for began, responded := time.Now(), false; ; {
		resuming, err := e.cfg.Resuming(ctx, edge, id, number)
		if (err == nil && !resuming) || e.cfg.EdgeGone(edge) {
			return
		}
		responded = responded || err == nil
		down := !responded && time.Since(began) >= leaseWait && e.cfg.NetworkStable()
		if down || !wait.Sleep(ctx, min(max(time.Since(began)/8, relocationPoll), takeoverPoll)) {
			if e.router.ctx.Err() == nil {
				e.cfg.Logger.Warn("node did not report its unacknowledged messages of a moved queue; those messages will be redelivered",
					"node", edge.Node, "queue", id, "waited", time.Since(began))
			}
			return
		}
	}
}
