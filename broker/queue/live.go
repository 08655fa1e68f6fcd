package queue

import (
	"cmp"
	byIndex "container/heap"
	"slices"
	"sort"

	"github.com/warrenmq/warren/broker/queue/internal/retained"
)

// LiveEntries calls yield, in index order, for each entry in [first, last] that holds an unsettled message, a scheduled
// or retained message, or a pending dead letter. The ordinals are sorted and unique, and their slice is reused between calls.
// Iteration stops when yield returns false. The callback must not access the state.
//
// It costs O(nonempty queues + dead letter runs + results). Callers that hold a lock should request few entries at a
// time.
func (s *State) LiveEntries(first, last uint64, yield func(index uint64, ordinals []uint32) bool) {
	found := s.stretches(first, last)
	byIndex.Init(&found)
	var ordinals []uint32
	for len(found) > 0 {
		index := found[0].index
		ordinals = ordinals[:0]
		for len(found) > 0 && found[0].index == index {
			ordinals = found[0].ordinals(ordinals)
			if found[0].next(last) {
				byIndex.Fix(&found, 0)
			} else {
				byIndex.Pop(&found)
			}
		}
		if !slices.IsSortedFunc(ordinals, compareStrictly) { // if several queues share the entry, the ordinals may be repeated or out of order
			ordinals = sortedUnique(ordinals)
		}
		if !yield(index, ordinals) {
			return
		}
	}
}

// sortedUnique sorts ordinals in place and removes repetitions. After a fanout, the same dense range repeats once per queue. Marking such
// ordinals in a table takes linear time.
func sortedUnique(ordinals []uint32) []uint32 {
	highest := uint64(slices.Max(ordinals))
	if highest > 4*uint64(len(ordinals)) {
		slices.Sort(ordinals)
		return slices.Compact(ordinals)
	}
	present := make([]bool, highest+1)
	for _, o := range ordinals {
		present[o] = true
	}
	ordinals = ordinals[:0]
	for o, found := range present {
		if found {
			ordinals = append(ordinals, uint32(o))
		}
	}
	return ordinals
}

// compareStrictly makes slices.IsSortedFunc require strictly increasing numbers.
func compareStrictly(a, b uint32) int {
	if a == b {
		return -1
	}
	return cmp.Compare(a, b)
}

// stretch is a cursor over a queue's runs, or over a single run of dead letters. It reads packed chunks without unpacking them. Many
// cursors advance in turn, so they would keep packing each other's chunks.
type stretch struct {
	list   *list // nil for a single run of dead letters
	at     position
	chunk  *chunk
	packed *packedCursor // set instead of chunk and at.run while the cursor is in a packed chunk
	index  uint64

	schedule *schedule       // set for a cursor over scheduled messages; "at" then indexes the schedule's pages, and list and chunk are nil
	retained *retained.Index // set for retained messages; only index is then used
}

// stretches returns cursors over the messages in log entries [first, last]. A cursor must advance in log order, so one cursor can cover a
// queue's list or schedule. Dead letters are not in log order, so each run of them needs its own cursor.
func (s *State) stretches(first, last uint64) stretches {
	found := s.retainedStretches(s.txs.stretches(first, last), first, last)
	for _, q := range s.holding {
		if at, ok := q.list.from(first); ok && at.index <= last {
			found = append(found, at)
		}
		if at, ok := q.schedule.stretchFrom(first); ok && at.index <= last {
			found = append(found, at)
		}
		for _, c := range q.dead.chunks {
			found = c.appendStretches(found, first, last)
		}
	}
	return found
}

// appendStretches appends a separate cursor for each of the chunk's runs in log entries [first, last].
func (c *chunk) appendStretches(found stretches, first, last uint64) stretches {
	for i := range c.runs {
		if index := c.runs[i].index; index >= first && index <= last {
			found = append(found, stretch{at: position{run: i}, chunk: c, index: index})
		}
	}
	if p := c.packed; p != nil && p.maxIndex >= first && p.minIndex <= last {
		at := p.cursor()
		for more := true; more; more = at.next() {
			if index := at.run.index; index >= first && index <= last {
				found = append(found, stretch{packed: new(at), index: index})
			}
		}
	}
	return found
}

// from returns a cursor at the earliest run whose log index is at least the given one. The list must be in log order.
func (l *list) from(first uint64) (stretch, bool) {
	at := sort.Search(len(l.chunks), func(i int) bool { return l.chunks[i].end().index >= first })
	if at == len(l.chunks) {
		return stretch{}, false
	}
	s := stretch{list: l, at: position{chunk: at}}
	s.enterChunk()
	if c := s.chunk; c != nil {
		s.at.run = sort.Search(len(c.runs), func(i int) bool { return c.runs[i].index >= first })
	}
	for s.run().index < first {
		s.packed.next()
	}
	s.index = s.run().index
	return s, true
}

// enterChunk moves the cursor to the first run of the chunk s.at.chunk.
func (s *stretch) enterChunk() {
	s.at.run, s.chunk, s.packed = 0, s.list.chunks[s.at.chunk], nil
	if p := s.chunk.packed; p != nil {
		s.chunk, s.packed = nil, new(p.cursor())
	}
}

// run returns the current run. Its field live is not valid.
func (s *stretch) run() *run {
	if s.packed != nil {
		return &s.packed.run
	}
	return &s.chunk.runs[s.at.run]
}

// next advances to the queue's next run. It does not go beyond the given entry index.
func (s *stretch) next(last uint64) (ok bool) {
	if s.retained != nil && s.index < last {
		s.index, ok = s.retained.FirstLive(s.index+1, last)
		return ok
	}
	if s.schedule != nil {
		return s.nextScheduled(last)
	}
	if s.list == nil {
		return false
	}
	switch {
	case s.packed != nil && s.packed.next():
	case s.chunk != nil && s.at.run+1 < len(s.chunk.runs):
		s.at.run++
	case s.at.chunk+1 < len(s.list.chunks):
		s.at.chunk++
		s.enterChunk()
	default:
		return false
	}
	s.index = s.run().index
	return s.index <= last
}

// ordinals appends the ordinals of the run's unsettled messages.
func (s *stretch) ordinals(ordinals []uint32) []uint32 {
	if s.retained != nil {
		return s.retained.AppendOrdinals(ordinals, s.index)
	}
	if s.schedule != nil {
		return append(ordinals, s.scheduledRecord().ordinal)
	}
	if at := s.packed; at != nil {
		for n := range at.run.count {
			if !at.settledAt(n) {
				ordinals = append(ordinals, at.run.ordinal+n)
			}
		}
		return ordinals
	}
	c := s.chunk
	r := &c.runs[s.at.run]
	x := c.extra(s.at.run)
	settled := x != nil && x.settled != nil
	for n := range r.count {
		if !settled || !x.settled.Has(uint32(r.first-x.base)+n) {
			ordinals = append(ordinals, r.ordinal+n)
		}
	}
	return ordinals
}

// stretches is a heap of cursors, ordered by entry index.
type stretches []stretch

func (s stretches) Len() int           { return len(s) }
func (s stretches) Less(i, j int) bool { return s[i].index < s[j].index }
func (s stretches) Swap(i, j int)      { s[i], s[j] = s[j], s[i] }
func (s *stretches) Push(x any)        { *s = append(*s, x.(stretch)) }
func (s *stretches) Pop() any {
	old := *s
	x := old[len(old)-1]
	*s = old[:len(old)-1]
	return x
}
