package queue

import (
	"slices"

	"github.com/warrenmq/warren/broker/queue/internal/bitmap"
)

// A run is a range of consecutive messages from one queue and one log entry. Its first and last messages are always unsettled. Settling a
// message at either end shortens the run, so in-order settlement needs no bitmap. A run contains no pointers, so the garbage collector does
// not scan it.
type run struct {
	index   uint64 // log entry index
	at      int64  // when the entry was appended, Unix nanoseconds
	first   uint64 // sequence number of the first message
	ordinal uint32 // the first message's ordinal in its batch
	count   uint32 // number of messages, including settled ones
	live    uint32 // number of unsettled messages
	bytes   uint32 // size of the unsettled messages, as in Queue.Bytes; a proportional estimate after a partial settlement
}

func (r *run) last() uint64 { return r.first + uint64(r.count) - 1 }

// chunk is a short list of runs in sequence order. Chunking makes it cheap to remove a run from the middle of a long
// queue.
type chunk struct {
	runs   []run
	extras []*extra // either nil or parallel to the runs slice
	image  *packed  // a cached encoding of the runs of an unpacked chunk; every change of the runs must clear it
	packed *packed  // encoded form of the runs while the chunk is packed; see list.at

	// growing is set for a list's last chunk, from its creation until the next chunk is started. Such a chunk is never packed. Packing can
	// change the form of the last run, and whether list.extend merges a run with it must not differ between replicas.
	growing bool
}

const (
	spareRuns  = 8 // maximum capacity of an empty chunk that is kept for reuse
	sparseness = 4 // ratio of capacity to length at which a chunk is shrunk
)

func (c *chunk) last() uint64 { return c.end().last() }

func (c *chunk) push(r run, x *extra) {
	c.image = nil
	if n := len(c.runs); x != nil && n > 0 {
		if before := c.extra(n - 1); x.like(before) {
			before.shared = true
			x = before
		}
	}
	c.runs = append(c.runs, r)
	if c.extras == nil && x != nil {
		c.extras = make([]*extra, len(c.runs)-1, cap(c.runs))
	}
	if c.extras != nil {
		c.extras = append(c.extras, x)
	}
}

// extra returns the optional per-message data of run i, or nil if it has none.
func (c *chunk) extra(i int) *extra {
	if c.extras == nil {
		return nil
	}
	return c.extras[i]
}

// needExtra returns the per-message data of run i for modification, creating it if necessary.
func (c *chunk) needExtra(i int) *extra {
	c.image = nil
	if c.extras == nil {
		c.extras = make([]*extra, len(c.runs), cap(c.runs))
	}
	if c.extras[i] == nil {
		c.extras[i] = &extra{base: c.runs[i].first}
	}
	if c.extras[i].shared {
		c.extras[i] = c.extras[i].own(c.runs[i].first)
	}
	return c.extras[i]
}

// removed counts the messages and bytes that a settlement removed.
type removed struct {
	messages uint64
	bytes    uint64 // based on run.bytes, so possibly an estimate
}

// settle settles the messages in [first, last], starting at run i. It removes emptied runs and updates the list's counts. It returns true
// if the range may continue in the next chunk.
func (c *chunk) settle(i int, first, last uint64, total *removed, of *list) (more bool) {
	kept := i // runs[kept:i] is the gap left by removed runs
	more, c.image = true, nil
	for ; i < len(c.runs); i++ {
		r := &c.runs[i]
		if r.first > last {
			more = false
			break
		}
		from, to := max(first, r.first), min(last, r.last())
		sized, share := false, uint32(0)
		if c.extras != nil {
			sized, share = c.bytesIn(i, from, to)
		}
		n := c.settleIn(i, from, to)
		if !sized {
			share = uint32(uint64(r.bytes) * uint64(n) / uint64(r.live))
		}
		r.live -= n
		r.bytes -= share
		total.messages += uint64(n)
		total.bytes += uint64(share)
		of.owned.remove(c.extra(i), share)
		if r.live == 0 {
			of.owned.remove(c.extra(i), r.bytes)
			of.kinds.count(c.extra(i), -1)
			continue
		}
		if kept != i {
			c.runs[kept] = *r
			if c.extras != nil {
				c.extras[kept] = c.extras[i]
			}
		}
		c.tidy(kept)
		kept++
	}
	if kept != i {
		c.remove(kept, i)
	}
	return more
}

// bytesIn returns the total size of run i's unsettled messages in [first, last]. It returns false if the run does not track per-message
// sizes.
func (c *chunk) bytesIn(i int, first, last uint64) (sized bool, bytes uint32) {
	x := c.extra(i)
	if x == nil || x.details == nil || x.details.sizes == nil {
		return false, 0
	}
	r := &c.runs[i]
	total := uint64(0)
	if len(x.details.sizes) == 1 {
		total = uint64(x.details.sizes[0]) * uint64(c.liveIn(i, first, last))
	} else {
		for o := uint32(first - x.base); o <= uint32(last-x.base); o++ {
			if !x.settledAt(o) {
				total += uint64(x.details.sizes[o])
			}
		}
	}
	return true, uint32(min(total, uint64(r.bytes)))
}

