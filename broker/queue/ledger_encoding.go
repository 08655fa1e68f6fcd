package queue

import "encoding/binary"

// hasLedger is the snapshot flag for a queue that has ledger counts or a settings revision (from level 4). The encoding is:
// revision uv, bitmask of nonzero counters uv, then each nonzero counter uv.
const hasLedger = 128

func (q *Queue) hasLedger() bool { return q.counts != nil || q.revision != 0 }

func (q *Queue) appendLedger(dst []byte) []byte {
	if !q.hasLedger() {
		return dst
	}
	return q.counts.append(binary.AppendUvarint(dst, q.revision))
}

func (q *Queue) restoreLedger(r *reader) {
	q.revision, q.counts = r.uvarint(), r.counts()
	if !q.hasLedger() {
		r.fail()
	}
}

// append encodes the counters for a snapshot. The receiver may be nil.
func (c *counts) append(dst []byte) []byte {
	if c == nil {
		return append(dst, 0)
	}
	var present uint64
	for i, n := range c {
		if n != 0 {
			present |= 1 << i
		}
	}
	dst = binary.AppendUvarint(dst, present)
	for _, n := range c {
		if n != 0 {
			dst = binary.AppendUvarint(dst, n)
		}
	}
	return dst
}

// counts decodes the ledger counters. It returns nil if all of them are zero.
func (r *reader) counts() *counts {
	present := r.uvarint()
	if present>>counterCount != 0 {
		r.fail()
	}
	if present == 0 || r.bad {
		return nil
	}
	c := new(counts)
	for i := range c {
		if present&(1<<i) == 0 {
			continue
		}
		c[i] = r.uvarint()
		if c[i] == 0 {
			r.fail()
		}
	}
	return c
}

// counter reads a counter that must be of the given class.
func (r *reader) counter(class CounterClass) Counter {
	c := Counter(r.u8())
	if c.Class() != class {
		r.fail()
	}
	return c
}
