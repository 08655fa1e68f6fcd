package leader

import (
	"context"
	"errors"
	"slices"

	"github.com/warrenmq/warren/broker/leader/internal/dlx"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
)

// MaxOperated is how many messages one Operation may name.
const MaxOperated = 1000

// movesAhead limits the messages that one Operation has in flight. dlx.MaxBytesInFlight also applies.
const movesAhead = 64

// Destination is the target of an operator's move. Set at most one of Queue, Exchange and Back. The message is routed like a publish, and
// is otherwise unchanged. The zero Destination sends the message to its normal target right away, so a delayed message skips its delay.
type Destination struct {
	Queue    string // a queue in the same virtual host
	Exchange string // an exchange; if HasKey is set, Key is used instead of the message's routing key
	Key      string
	HasKey   bool
	Back     bool // move back to the queue that last dead-lettered the message

	OriginalAddress bool // with Back, restore the exchange and the routing key from x-death; requires level 7
}

// Operation is an operator's request to move or drop individual messages.
type Operation struct {
	Numbers []uint64
	Letters bool         // Numbers refers to pending dead-lettered messages
	To      *Destination // if nil, the messages are dropped without dead-lettering
}

// Operated is the result of an Operation. Messages that were not found are not counted.
type Operated struct {
	Done   uint64
	Held   uint64 // messages skipped because they are unacknowledged or already being moved
	Failed uint64 // messages left in the queue because their move failed
	Cause  string // the error of the first failed move
}

// ErrNotMoved means that a move failed and the message stays in its queue.
var ErrNotMoved = errors.New("not moved")

// Operate drops or moves messages, unless a consumer holds them. A moved message leaves its queue only after the target has stored it. If
// leadership is lost between these two steps, the message may end up in both queues.
func (e *Engine) Operate(ctx context.Context, id queue.ID, o Operation) (Operated, error) {
	if e.cfg.Frozen {
		return Operated{}, ErrFrozen
	}
	return callQueue(ctx, e, id, func(q *queueRuntime, done func(Operated, error)) {
		switch {
		case q.dispatch.Traits().KeepsMessages:
			done(Operated{}, ErrStream)
		case len(o.Numbers) > MaxOperated || (o.To != nil && e.cfg.DeadLetter == nil):
			done(Operated{}, ErrUnavailable)
		default:
			q.upToDate()
			numbers := slices.Compact(slices.Sorted(slices.Values(o.Numbers)))
			op := &operation{e: e, id: id, Operation: o, left: numbers}
			q.operations++
			op.done = func() {
				q.operations--
				done(op.result, nil)
			}
			op.advance()
		}
	})
}

// operation is an Operation in progress.
type operation struct {
	Operation
	e        *Engine
	id       queue.ID
	left     []uint64 // the remaining message numbers, ascending
	inFlight int
	bytes    int
	memory   moveMemory
	result   Operated
	done     func()
}

// advance starts moving or dropping the next messages, up to the in-flight limits. It finishes the operation when all messages are handled
// and the result is committed.
func (o *operation) advance() {
	o.memory.short, o.memory.waiting = false, false
	if q := o.e.queues[o.id]; q != nil && len(o.left) > 0 {
		q.msgs.IndexLeaving() // a message that a consumer has just settled is still stored, and must not look ready
	}
	for len(o.left) > 0 && o.inFlight < movesAhead && o.bytes < dlx.MaxBytesInFlight {
		number := o.left[0]
		q := o.e.resumable(o.id)
		if q == nil { // the queue was deleted
			o.left = nil
			break
		}
		if o.Letters {
			o.takeDeadLetter(q, number)
		} else {
			o.take(q, number)
		}
		if o.memory.short {
			break
		}
		o.left = o.left[1:]
	}
	o.releaseUnused()
	if o.inFlight == 0 && len(o.left) == 0 {
		o.closeMemory()
		o.e.control.afterCommit(o.done)
		o.e.loop.Wake()
	}
}