// settleIn settles [first, last] within run i and returns the number of newly settled messages. The caller must update
// run.live.
func (c *chunk) settleIn(i int, first, last uint64) uint32 {
	r, x := &c.runs[i], c.extra(i)
	n := c.liveIn(i, first, last)
	switch {
	case first == r.first && last == r.last():
		return n
	case first == r.first:
		next := last + 1
		if x != nil && x.settled != nil {
			next = x.base + uint64(x.settled.NextMissing(uint32(next-x.base)))
		}
		gone := uint32(next - r.first)
		r.first, r.ordinal, r.count = next, r.ordinal+gone, r.count-gone
		return n
	case last == r.last():
		end := first - 1
		if x != nil && x.settled != nil {
			end = x.base + uint64(x.settled.PreviousMissing(uint32(end-x.base)))
		}
		r.count = uint32(end-r.first) + 1
		return n
	}
	x = c.needExtra(i)
	if x.settled == nil {
		x.settled = bitmap.New(uint32(r.last()-x.base) + 1)
	}
	x.settled.Set(uint32(first-x.base), uint32(last-x.base)+1)
	return n
}

// liveIn counts the unsettled messages in [first, last] within run i.
func (c *chunk) liveIn(i int, first, last uint64) uint32 {
	r, x := &c.runs[i], c.extra(i)
	switch {
	case first == r.first && last == r.last():
		return r.live
	case x != nil && x.settled != nil:
		return x.settled.Missing(uint32(first-x.base), uint32(last-x.base)+1)
	default:
		return uint32(last-first) + 1
	}
}

// tidy frees the settlement bitmap and other per-message data of run i if they are no longer needed.
func (c *chunk) tidy(i int) {
	if x := c.extra(i); x != nil && x.settled != nil && c.runs[i].live == c.runs[i].count {
		x.settled = nil
		if x.returned == nil && x.details == nil && x.death == nil {
			c.extras[i] = nil
		}
	}
}

func (c *chunk) remove(i, j int) {
	c.runs = slices.Delete(c.runs, i, j)
	if c.extras != nil {
		c.extras = slices.Delete(c.extras, i, j)
	}
	if n := len(c.runs); n > 0 && cap(c.runs) > spareRuns && cap(c.runs) > sparseness*n {
		c.runs = append(make([]run, 0, 2*n), c.runs...)
		if c.extras != nil {
			c.extras = append(make([]*extra, 0, 2*n), c.extras...)
		}
	}
}

// requeue increments the requeue count of each unsettled message in [first, last] within run i.
func (c *chunk) requeue(i int, first, last uint64, failed bool) (n uint64) {
	x := c.needExtra(i)
	size := uint32(c.runs[i].last()-x.base) + 1
	x.returned = expandColumn(x.returned, size)
	var failures column[uint32]
	if failed {
		if x.details == nil {
			x.details = &details{}
		}
		failures = expandColumn(x.details.failed, size)
		x.details.failed = failures
	}
	for o := uint32(first - x.base); o <= uint32(last-x.base); o++ {
		if x.settledAt(o) {
			continue
		}
		x.returned[o] += min(1, ^x.returned[o]) // saturating increment
		if failed {
			failures[o] += min(1, ^failures[o])
		}
		n++
	}
	c.shareExtra(i)
	return n
}

// shortRun is the maximum length at which a run tries to share its extra struct with another run after a requeue.
const shortRun = 32

// shareExtra replaces the private extra of run i with an equal one from the same chunk, if there is one. Without this, a
// requeue would add about 250 bytes on every replica for each message that was published alone.
func (c *chunk) shareExtra(i int) {
	r, x := &c.runs[i], c.extras[i]
	if r.count > shortRun || x.settled != nil {
		return
	}
	from := uint32(r.first - x.base)
	x.returned = collapseColumn(x.returned, from, from+r.count)
	if len(x.returned) > 1 {
		return
	}
	if x.details != nil {
		x.details.failed = collapseColumn(x.details.failed, from, from+r.count)
	}
	for _, other := range c.extras {
		if x.like(other) {
			other.shared = true
			c.extras[i] = other
			return
		}
	}
}

// nextIn returns the first unsettled message at or after seq. Run i must contain seq.
func (c *chunk) nextIn(i int, seq uint64) uint64 {
	if x := c.extra(i); x != nil && x.settled != nil {
		return x.base + uint64(x.settled.NextMissing(uint32(seq-x.base)))
	}
	return seq
}
