package leader

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

const (
	// lettersAhead and letterBytesAhead bound the dead letters of a queue that are
	// on their way at once.
	lettersAhead     = 256
	letterBytesAhead = 1 << 20
	// linesBytes bounds the lines of those of a queue whose targets are known to be full, and
	// which others overtake: beyond it the others wait as well.
	linesBytes = 32 << 20
	// The first and the longest pause before one that failed is tried again.
	firstLetterPause = 100 * time.Millisecond
	lastLetterPause  = 5 * time.Second
	// lettersWarning is how often a queue whose dead letters fail is complained about.
	lettersWarning = time.Minute
	// partingTime is how long a deleted queue waits for its dead letters.
	partingTime = 30 * time.Second
)

// underwayBytes bounds the dead letters of a node that are on their way at once. Each queue may have one beyond it, so
// that those whose targets do not answer hold up no others.
const underwayBytes = 64 << 20

// Underway counts the bytes of dead letters on their way. The zero value is ready, for any goroutine.
type Underway struct{ bytes atomic.Int64 }

func (u *Underway) full() bool { return u.bytes.Load() >= underwayBytes }

// carry counts a letter until done is called for the last time.
func (u *Underway) carry(size int, done func(error)) func(error) {
	u.bytes.Add(int64(size))
	return func(err error) {
		if _, waits := errors.AsType[*Silent](err); !waits {
			u.bytes.Add(-int64(size))
		}
		done(err)
	}
}

// letters are a queue's dead letters on their way. What is pending is in the log:
// a new leader sends again what this one did not see arrive.
type letters struct {
	pending uint64 // in the state
	after   uint64 // the highest number that was sent
	flying  int    // sent, and not answered
	bytes   int    // of those
	failing []*letter
	full    map[way]*lineup     // where there is no room
	detours detours             // around those
	moving  map[uint64]struct{} // an operator moves or drops them
	warned  time.Time           // that they fail
}

// letter is one that is tried again.
type letter struct {
	queue.DeadLetter
	safe   []queue.ID // the targets that have it
	left   []way      // out, when it was sent last, for they are full
	silent []way      // which have not answered for long
	aside  bool       // it was sent, and does not count as flying any more, for some are silent
	hops   uint8
	tries  int
	due    time.Time
}

// sendLetters sends what there is room for.
func (e *Engine) sendLetters(q *served) {
	l := &q.letters
	if e.bury == nil || l.pending == 0 {
		return
	}
	e.sendAgain(q)
	e.sendParked(q)
	for l.room() && !e.crowded(l) && l.lined() < linesBytes {
		var list []queue.DeadLetter
		e.cfg.Log.Locked(func(st *queue.State) {
			if sq := st.Queue(q.id); sq != nil {
				list = sq.DeadLetters(l.after, min(64, lettersAhead-l.flying-len(l.failing)))
			}
		})
		if len(list) == 0 {
			return
		}
		for i := range list {
			if !l.room() || e.crowded(l) {
				return
			}
			l.after = list[i].Number
			if !e.sendLetter(q, &letter{DeadLetter: list[i]}, way{}) {
				return
			}
		}
	}
}

func letterPause(tries int) time.Duration {
	return min(firstLetterPause<<min(tries, 10), lastLetterPause)
}

func (l *letters) room() bool {
	return l.flying+len(l.failing) < lettersAhead && l.bytes < letterBytesAhead
}

// crowded tells whether a queue's next letter has to wait for an answer to one before.
func (e *Engine) crowded(l *letters) bool { return l.flying > 0 && e.cfg.Underway.full() }

// sendAgain sends those that failed and have waited.
func (e *Engine) sendAgain(q *served) {
	l := &q.letters
	now := time.Now()
	waiting := l.failing[:0]
	var due []*letter
	for _, m := range l.failing {
		if m.due.After(now) {
			waiting = append(waiting, m)
			e.lookBy(q, m.due)
			continue
		}
		due = append(due, m)
	}
	clear(l.failing[len(waiting):])
	l.failing = waiting
	for i, m := range due {
		if e.crowded(l) {
			l.failing = append(l.failing, due[i:]...)
			return
		}
		if _, ok := e.pendingLetter(q.id, m.Number); ok { // no operator has moved it
			e.sendLetter(q, m, way{})
		}
	}
}

