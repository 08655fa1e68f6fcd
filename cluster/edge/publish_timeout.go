package edge

import (
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
)

// expirePublishes fails the publishes that got no response within PublishTimeout. Otherwise, publishes to a group that has
// lost its majority would wait forever.
func (e *Edge) expirePublishes() {
	e.mu.RLock()
	sessions := slices.Collect(maps.Values(e.sessions))
	e.mu.RUnlock()
	before := time.Now().Add(-e.cfg.PublishTimeout)
	for _, s := range sessions {
		s.endTurnsWithoutLeader()
		if e.cfg.PublishTimeout >= 0 {
			s.failTimedOut(before)
		}
	}
}

// failTimedOut fails messages that arrived before the given time, if the target has had no reachable leader since then. Nothing times out
// while a leader is reachable, because that leader may just be waiting for free space. The exception is a moving queue's
// parked session, which never has a leader: a move may be stuck, so its messages time out by their age alone.
//
// A message fails only if its publisher can be notified (Receipt.MayFail). An unsent message is dropped, so republishing it creates no
// duplicate. A sent message is reported as failed but stays in flight, because it may already be stored. A publish that is blocked by the
// session's byte limit fails too, because messages without MayFail could keep the session full forever.
func (s *session) failTimedOut(before time.Time) {
	s.mu.Lock()
	if !s.busy() || !s.unserved(before) {
		s.mu.Unlock()
		return
	}
	var failed []confirm.Receipt
	for _, f := range s.flights {
		if f.begun.After(before) {
			continue
		}
		for i, r := range f.receipts {
			if r.MayFail {
				failed = append(failed, r)
				f.receipts[i] = confirm.Receipt{}
			}
		}
	}
	failed, dropped := s.drop(before, failed)
	news := len(failed) > 0 && !s.silent
	s.silent = s.silent || news
	s.mu.Unlock()
	if news && s.target.parked != 0 {
		s.e.logger.Warn("queue is moving to another group; nacking publishes", "queue", s.target.parked, "group", s.target.Group, "after", s.e.cfg.PublishTimeout)
	} else if news {
		s.e.logger.Warn("queue group has no reachable leader; nacking publishes", "group", s.target.Group, "after", s.e.cfg.PublishTimeout)
	}
	s.unconfirmed.failWaiters(before)
	s.unconfirmed.release(dropped)
	complete(failed, nil, ErrUnanswered)
}

// unserved reports whether the session has been without a leader since the given time. The caller holds mu.
func (s *session) unserved(before time.Time) bool {
	return (s.link == nil || s.link == idleLink) && !s.disconnectedAt.After(before)
}

// drop removes the timed-out, unsent messages that have MayFail set. It appends their receipts to "failed" and also returns the number of
// bytes removed. The caller holds mu.
func (s *session) drop(before time.Time, failed []confirm.Receipt) (_ []confirm.Receipt, bytes int) {
	if s.builder.Len() > 0 && !s.begun.After(before) {
		s.seal()
	}
	first := slices.IndexFunc(s.sealed, func(f *flight) bool { return !f.begun.After(before) && f.mayFail() })
	if first < 0 {
		return failed, 0
	}
	later := slices.Clone(s.sealed[first:])
	clear(s.sealed[first:])                                      // let the dropped batches be garbage collected
	s.sealed, s.seq = s.sealed[:first], s.seq-uint64(len(later)) // renumber the unsent batches, so that dropping one leaves no gap in the sequence
	for _, f := range later {
		if !f.begun.After(before) && f.mayFail() {
			var freed int
			failed, freed = f.removeFailable(failed)
			bytes += freed
			s.e.publishing.release(reservation{freed, f.memory.endTurn})
			f.memory = reservation{bytes: f.bytes}
		}
		if len(f.receipts) > 0 {
			s.seq++
			f.seq, f.batch = s.seq, queue.Renumber(f.batch, s.id, s.seq)
			s.sealed = append(s.sealed, f)
		}
	}
	return failed, bytes
}

func (f *flight) mayFail() bool {
	return slices.ContainsFunc(f.receipts, func(r confirm.Receipt) bool { return r.MayFail })
}

// removeFailable removes each message with MayFail set from the batch. It appends the receipts to "failed" and also returns the number of
// bytes removed.
func (f *flight) removeFailable(failed []confirm.Receipt) (_ []confirm.Receipt, bytes int) {
	var rest queue.Builder
	var receipts []confirm.Receipt
	err := rest.AddFrom(f.batch, func(ordinal uint32, m *queue.Message) bool {
		r := f.receipts[f.arrived(ordinal)]
		if r.MayFail {
			failed = append(failed, r)
			bytes += messageBytes(m)
			return false
		}
		receipts = append(receipts, r)
		return true
	})
	if err != nil {
		panic("edge: cannot decode own batch: " + err.Error())
	}
	if len(receipts) == 0 {
		bytes = f.bytes
	}
	f.receipts, f.bytes = receipts, f.bytes-bytes
	if len(receipts) > 0 {
		ordinals := rest.Ordinals()
		f.batch = sealUnnumbered(&rest)
		f.arrival = arrivals(&rest, ordinals)
	}
	return failed, bytes
}
