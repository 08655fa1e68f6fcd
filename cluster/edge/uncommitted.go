package edge

import (
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
)

// Uncommitted counts, for each target, the deliveries that clients have acknowledged, rejected or requeued without a commit so far. It also
// has those outcomes committed without further gathering. Requeues that the broker caused do not count, because a leader requeues the
// messages of an exited node anyway.
func (e *Edge) Uncommitted() map[Target]int {
	counts := make(map[Target]int)
	for _, a := range e.allAttachments() {
		a.countUncommitted(counts)
	}
	return counts
}

func (a *attachment) countUncommitted(counts map[Target]int) {
	target := a.target
	count := func(answer leader.Outcome, spans []leader.Span) {
		if answer == leader.Unseen || answer == leader.Interrupt {
			return
		}
		for _, span := range spans {
			counts[target] += int(span.Last - span.First + 1)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, u := range a.unsettled {
		count(u.Answer, u.Spans)
	}
	for _, s := range a.subs {
		if a == a.e.relocations.waiting {
			target = s.departure.from
		}
		for answer, spans := range s.outcomes {
			count(leader.Outcome(answer), spans)
		}
		for _, u := range s.modified {
			count(u.Answer, u.Spans)
		}
		s.hurry()
	}
}

// Publishing lists the targets that have yet to respond to a publish that arrived at or before t.
func (e *Edge) Publishing(t time.Time) (targets []Target) {
	e.mu.RLock()
	sessions := slices.Collect(maps.Values(e.sessions))
	e.mu.RUnlock()
	for _, s := range sessions {
		if s.hasPublishesUpTo(t) {
			targets = append(targets, s.target)
		}
	}
	return targets
}
