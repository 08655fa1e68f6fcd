// Package jobids records the deduplication IDs of the messages that a queue holds, for the deduplication scopes queued and waiting.
// It is pure.
package jobids

import (
	"maps"
	"slices"

	"github.com/warrenmq/warren/internal/varint"
)

// Digest is the hash of an ID.
type Digest = [16]byte

// List selects one of a queue's two sequences of numbers.
type List uint8

// The lists.
const (
	Queued List = iota
	Scheduled
)

// Table holds the IDs of one queue. The zero value is empty.
type Table struct {
	lists [2]pages
	// taken counts the messages with each ID, except the running ones. There can be several, because a moved, dead-lettered or requeued
	// message is never dropped.
	taken   map[Digest]uint32
	entries uint64
	peak    int // the most IDs that the current map has held

	Dropped Digest // the ID of the latest duplicate; it is not replicated, and serves only a diagnosis
}

// Len returns the number of messages that hold an ID. The receiver may be nil.
func (t *Table) Len() uint64 {
	if t == nil {
		return 0
	}
	return t.entries
}

// FirstQueued returns the lowest number of a queued message that holds an ID, or 0. The receiver may be nil.
func (t *Table) FirstQueued() uint64 {
	if t == nil || len(t.lists[Queued]) == 0 {
		return 0
	}
	return numberOf(t.lists[Queued][0].entries)
}

// Taken reports whether a message holds the ID. The receiver may be nil.
func (t *Table) Taken(d Digest) bool { return t != nil && t.taken[d] > 0 }

// Take takes an ID for a message that has no number yet. Assign must follow.
func (t *Table) Take(d Digest) {
	if t.taken == nil {
		t.taken = make(map[Digest]uint32)
	}
	t.taken[d]++
	t.entries++
	t.peak = max(t.peak, len(t.taken))
}

// Assign records the message for which Take was called. Its number must be the highest in its list.
func (t *Table) Assign(l List, number uint64, d Digest) { t.lists[l].push(number, d) }

// Free frees the IDs of the messages with numbers from first to last. The receiver may be nil.
func (t *Table) Free(l List, first, last uint64) {
	if t == nil || first > last {
		return
	}
	t.lists[l].remove(first, last, func(entry []byte) {
		if !isRunning(entry) {
			t.release(digestOf(entry))
		}
		t.entries--
	})
	// A Go map never shrinks, so copy it to free memory. To keep the copy fast, wait until few IDs remain.
	if n := len(t.taken); t.peak > 4096 && n <= min(t.peak/8, 1<<16) {
		smaller := make(map[Digest]uint32, n)
		maps.Copy(smaller, t.taken)
		t.taken, t.peak = smaller, n
	}
}

func (t *Table) release(d Digest) {
	if t.taken[d]--; t.taken[d] == 0 {
		delete(t.taken, d)
	}
}

// SetRunning frees the IDs of the queued messages from first to last, or takes them again. The receiver may be nil.
func (t *Table) SetRunning(first, last uint64, running bool) {
	if t == nil {
		return
	}
	for p, at := range t.lists[Queued].within(first, last) {
		if isRunning(p.entries[at:]) == running {
			continue
		}
		if p.shared {
			*p = page{entries: slices.Clone(p.entries)}
		}
		if p.entries[at+7] ^= runningBit; running {
			t.release(digestOf(p.entries[at:]))
		} else {
			t.taken[digestOf(p.entries[at:])]++
		}
	}
}

// Holds reports whether one of the queued messages from first to last has the ID.
func (t *Table) Holds(d Digest, first, last uint64) bool {
	for p, at := range t.lists[Queued].within(first, last) {
		if digestOf(p.entries[at:]) == d {
			return true
		}
	}
	return false
}

// AppendParts appends the table's encoding as immutable byte slices, without copying the entries. The receiver may be nil.
//
//	for each list: entries uv, each: number u64 (from level 7 with runningBit), digest
func (t *Table) AppendParts(parts [][]byte) [][]byte {
	if t == nil {
		return parts
	}
	for l := range t.lists {
		parts = t.lists[l].appendParts(parts)
	}
	return parts
}

// Read decodes the output of AppendParts. holds reports whether the queue has a message.
func Read(r *varint.Reader, holds func(l List, number uint64) bool) *Table {
	t := new(Table)
	for _, l := range [...]List{Queued, Scheduled} {
		previous := uint64(0)
		for range r.Count(entryBytes) {
			e := r.Take(entryBytes)
			if r.Failed() || numberOf(e) <= previous || !holds(l, numberOf(e)) || (isRunning(e) && l != Queued) {
				r.Fail()
				return nil
			}
			previous = numberOf(e)
			t.Take(digestOf(e))
			if t.Assign(l, previous, digestOf(e)); isRunning(e) {
				t.SetRunning(previous, previous, true)
			}
		}
	}
	return t
}

// Entry is a message's number and its ID.
type Entry struct {
	Number uint64
	Digest Digest
}

// QueuedEntries lists the IDs of the queued messages, in order.
func (t *Table) QueuedEntries() []Entry { return t.lists[Queued].list() }

// ScheduledEntries lists the IDs of the scheduled messages, in order.
func (t *Table) ScheduledEntries() []Entry { return t.lists[Scheduled].list() }

func (ps pages) list() (list []Entry) {
	for _, p := range ps {
		for e := p.entries; len(e) > 0; e = e[entryBytes:] {
			list = append(list, Entry{numberOf(e), digestOf(e)})
		}
	}
	return list
}
