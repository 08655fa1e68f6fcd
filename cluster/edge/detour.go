package edge

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
)

// A queue's publishes keep their order when it moves to another group. As soon as the edge learns of the move, from the definitions or from
// a batch that the old group has voided, it parks new publishes in a session that sends nothing. The voided messages go in front of them.
// When the old session has no message for the queue and the move has ended, all parked batches join the session of the queue's group.

// errRerouted means that a queue's publishes take another route than the one that the caller has looked up.
var errRerouted = errors.New("the queue's route has changed")

// detour holds the publishes of one moving queue.
type detour struct {
	from   Target
	parked *session
	voided time.Time // when the old group last voided a batch, or zero
	since  time.Time // when the old group voided the first of a series of attempts
	sealed bool      // whether the old session's open batch has been closed
}

const (
	// maxResendDelay limits the backoff for a group that keeps voiding a queue's batches.
	maxResendDelay = 500 * time.Millisecond
	// resendMemory is how long after a resend a voided batch continues the series.
	resendMemory = time.Second
)

// resend records that a detour has ended in the group that had voided its batches.
type resend struct {
	to        Target
	since, at time.Time // since is that of the detour
}

// resendDelay grows with the time for which the group has been voiding batches, so an ordinary hold stays at relocationRetry.
func (d *detour) resendDelay() time.Duration {
	return min(max(d.voided.Sub(d.since)/8, relocationRetry), maxResendDelay)
}

// noteVoided diverts a queue whose batch a group has voided. The caller holds mu.
func (e *Edge) noteVoided(id queue.ID, by Target) {
	d := e.divert(id, by)
	if d.voided = time.Now(); d.since.IsZero() {
		d.since = d.voided
	}
	if r := e.resends[id]; r.to == by && time.Since(r.at) < resendMemory {
		d.since = r.since
	}
	delete(e.resends, id)
}

// route returns the target whose session takes a queue's publishes. A route always comes from the cache, so Edge.Relocated sees it.
func (e *Edge) route(id queue.ID) (Target, bool) {
	for {
		e.mu.RLock()
		t, ok := e.targets[id]
		if d := e.detours[id]; d != nil {
			t, ok = d.parked.target, true
		}
		e.mu.RUnlock()
		if ok {
			return t, true
		}
		if t, ok = e.target(id); !ok || t.Group == 0 {
			return t, ok
		}
	}
}

// lockRouted locks s, unless one of the queues has been rerouted. The queues were routed to s after Edge.reroutes had the value routes.
func (s *session) lockRouted(to []queue.ID, routes uint64) bool {
	for s.mu.Lock(); s.e.reroutes.Load() != routes && s.target.Group != 0; s.mu.Lock() {
		s.mu.Unlock()
		routes = s.e.reroutes.Load()
		current, err := s.e.session(s.target)
		if err != nil || current != s || slices.ContainsFunc(to, func(id queue.ID) bool { t, _ := s.e.route(id); return t != s.target }) {
			return false
		}
	}
	return true
}

// divert parks a queue's further publishes. The caller holds mu.
func (e *Edge) divert(id queue.ID, from Target) *detour {
	d := e.detours[id]
	if d == nil {
		d = &detour{from: from, parked: newSession(e, Target{Group: from.Group, parked: id})}
		e.detours[id], e.sessions[d.parked.target] = d, d.parked
		e.reroutes.Add(1)
		e.relocations.signal()
	}
	return d
}

