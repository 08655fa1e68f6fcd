package queue

// Totals are sums over all queues of a group, kept up with every entry: to know them
// costs the same however many queues there are.
type Totals struct {
	Messages    uint64 // unsettled ones
	Bytes       uint64 // of them, as exact as Queue.Bytes
	DeadLetters uint64 // pending ones
	Unfinished  uint64 // queues that are only coming or going: they have no settings yet, or are sealed

	Scheduled, ScheduledBytes uint64 // not part of Messages and Bytes

	DeduplicationIDs uint64 // in all windows
}

func (t *Totals) add(q *Queue) {
	t.Messages += q.messages
	t.Bytes += q.bytes
	t.DeduplicationIDs += q.DeduplicationIDs()
	t.Scheduled += q.Scheduled()
	t.ScheduledBytes += q.ScheduledBytes()
	t.DeadLetters += q.dead.messages
	if q.unfinished() {
		t.Unfinished++
	}
}

func (t *Totals) remove(q *Queue) {
	t.Messages -= q.messages
	t.Bytes -= q.bytes
	t.DeduplicationIDs -= q.DeduplicationIDs()
	t.Scheduled -= q.Scheduled()
	t.ScheduledBytes -= q.ScheduledBytes()
	t.DeadLetters -= q.dead.messages
	if q.unfinished() {
		t.Unfinished--
	}
}

// count takes a queue into the sums that is new, or was taken out of them to be changed.
func (s *State) count(q *Queue) {
	s.totals.add(q)
	if q.messages+q.dead.messages+q.Scheduled() > 0 {
		s.holding.add(q)
	} else {
		s.holding.remove(q)
	}
}

// holding are the queues that have messages or dead letters, in no order: most of many have none.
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

// QueueCount is how many queues the group has.
func (s *State) QueueCount() int { return len(s.queues) }

// Totals returns the sums over the group's queues.
func (s *State) Totals() Totals { return s.totals }

// Applies is how many entries this State has applied: while it is the same, so is all else.
func (s *State) Applies() uint64 { return s.applies }
