package leader

import (
	"context"
	"errors"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

// MaxOperated is how many messages one Operation may name.
const MaxOperated = 1000

// movesAhead limits the messages that one Operation has in flight. maxDeadLetterBytesInFlight also applies.
const movesAhead = 64

// Destination is where an operator moves a message. It is routed like a publish, and is
// otherwise as it was. The zero Destination is where a message goes by itself: one that is
// delayed goes there now.
type Destination struct {
	Queue    string // of the same vhost; or
	Exchange string // with Key, if HasKey, and else its own routing key; or
	Key      string
	HasKey   bool
	Back     bool // the queue in which it died last
}

// Operation is what becomes of single messages at an operator's word.
type Operation struct {
	Numbers []uint64
	Letters bool         // of pending dead letters
	To      *Destination // nil: they are dropped, and do not go to a dead-letter exchange
}

// Operated says what became of them. What is not counted was not there.
type Operated struct {
	Done   uint64
	Held   uint64 // consumers have them, or they are being moved already: they stay
	Failed uint64 // could not be moved, and stay
	Cause  string // why the first of those could not
}

// ErrNotMoved says why a message that an operator moves stays in its queue.
var ErrNotMoved = errors.New("not moved")

// Operate drops messages that nobody holds, or moves them: they leave their queue when
// they are safe in another. When the leadership ends meanwhile, some of them may be in both.
func (e *Engine) Operate(ctx context.Context, id queue.ID, o Operation) (Operated, error) {
	results := make(chan Operated, 1)
	r := e.call(ctx, func(done func(reply)) {
		e.takenOver(func() {
			switch q := e.runtimeOf(id); {
			case q == nil:
				done(reply{err: ErrNoQueue})
			case q.stream:
				done(reply{err: ErrStream})
			case len(o.Numbers) > MaxOperated || (o.To != nil && e.deadLetter == nil):
				done(reply{err: ErrUnavailable})
			default:
				e.upToDate(q)
				numbers := slices.Compact(slices.Sorted(slices.Values(o.Numbers)))
				op := &operation{e: e, id: id, Operation: o, left: numbers}
				op.done = func() {
					results <- op.result
					done(reply{})
				}
				op.goOn()
			}
		})
	})
	if r.err != nil {
		return Operated{}, r.err
	}
	return <-results, nil
}

// operation is one that is being carried out.
type operation struct {
	Operation
	e        *Engine
	id       queue.ID
	left     []uint64 // numbers, ascending
	inFlight int
	bytes    int
	result   Operated
	done     func()
}

// goOn starts on the next messages, up to the in-flight limits. It finishes the operation when all messages are
// handled and the result is committed.
func (o *operation) goOn() {
	if len(o.left) > 0 {
		o.e.noteLeaving() // a message that a consumer has just settled is still in the state
	}
	for len(o.left) > 0 && o.inFlight < movesAhead && o.bytes < maxDeadLetterBytesInFlight {
		number := o.left[0]
		o.left = o.left[1:]
		q := o.e.runtimeOf(o.id)
		if q == nil { // deleted, with all that is in it
			o.left = nil
			break
		}
		if o.Letters {
			o.takeDeadLetter(q, number)
		} else {
			o.take(q, number)
		}
	}
	if o.inFlight == 0 && len(o.left) == 0 {
		o.e.control.then = append(o.e.control.then, o.done)
		o.e.inbox.wake()
	}
}

// take deals with a message.
func (o *operation) take(q *queueRuntime, seq uint64) {
	it, ok := queue.Item{}, false
	o.e.cfg.Log.Locked(func(s *queue.State) {
		if sq := s.Queue(q.id); sq != nil {
			it, ok = sq.Lookup(seq)
		}
	})
	until, waits := q.retries.until[seq]
	delete(q.retries.until, seq) // an operator does not wait
	switch {
	case q.isUnacked(seq), q.gone[seq]: // or its requeue is in flight
		o.result.Held++
	case !ok || q.taken(seq): // or its settlement is in flight
	case o.To == nil:
		o.result.Done++
		q.gone[seq] = false // nobody gets it before that is committed
		o.e.kill(q, deleted, it)
	default:
		sent := o.send(q, Dead{}, &it, func(bytes int) { q.setAside(it, bytes) }, func(err error) { o.moved(it, err) })
		if waits && !sent {
			q.retries.until[seq] = until
		}
	}
}

// takeDeadLetter moves or drops a pending dead-lettered message, which may already be in flight to its targets.
func (o *operation) takeDeadLetter(q *queueRuntime, number uint64) {
	dead, ok := o.e.pendingDeadLetter(q.id, number)
	if !ok {
		return
	}
	if _, moving := q.deadLetters.moving[number]; moving { // this was asked for before
		o.result.Held++
		return
	}
	begin := func(int) {
		if q.deadLetters.moving == nil {
			q.deadLetters.moving = make(map[uint64]struct{})
		}
		q.deadLetters.moving[number] = struct{}{}
	}
	end := func(err error) {
		if err != nil {
			delete(q.deadLetters.moving, number)
			o.fail(err)
			return
		}
		o.result.Done++
		outcome := queue.DeadLetterConfirmed
		if o.To == nil {
			outcome = queue.DeadLetterByOperator
		}
		o.e.control.endDeadLetter(q.id, number, outcome)
		o.e.control.then = append(o.e.control.then, func() { delete(q.deadLetters.moving, number) })
	}
	if o.To == nil {
		begin(0)
		end(nil)
		return
	}
	o.send(q, Dead{Reason: dead.Reason, Died: dead.Died}, &dead.Item, begin, end)
}

// send passes a message on, if it can be read; then hears on the engine's goroutine what became of it.
func (o *operation) send(q *queueRuntime, d Dead, it *queue.Item, begin func(bytes int), then func(error)) (sent bool) {
	m, _, err := o.e.readMessage(it)
	if err != nil {
		o.fail(err)
		return false
	}
	begin(len(m.Body))
	size := m.PayloadSize()
	o.inFlight++
	o.bytes += size
	d.Message, d.To = m, o.To
	o.e.deadLetter(q.settings, d, func(err error) {
		o.e.inbox.post(func() {
			o.inFlight--
			o.bytes -= size
			then(err)
			o.goOn()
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

// moved settles a message that is safe elsewhere, or puts it back.
func (o *operation) moved(it queue.Item, err error) {
	q := o.e.queues[o.id]
	if q == nil {
		return
	}
	h, ok := q.removeUnacked(q.aside, it.Seq)
	if !ok {
		return
	}
	if err == nil {
		o.result.Done++
		q.gone[it.Seq] = false
		o.e.end(q, moved, it.Seq, h.bytes)
		return
	}
	o.fail(err)
	if q.hasTTL() {
		o.e.comeBack(q, []queue.Range{{First: it.Seq, Last: it.Seq}})
	} else {
		q.putBack(it.Seq, it.Priority)
	}
	o.e.schedule(q)
}

// setAside keeps a ready message from consumers while it is moved. It does not count as
// delivered: no other one has been overtaken by it.
func (q *queueRuntime) setAside(it queue.Item, bytes int) {
	if q.aside == nil {
		q.aside = &sub{q: q}
	}
	q.unacked[it.Seq] = unackedMessage{s: q.aside, bytes: bytes, priority: it.Priority}
	q.allAway.Add(1)
	q.unackedBytes += uint64(bytes)
	q.aside.unacked++
}