// resendVoided regroups the unconfirmed batches after the group has voided the first one, and with it all the others in flight.
func (s *session) resendVoided() (resent bool) {
	e := s.e
	s.mu.Lock()
	voided, away := s.voided, s.away
	s.voided, s.away = false, nil
	s.mu.Unlock()
	if !voided {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, id := range away {
		e.noteVoided(id, s.target)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seal()
	rest := slices.Concat(s.flights, s.sealed)
	s.seq, s.flights, s.sealed = s.flights[0].seq+queue.VoidedBatches-1, nil, nil
	for _, id := range away {
		var taken []*flight
		rest, taken = s.extract(rest, id)
		e.detours[id].parked.takeOver(s, taken, true)
	}
	s.appendBatches(rest)
	return true
}

// extract separates the messages for one queue from the others. A message that has further queues is in both results.
func (s *session) extract(batches []*flight, id queue.ID) (rest, taken []*flight) {
	for _, f := range batches {
		if !f.targets(id) {
			rest = append(rest, f)
			continue
		}
		receipts := slices.Clone(f.receipts)
		taken = append(taken, s.rebuild(f, func(i int, to []queue.ID) (only []queue.ID, r confirm.Receipt) {
			if !slices.Contains(to, id) {
				return nil, r
			}
			if only, r = []queue.ID{id}, receipts[i]; len(to) > 1 {
				r, receipts[i] = divideReceipt(r, only, without(to, id))
			}
			return only, r
		}))
		if others := s.rebuild(f, func(i int, to []queue.ID) ([]queue.ID, confirm.Receipt) { return without(to, id), receipts[i] }); others != nil {
			rest = append(rest, others)
		}
		s.release(f)
	}
	return rest, taken
}

func without(ids []queue.ID, id queue.ID) []queue.ID {
	if i := slices.Index(ids, id); i >= 0 {
		return slices.Concat(ids[:i], ids[i+1:])
	}
	return ids
}

// divideReceipt returns the receipts for two publishes that replace one.
func divideReceipt(r confirm.Receipt, first, second []queue.ID) (_, _ confirm.Receipt) {
	part, moved := r.Confirms.(*movedPart)
	if !moved {
		r = r.Split(2)
		return r, r
	}
	r.Confirms = part.Listener
	r = r.Split(2)
	other := r
	r.Confirms, other.Confirms = &movedPart{r.Confirms, part.message, first}, &movedPart{r.Confirms, part.message, second}
	return r, other
}

// rebuild returns an unnumbered batch with some messages of f, or nil if there are none. The batch is charged to s. choose gets a message's
// index in f.receipts and its queues.
func (s *session) rebuild(f *flight, choose func(i int, to []queue.ID) ([]queue.ID, confirm.Receipt)) *flight {
	var b queue.Builder
	part := &flight{begun: f.begun}
	err := b.AddRouted(f.batch, func(ordinal uint32, m *queue.Message, to []queue.ID) []queue.ID {
		to, r := choose(f.arrived(ordinal), to)
		if len(to) > 0 {
			part.receipts, part.bytes = append(part.receipts, r), part.bytes+messageBytes(m)
		}
		return to
	})
	if err != nil {
		panic("edge: cannot decode own batch: " + err.Error())
	}
	if len(part.receipts) == 0 {
		return nil
	}
	ordinals := b.Ordinals()
	part.batch = sealUnnumbered(&b)
	part.arrival, part.memory = arrivals(&b, ordinals), reservation{bytes: part.bytes}
	s.e.publishing.charge(part.bytes)
	s.unconfirmed.overdraw(part.bytes)
	return part
}

// targets reports whether the batch has a message for a queue.
func (f *flight) targets(id queue.ID) bool {
	commands, err := queue.Decode(f.batch)
	if err != nil {
		panic("edge: cannot decode own batch: " + err.Error())
	}
	return slices.ContainsFunc(commands[0].(queue.Publish).Sections, func(s queue.Section) bool { return slices.Contains(s.Queues, id) })
}

// takeOver adds another session's unsent batches to those of s, at their end or in front of them. The caller holds Edge.mu, which lets it
// lock two sessions.
func (s *session) takeOver(from *session, batches []*flight, inFront bool) {
	for _, f := range batches {
		from.unconfirmed.release(f.bytes)
		s.unconfirmed.overdraw(f.bytes)
	}
	s.mu.Lock()
	s.seal()
	if inFront {
		batches = slices.Concat(batches, s.sealed)
		s.seq, s.sealed = s.seq-uint64(len(s.sealed)), nil
	}
	s.appendBatches(batches)
	s.mu.Unlock()
	s.signal()
}

// appendBatches numbers batches, and queues them for sending. The caller holds mu.
func (s *session) appendBatches(batches []*flight) {
	for _, f := range batches {
		s.seq++
		again := *f // copy, because another goroutine may still be sending the original
		again.seq, again.batch = s.seq, queue.Renumber(f.batch, s.id, s.seq)
		s.sealed = append(s.sealed, &again)
	}
}

// drained reports whether the old session has no message for the queue left. The caller holds Edge.mu.
func (d *detour) drained(e *Edge, id queue.ID) bool {
	s := e.sessions[d.from]
	if s == nil {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !d.sealed {
		d.sealed = true
		s.seal()
		s.signal()
	}
	return !slices.ContainsFunc(slices.Concat(s.flights, s.sealed), func(f *flight) bool { return f.targets(id) })
}

// endDetour passes a queue's parked publishes on, if that is possible yet.
func (e *Edge) endDetour(id queue.ID) {
	e.mu.RLock()
	forgets := e.forgets
	e.mu.RUnlock()
	to, defined := e.cfg.Locate(id)
	moving := e.cfg.Moving != nil && e.cfg.Moving(id)
	e.mu.Lock()
	d := e.detours[id]
	// The old group may know of a move that this node's definitions lack, so it gets some time before the next attempt.
	undecided := defined && to == d.from && !d.voided.IsZero() && (moving || time.Since(d.voided) < d.resendDelay())
	if undecided || e.ended || e.forgets != forgets || !d.drained(e, id) {
		e.mu.Unlock()
		return
	}
	delete(e.detours, id)
	delete(e.sessions, d.parked.target)
	delete(e.targets, id)
	e.reroutes.Add(1)
	if !defined {
		e.mu.Unlock()
		d.parked.abandon()
		return
	}
	defer e.mu.Unlock()
	maps.DeleteFunc(e.resends, func(_ queue.ID, r resend) bool { return time.Since(r.at) >= resendMemory })
	if to == d.from && !d.voided.IsZero() {
		e.resends[id] = resend{to, d.since, time.Now()}
	}
	e.targets[id] = to
	e.sessionLocked(to).takeOver(d.parked, d.parked.takeUnsent(), false)
}

func (s *session) takeUnsent() (batches []*flight) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seal()
	batches, s.sealed = s.sealed, nil
	return batches
}