// take moves or drops one message.
func (o *operation) take(q *queueRuntime, seq uint64) {
	it, ok := o.e.store.Lookup(q.id, seq)
	restoreDelay := q.msgs.CancelDelay(seq) // an operator can move or drop a message during its retry delay
	switch {
	case q.msgs.IsUnacked(seq), q.msgs.IsReturning(seq):
		o.result.Held++
	case !ok || q.msgs.Taken(seq): // the message is gone, or its settlement is in flight
	case o.To == nil:
		o.result.Done++
		q.msgs.Delete(it)
	default:
		sent := o.send(q, Dead{}, &it, func(bytes int) { q.msgs.BeginMove(it, bytes) }, func(err error) { o.moved(it, err) })
		if !sent {
			restoreDelay()
		}
	}
}

// takeDeadLetter moves or drops a pending dead-lettered message, which may already be in flight to its targets.
func (o *operation) takeDeadLetter(q *queueRuntime, number uint64) {
	dead, ok := q.deadLetters.Lookup(number)
	if !ok {
		return
	}
	if !q.deadLetters.BeginMove(number) {
		o.result.Held++
		return
	}
	end := func(err error) {
		if err != nil {
			q.deadLetters.EndMove(number)
			o.fail(err)
			return
		}
		o.result.Done++
		outcome := queue.DeadLetterConfirmed
		if o.To == nil {
			outcome = queue.DeadLetterByOperator
		}
		o.e.control.EndDeadLetter(q.id, number, outcome)
		o.e.control.afterCommit(func() { q.deadLetters.EndMove(number) })
	}
	if o.To == nil {
		end(nil)
		return
	}
	if !o.send(q, Dead{Reason: dead.Reason, Died: dead.Died}, &dead.Item, func(int) {}, end) {
		q.deadLetters.EndMove(number)
	}
}

// send routes a message, and returns false if the message cannot be read or must wait for memory. Otherwise the "then" callback
// later receives the result, on the engine's goroutine.
func (o *operation) send(q *queueRuntime, d Dead, it *queue.Item, begin func(bytes int), then func(error)) (sent bool) {
	m, _, err := o.e.store.Message(it)
	if err != nil {
		o.fail(err)
		return false
	}
	size := m.PayloadSize()
	fits := o.reserve(q.settings.VHost, size)
	if !fits {
		return false
	}
	begin(len(m.Body))
	m.Unpin()
	o.inFlight++
	o.bytes += size
	d.Message, d.To = m, o.To
	o.e.router.send(&q.settings, d, func(err error) {
		o.e.loop.Post(func() {
			o.inFlight--
			o.bytes -= size
			o.releaseUnused()
			then(err)
			o.advance()
		})
	})
	return true
}

func (o *operation) fail(err error) {
	o.result.Failed++
	if o.result.Failed == 1 {
		o.result.Cause = err.Error()
	}
}

// moved handles the result of a move.
func (o *operation) moved(it queue.Item, err error) {
	q := o.e.queues[o.id]
	if q == nil {
		return
	}
	if !q.msgs.EndMove(it, err == nil) {
		return
	}
	if err != nil {
		o.fail(err)
		return
	}
	o.result.Done++
}

// moveMemory charges the messages that one operation is moving to the node's budget. Like dead-lettered messages, they count as
// budget.Publishing.
type moveMemory struct {
	account *budget.Account // nil until the first message is read
	short   bool            // the next message did not fit, so the operation has paused
	waiting bool            // the budget will resume the operation
}

// reserve takes memory for one more message. If that fails, the message must stay in its queue. The operation then resumes when a message
// in flight has its result. If no message is in flight, it resumes when the budget has granted the memory.
func (o *operation) reserve(vhost string, size int) bool {
	m := &o.memory
	if m.account == nil {
		m.account = o.e.cfg.Memory.Account(budget.Publishing, vhost)
		o.e.moves[m] = struct{}{}
	}
	missing := int64(o.bytes+size) - m.account.Held()
	switch {
	case missing <= 0: // the memory was granted during a pause
	case o.inFlight > 0:
		m.short = !m.account.TryAcquire(missing)
	default:
		m.account.Set(0) // operations that held memory while waiting could deadlock
		m.waiting = !m.account.Request(int64(size), func() { o.e.loop.Post(o.advance) })
		m.short = m.waiting
	}
	return !m.short
}

// releaseUnused returns the memory that no message in flight needs.
func (o *operation) releaseUnused() {
	if !o.memory.waiting { // during a wait, the account may already hold the grant for the next message
		o.memory.account.Set(int64(o.bytes))
	}
}

func (o *operation) closeMemory() {
	o.memory.account.Close()
	delete(o.e.moves, &o.memory)
}
