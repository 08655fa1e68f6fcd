package queue

import "github.com/warrenmq/warren/broker/queue/internal/bitmap"

// extra holds the data that few runs need: out-of-order settlements, requeue counts and per-message attributes. Bit or
// element i belongs to sequence number base+i. Shortening the run does not change base.
//
// Nearby runs with equal, uniform attributes share one extra. In a backlog, most extras exist only in packed form; see packing.go.
type extra struct {
	base     uint64
	settled  bitmap.Bitmap  // nil if the run has no settled messages
	returned column[uint32] // requeue counts
	details  *details       // TTLs, priorities, sizes, failure counts and owner; nil if the run has none of these
	death    *death         // set only for dead letters; immutable once the run is in the list
	shared   bool           // whether several runs share this extra; a shared extra is immutable
}

// details holds a run's least common per-message attributes. They are split off from extra to keep that type small.
type details struct {
	failed     column[uint32] // per message: a quorum queue counts failed deliveries here; other queues count requeues that were not failures
	ttls       column[uint64] // TTL in nanoseconds, plus 1; 0 means no TTL
	priorities column[uint16] // encoded by Message.encodedPriority
	sizes      column[uint32] // body size of each message; kept only where exact sizes matter, such as under a byte limit
	owner      uint64         // the Owner of all messages in the run
}

// death records why and when the messages of a run were dead-lettered.
type death struct {
	reason  Reason
	refused bool   // rejected on publish, so never enqueued
	at      int64  // Unix nanoseconds
	shift   uint64 // offset from a dead letter's number to its original sequence number
}

func (d *death) like(e *death) bool { return d == e || (d != nil && e != nil && *d == *e) }

var none details

// detail returns the details. The result is never nil and must not be modified.
func (x *extra) detail() *details {
	if x == nil || x.details == nil {
		return &none
	}
	return x.details
}

// counted reports whether a message may have been requeued. The receiver may be nil.
func (x *extra) counted() bool { return x != nil && (x.returned != nil || x.detail().failed != nil) }

// extraSpace is the memory for a decoded extra and its uniform columns, so that they need no allocations of their own.
type extraSpace struct {
	extra   extra
	details details
	death   death

	ttl                    [1]uint64
	returned, failed, size [1]uint32
	priority               [1]uint16
}

// explicitZeroPriority represents an explicit priority of 0 in a column. The column value 0 means that the priority is absent.
const explicitZeroPriority = 256

// encodedPriority returns the message's priority, encoded for details.priorities.
func (m *Message) encodedPriority() uint16 {
	if m.Priority == 0 && m.HasPriority {
		return explicitZeroPriority
	}
	return uint16(m.Priority)
}

// kinds counts how many of a queue's runs have per-message TTLs or priorities.
type kinds struct {
	timed  int32 // number of runs with a per-message TTL
	plain  int32 // runs without priorities
	zero   int32 // number of runs whose messages all have explicit priority 0; some clients always send 0
	ranked int32 // number of runs with any other priorities
}

// add adds n times the counts of o.
func (k *kinds) add(o kinds, n int32) {
	*k = kinds{timed: k.timed + n*o.timed, plain: k.plain + n*o.plain, zero: k.zero + n*o.zero, ranked: k.ranked + n*o.ranked}
}

// runs returns the total number of runs.
func (k *kinds) runs() int { return int(k.plain) + int(k.zero) + int(k.ranked) }

func (k *kinds) count(x *extra, n int32) {
	d := x.detail()
	if d.ttls != nil {
		k.timed += n
	}
	switch p := d.priorities; {
	case p == nil:
		k.plain += n
	case len(p) == 1 && p[0] == explicitZeroPriority:
		k.zero += n
	default:
		k.ranked += n
	}
}

// like reports whether all messages described by x and y have the same attributes, so that their runs can be merged or can share y.
func (x *extra) like(y *extra) bool {
	switch {
	case x == y:
		return x == nil || x.shared
	case x == nil || y == nil:
		return false
	}
	d, e := x.detail(), y.detail()
	return x.settled == nil && y.settled == nil && sameUniform(x.returned, y.returned) && x.death.like(y.death) &&
		sameUniform(d.failed, e.failed) && sameUniform(d.ttls, e.ttls) && sameUniform(d.priorities, e.priorities) && sameUniform(d.sizes, e.sizes) && d.owner == e.owner
}

// own returns a modifiable copy of x, which several runs share. The copy is for the run that starts at sequence number base.
func (x *extra) own(base uint64) *extra {
	o := &extra{base: base, death: x.death, returned: append(column[uint32](nil), x.returned...)}
	if x.details != nil {
		d := *x.details // only d.failed needs a deep copy, because the other columns never change
		d.failed = append(column[uint32](nil), d.failed...)
		o.details = &d
	}
	return o
}

type number interface {
	uint8 | uint16 | uint32 | uint64
}

// column holds one number per message of a run, at index seq - extra.base. To save memory, it has a single element if all the numbers are
// equal, and none if they are all 0. It has only one method, because every importer of this package compiles the methods again.
type column[T number] []T

// newColumn builds a column and takes ownership of values.
func newColumn[T number](values []T) column[T] {
	for _, v := range values {
		if v != values[0] {
			return values
		}
	}
	if len(values) == 0 || values[0] == 0 {
		return nil
	}
	return column[T]{values[0]}
}

func (c column[T]) get(i uint32) T {
	switch len(c) {
	case 0:
		return 0
	case 1:
		return c[0]
	default:
		return c[i]
	}
}

// columnPart returns the column for messages [i, j).
func columnPart[T number](c column[T], i, j uint32) column[T] {
	if len(c) <= 1 {
		return c
	}
	return newColumn(c[i:j:j])
}

// collapseColumn returns a uniform column if messages [i, j) all have the same number, and otherwise c.
func collapseColumn[T number](c column[T], i, j uint32) column[T] {
	if part := columnPart(c, i, j); len(part) <= 1 {
		return part
	}
	return c
}

// clonePart returns a modifiable copy of the column's values for messages [i, j).
func clonePart(c column[uint32], i, j uint32) column[uint32] {
	return append(column[uint32](nil), columnPart(c, i, j)...)
}

// expandColumn expands the column to a separate element for each of n messages.
func expandColumn[T number](c column[T], n uint32) column[T] {
	if m := uint32(len(c)); m >= n && (m > 1 || n == 1) {
		return c
	}
	all := make(column[T], n)
	for i := range all {
		all[i] = c.get(uint32(i))
	}
	return all
}

// sameUniform reports whether every message in both columns has the same value.
func sameUniform[T number](c, d column[T]) bool {
	return len(c) <= 1 && len(c) == len(d) && c.get(0) == d.get(0)
}

// fillColumn sets elements [i, j) in a column of n messages.
func fillColumn[T number](c column[T], n, i, j uint32, v T) column[T] {
	for c = expandColumn(c, n); i < j; i++ {
		c[i] = v
	}
	return c
}
