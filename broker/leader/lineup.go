package leader

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Full is the error of a dead letter that a target does not take.
type Full struct {
	Target queue.ID
	Safe   []queue.ID // the targets that have it
	Err    error
}

func (f *Full) Error() string { return fmt.Sprintf("target queue with ID %d: %v", f.Target, f.Err) }

// Unwrap is what the target said.
func (f *Full) Unwrap() error { return f.Err }

// Silent says of a dead letter that is on its way which targets have not answered for long. They
// may still take it: it must not be sent again before they have.
type Silent struct{ Targets []queue.ID }

func (s *Silent) Error() string { return fmt.Sprintf("target queues %v are not responding", s.Targets) }

// way is where dead letters find no room: at a target, and for those that were passed on
// equally often. There may be room for those that were more often.
type way struct {
	target queue.ID
	hops   uint8
}

// lineup are the dead letters that wait for one way, in their order. The first is tried now
// and then; once it is taken the others follow, ever more at once.
type lineup struct {
	line
	flying  int
	allowed int // to fly
	tries   int // of the first, in vain
	silent  int // letters that its target has, and does not answer for: until then no other is sent
	due     time.Time
}

// landed hears of one that was sent out of the line, if it was, which is nil then.
func (u *lineup) landed(from way, err error) {
	if u == nil {
		return
	}
	u.flying--
	taken := err == nil
	if full, ok := errors.AsType[*Full](err); ok {
		taken = slices.Contains(full.Safe, from.target)
	} else if silent, ok := errors.AsType[*Silent](err); ok {
		taken = !slices.Contains(silent.Targets, from.target)
	}
	if taken {
		u.allowed, u.tries = min(u.allowed+1, lettersAhead), 0
	}
}

// lined is how many bytes the lines take.
func (l *letters) lined() (bytes int) {
	for _, line := range l.full {
		bytes += line.bytes
	}
	return bytes
}

// sendParked tries those again whose target was full.
func (e *Engine) sendParked(q *served) {
	l := &q.letters
	now := time.Now()
	for to, line := range l.full {
		if line.silent > 0 {
			continue
		}
		if line.due.After(now) {
			e.lookBy(q, line.due)
			continue
		}
		for line.flying < line.allowed && !line.empty() && l.room() && !e.crowded(l) {
			number, safe := line.take()
			dead, ok := e.pendingLetter(q.id, number)
			if !ok {
				continue
			}
			line.flying++
			if !e.sendLetter(q, &letter{DeadLetter: dead, safe: safe}, to) {
				return
			}
		}
		if line.empty() && line.flying == 0 && l.detours.open(to) {
			delete(l.full, to)
		}
	}
}

// park puts a letter that some targets have into the line for a way. Of those that were
// refused together, one moves the next try; those that left it out do not.
func (e *Engine) park(q *served, m *letter, safe []queue.ID, to way) {
	line := q.letters.line(to)
	line.add(m.Number, safe)
	first := line.first() == m.Number && !slices.Contains(m.left, to)
	if now := time.Now(); line.allowed == 0 || !line.due.After(now) && first {
		line.allowed = 1
		line.due = now.Add(letterPause(line.tries))
		line.tries++
	}
	e.lookBy(q, line.due)
}

// line returns that for a way, which others leave out from now on.
func (l *letters) line(to way) *lineup {
	line := l.full[to]
	if line == nil {
		line = &lineup{}
		if l.full == nil {
			l.full = make(map[way]*lineup)
		}
		l.full[to] = line
		l.detours.shut(to)
	}
	return line
}

// await notes who is silent about a letter that was sent, nil: nobody any more. The ways of those that have
// answered are tried again.
func (l *letters) await(m *letter, silent *Silent) {
	was := m.silent
	m.silent = nil
	if silent != nil {
		for _, target := range silent.Targets {
			to := way{target, m.hops}
			m.silent = append(m.silent, to)
			l.line(to).silent++
		}
	}
	for _, to := range was {
		line := l.full[to]
		if line.silent--; line.silent == 0 {
			line.allowed, line.due = max(line.allowed, 1), time.Time{}
		}
	}
}

// refused parks a letter that a target did not take.
func (e *Engine) refused(q *served, m *letter, err error) bool {
	full, ok := errors.AsType[*Full](err)
	if !ok {
		return false
	}
	e.park(q, m, full.Safe, way{full.Target, m.hops})
	return true
}

// avoid tells whoever passes m on which targets are full for it, but for the one whose turn it is.
func (l *letters) avoid(m *letter, turn way) func(queue.ID) bool {
	m.left = nil
	return func(target queue.ID) bool {
		to := way{target, m.hops}
		if to == turn || !l.detours.leaves(to) {
			return false
		}
		m.left = append(m.left, to)
		return true
	}
}
