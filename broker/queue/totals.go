package queue

import (
	"maps"
	"slices"
)

// Totals are sums over all queues of a group. They are updated with every entry, so reading them takes constant time.
type Totals struct {
	Messages    uint64 // unsettled messages
	Bytes       uint64 // sum of Queue.Bytes
	DeadLetters uint64 // pending dead letters
	Unfinished  uint64 // queues being created (no settings yet) or deleted (sealed)

	Scheduled, ScheduledBytes uint64 // not part of Messages and Bytes

	DeduplicationIDs uint64 // message IDs in all deduplication windows
}

func (t *Totals) add(q *Queue) {
	t.Messages += q.Messages()
	t.Bytes += q.Bytes()
	t.DeduplicationIDs += q.DeduplicationIDs()
	t.Scheduled += q.Scheduled()
	t.ScheduledBytes += q.ScheduledBytes()
	t.DeadLetters += q.dead.messages
	if q.unfinished() {
		t.Unfinished++
	}
}

func (t *Totals) remove(q *Queue) {
	t.Messages -= q.Messages()
	t.Bytes -= q.Bytes()
	t.DeduplicationIDs -= q.DeduplicationIDs()
	t.Scheduled -= q.Scheduled()
	t.ScheduledBytes -= q.ScheduledBytes()
	t.DeadLetters -= q.dead.messages
	if q.unfinished() {
		t.Unfinished--
	}
}

// count adds q to the totals and updates the set of nonempty queues. Call s.totals.remove before changing a queue, and count afterward.
func (s *State) count(q *Queue) {
	s.totals.add(q)
	s.setUnfinished(q.id, q.unfinished())
	if q.Messages()+q.dead.messages+q.Scheduled() > 0 {
		s.holding.add(q)
	} else {
		s.holding.remove(q)
	}
}

// holding is the unordered set of queues with messages or dead letters. It lets scans skip empty queues, which are the majority in a large
// group.
type holding []*Queue

func (h *holding) add(q *Queue) {
	if q.place == 0 {
		*h = append(*h, q)
		q.place = len(*h)
	}
}

func (h *holding) remove(q *Queue) {
	if q.place == 0 {
		return
	}
	last := len(*h) - 1
	(*h)[q.place-1], (*h)[last].place = (*h)[last], q.place
	(*h)[last], q.place = nil, 0
	*h = (*h)[:last]
}

func (q *Queue) unfinished() bool { return q.sealed || q.unconfigured() }

func (s *State) setUnfinished(id ID, unfinished bool) {
	switch {
	case unfinished && s.pending == nil:
		s.pending = map[ID]struct{}{id: {}}
	case unfinished:
		s.pending[id] = struct{}{}
	case s.pending != nil:
		if delete(s.pending, id); len(s.pending) == 0 {
			s.pending = nil // a map never shrinks
		}
	}
}

// Unfinished lists the queues that are being created or deleted, in ascending order. It does not visit other queues.
func (s *State) Unfinished() []ID { return slices.Sorted(maps.Keys(s.pending)) }

// QueueCount returns the number of queues in the group.
func (s *State) QueueCount() int { return len(s.queues) }

// Totals returns the sums over the group's queues.
func (s *State) Totals() Totals { return s.totals }

// Applies returns the number of entries applied by this State. If the number is unchanged, the state is also unchanged.
func (s *State) Applies() uint64 { return s.applies }
