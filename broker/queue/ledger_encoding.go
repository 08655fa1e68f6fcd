package queue

import "encoding/binary"

// hasLedger is the snapshot flag for a queue that has ledger counts, a settings revision or stream state (from level 4). The encoding is:
// revision uv, bitmask of nonzero counters and hasStream uv, each nonzero counter uv, [stream state: see stream_encoding.go].
const hasLedger = 128

func (q *Queue) hasLedger() bool { return q.counts != nil || q.revision != 0 || !q.stream.empty() }

func (q *Queue) appendLedger(dst []byte) []byte {
	if !q.hasLedger() {
		return dst
	}
	dst = binary.AppendUvarint(dst, q.revision)
	if q.stream.empty() {
		return q.counts.append(dst, 0)
	}
	return q.appendStream(q.counts.append(dst, hasStream))
}

func (q *Queue) restoreLedger(r *reader) {
	q.revision = r.Uvarint()
	present := r.Uvarint()
	q.counts = r.counts(present &^ hasStream)
	if present&hasStream != 0 {
		q.restoreStream(r)
	}
	if !q.hasLedger() {
		r.Fail()
	}
}

// append encodes the counters for a snapshot, adding flags to their bitmask. The receiver may be nil.
func (c *counts) append(dst []byte, flags uint64) []byte {
	if c == nil {
		return binary.AppendUvarint(dst, flags)
	}
	present := flags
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

// counts decodes the ledger counters in the bitmask. It returns nil if all of them are zero.
func (r *reader) counts(present uint64) *counts {
	if present>>counterCount != 0 {
		r.Fail()
	}
	if present == 0 || r.Failed() {
		return nil
	}
	c := new(counts)
	for i := range c {
		if present&(1<<i) == 0 {
			continue
		}
		c[i] = r.Uvarint()
		if c[i] == 0 {
			r.Fail()
		}
	}
	return c
}

// counter reads a counter that must be of the given class.
func (r *reader) counter(class CounterClass) Counter {
	c := Counter(r.Byte())
	if c.Class() != class {
		r.Fail()
	}
	return c
}