// pendingLetter finds a dead letter that is not known to be safe.
func (e *Engine) pendingLetter(id queue.ID, number uint64) (letter queue.DeadLetter, ok bool) {
	e.cfg.Log.Locked(func(s *queue.State) {
		if sq := s.Queue(id); sq != nil {
			if list := sq.DeadLetters(number-1, 1); len(list) > 0 && list[0].Number == number {
				letter, ok = list[0], true
			}
		}
	})
	return letter, ok
}

// sendLater lets a letter wait before it is sent again.
func (e *Engine) sendLater(q *served, m *letter) {
	m.due = time.Now().Add(letterPause(m.tries))
	m.tries++
	q.letters.failing = append(q.letters.failing, m)
	e.lookBy(q, m.due)
}

// sendLetter sends one, out of a line unless that is of no target; false when it cannot be read.
// One that an operator moves is left to that, and looked at again later.
func (e *Engine) sendLetter(q *served, m *letter, line way) bool {
	if _, moving := q.letters.moving[m.Number]; moving {
		if from := q.letters.full[line]; from != nil {
			from.flying--
		}
		e.sendLater(q, m)
		return true
	}
	message, _, err := e.cfg.Log.Message(m.Ref)
	if err != nil {
		e.logger.Error("cannot read a dead-lettered message from the log", "queue", q.id, "number", m.Number, "error", err)
		e.fail(err)
		return false
	}
	m.hops, m.aside = message.Hops, false
	size := len(message.Body) + len(message.Properties)
	q.letters.flying++
	q.letters.bytes += size
	dead := Dead{Reason: m.Reason, Died: m.Died, Message: message, Safe: m.safe, Avoid: q.letters.avoid(m, line)}
	e.bury(q.settings, dead, func(err error) {
		e.inbox.post(func() { e.arrivedLetter(q, m, size, line, err) })
	})
	return true
}

// arrivedLetter hears what became of one.
func (e *Engine) arrivedLetter(q *served, m *letter, size int, from way, err error) {
	if e.queues[q.id] != q {
		return
	}
	l := &q.letters
	e.look(q)
	silent, waits := errors.AsType[*Silent](err)
	if !m.aside {
		l.flying--
		l.bytes -= size
		l.full[from].landed(from, err)
	}
	l.await(m, silent)
	if m.aside = waits; waits {
		return
	}
	l.detours.back(m.left)
	if err == nil {
		e.control.settle(q.id, lettered, m.Number, 0)
		return
	}
	if now := time.Now(); now.Sub(l.warned) > lettersWarning {
		l.warned = now
		e.logger.Warn("dead-lettering is delayed; retrying", "vhost", q.settings.VHost, "queue", q.settings.Name,
			"dead_letter_exchange", q.settings.DeadLetterExchange, "pending", l.pending, "error", err)
	}
	if e.refused(q, m, err) {
		return
	}
	e.sendLater(q, m)
}

// part forgets a deleted queue once its dead letters are safe, or at last.
func (e *Engine) part(q *served) {
	q.stalled = false
	e.sendLetters(q)
	late := !time.Now().Before(q.parting)
	if !late && (q.letters.pending > 0 || q.leaving > 0) {
		e.lookBy(q, q.parting)
		return
	}
	if late {
		e.logger.Warn("queue deleted with undelivered dead-lettered messages, which are dropped", "vhost", q.settings.VHost, "queue", q.settings.Name, "messages", q.letters.pending)
	}
	q.parting = time.Now().Add(partingTime) // asked for once in a while
	e.control.ask(queue.Forget{Queue: q.id}, nil)
}
