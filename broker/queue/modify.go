package queue

import (
	"bytes"
	"encoding/binary"
	"iter"
	"maps"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/varint"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Modify records a consumer's changes to an unsettled message. The delivery's Requeue or Settle follows in the same log entry. If the new
// annotations would exceed MaxQueueAnnotationBytes, they are discarded, but the other fields are still applied. Result.Count is 1 on
// success, and 0 if the annotations were discarded or the message is already settled.
type Modify struct {
	Queue       ID
	Seq         uint64
	Annotations Annotations // if not empty, these replace the message's existing annotations
	NotBefore   int64       // earliest redelivery time in Unix milliseconds, at most MaxNotBefore; 0 means no delay
	Uncounted   bool        // do not count the requeue as a failed delivery, whatever the queue type
}

const (
	// MaxQueueAnnotationBytes limits the annotations that one queue keeps in memory and in snapshots.
	MaxQueueAnnotationBytes = 16 << 20
	// MaxNotBefore is the latest Modify.NotBefore. It is in the year 2262.
	MaxNotBefore = math.MaxInt64 / 1_000_000

	hasModifications = 64 // snapshot flag for a queue that contains modified messages
)

func (Modify) command() {}

// Level returns the lowest level that supports the command.
func (Modify) Level() uint64 { return level.Third }

// Modification holds the accumulated changes that consumers have made to one message with Modify commands. It is immutable.
type Modification struct {
	Annotations Annotations
	NotBefore   int64
	Uncounted   uint32 // requeues to subtract from the failed-delivery count; not used in quorum queues

	dead bool // the message is a pending dead letter
}

// ApplyTo adds the annotations to a message that was read from the log. The receiver may be nil.
func (d *Modification) ApplyTo(m *Message) {
	if d != nil && len(d.Annotations) > 0 {
		m.Extensions = m.Extensions.WithAnnotations(d.Annotations)
	}
}

// failures subtracts d.Uncounted from a message's failed-delivery count. The receiver may be nil.
func (d *Modification) failures(counted uint32) uint32 {
	if d == nil {
		return counted
	}
	return counted - min(counted, d.Uncounted)
}

// modifications holds the changes made to one queue's unsettled messages and pending dead letters.
type modifications struct {
	bySeq map[uint64]*Modification // nil when empty
	bytes int                      // total annotation size
}

func (ms *modifications) set(seq uint64, d *Modification) {
	ms.remove(seq)
	xmaps.Put(&ms.bySeq, seq, d)
	ms.bytes += len(d.Annotations)
}

func (ms *modifications) remove(seq uint64) {
	if d := ms.bySeq[seq]; d != nil {
		ms.bytes -= len(d.Annotations)
		delete(ms.bySeq, seq)
		if len(ms.bySeq) == 0 {
			ms.bySeq = nil
		}
	}
}

// settle drops the consumers' modifications of the messages in r, which are leaving the queue. If the messages are being dead-lettered, it
// keeps the modifications and marks them as belonging to pending dead letters.
func (ms *modifications) settle(r Range, deadLettered bool) {
	if ms.bySeq == nil || r.First > r.Last {
		return
	}
	visit := func(seq uint64) {
		switch d := ms.bySeq[seq]; {
		case d == nil || d.dead:
		case deadLettered:
			dead := *d
			dead.dead = true
			ms.bySeq[seq] = &dead
		default:
			ms.remove(seq)
		}
	}
	if r.Last-r.First < uint64(len(ms.bySeq)) {
		for n := range r.Last - r.First + 1 {
			visit(r.First + n)
		}
		return
	}
	for seq := range ms.bySeq { // map order differs between replicas, but the result is the same in any order
		if r.First <= seq && seq <= r.Last {
			visit(seq)
		}
	}
}

// removeDeadModifications drops the modifications of the dead letters in r. It reads those dead letters, so call it before removing them.
func (q *Queue) removeDeadModifications(r Range) {
	if q.modified.bySeq == nil {
		return
	}
	for _, letter := range q.AppendDeadLetters(nil, r) {
		q.modified.remove(letter.Seq)
	}
}

func (s *State) modify(c Modify) Result {
	s.level = max(s.level, c.Level())
	return s.on(c.Queue, func(q *Queue) (applied uint64) {
		if _, live := q.Lookup(c.Seq); !live {
			return 0
		}
		q.countsChanged = s.index
		var d Modification
		if old := q.modified.bySeq[c.Seq]; old != nil {
			d = *old
		}
		if q.modified.bytes-len(d.Annotations)+len(c.Annotations) <= MaxQueueAnnotationBytes {
			applied = 1
			if len(c.Annotations) > 0 {
				d.Annotations = c.Annotations
			}
		}
		d.NotBefore = c.NotBefore
		if c.Uncounted && !q.settings.Quorum {
			d.Uncounted++
		}
		if len(d.Annotations) == 0 && d.NotBefore == 0 && d.Uncounted == 0 {
			q.modified.remove(c.Seq)
		} else {
			q.modified.set(c.Seq, &d)
		}
		return applied
	})
}

// In a control batch, these fields follow the queue ID of a Modify:
//
//	seq u64, not before u64, uncounted u8, annotations: length uv, bytes
//
// In a snapshot, these fields follow a queue's dead letters if hasModifications is set:
//
//	count uv, then in seq order: seq delta uv, not before uv, uncounted uv, annotations: length uv, bytes

func (c Modify) append(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(dst, c.Seq), uint64(c.NotBefore))
	return c.Annotations.appendTo(varint.AppendBool(dst, c.Uncounted))
}

func (a Annotations) appendTo(dst []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(a))), a...)
}

func (r *reader) modify(q ID) Modify {
	return Modify{Queue: q, Seq: r.Uint64(), NotBefore: r.notBefore(r.Uint64()), Uncounted: r.Bool(), Annotations: r.annotations()}
}

func (r *reader) notBefore(ms uint64) int64 {
	if ms > MaxNotBefore {
		r.Fail()
	}
	return int64(ms)
}

func (r *reader) annotations() Annotations {
	n := r.Uvarint()
	if n > MaxAnnotationBytes {
		r.Fail()
	}
	if n == 0 || r.Failed() {
		return nil
	}
	return bytes.Clone(r.Take(n))
}

func (ms *modifications) append(dst []byte) []byte {
	if ms.bySeq == nil {
		return dst
	}
	dst = binary.AppendUvarint(dst, uint64(len(ms.bySeq)))
	before := uint64(0)
	for _, seq := range slices.Sorted(maps.Keys(ms.bySeq)) {
		d := ms.bySeq[seq]
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, seq-before), uint64(d.NotBefore))
		dst = d.Annotations.appendTo(binary.AppendUvarint(dst, uint64(d.Uncounted)))
		before = seq
	}
	return dst
}

// restoreModifications decodes a queue's modifications. Its messages must already be restored.
func (q *Queue) restoreModifications(r *reader) error {
	const least = 4
	seq := uint64(0)
	for range r.Count(least) {
		step := r.Uvarint()
		if seq+step <= seq {
			return malformed("order of modifications")
		}
		seq += step
		_, live := q.Lookup(seq)
		q.modified.set(seq, &Modification{
			NotBefore: r.notBefore(r.Uvarint()), Uncounted: r.Uvarint32(), Annotations: r.annotations(), dead: !live,
		})
	}
	if r.Failed() || q.modified.bySeq == nil || q.modified.bytes > MaxQueueAnnotationBytes {
		return malformed("modifications")
	}
	return nil
}

// ExtensionAnnotations holds the Annotations added to a message by consumers. It requires level 3.
const ExtensionAnnotations ExtensionTag = 8

// MaxAnnotationBytes limits the encoded Annotations of one message.
const MaxAnnotationBytes = 16 << 10

// Annotations is a list of opaque key-value pairs. Each pair is encoded as
//
//	key length uv, key, value length uv, value
type Annotations []byte

// Append adds a pair and returns the extended list, like the built-in append.
func (a Annotations) Append(key, value []byte) Annotations {
	a = append(binary.AppendUvarint(a, uint64(len(key))), key...)
	return append(binary.AppendUvarint(a, uint64(len(value))), value...)
}

// All yields the keys and values without copying them. It stops at a malformed pair.
func (a Annotations) All() iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		for r := newReader(a); r.Len() > 0; {
			key := r.Bytes()
			value := r.Bytes()
			if r.Failed() || !yield(key, value) {
				return
			}
		}
	}
}

// Merge returns a new list that combines both lists. For a duplicate key, the last value wins.
func (a Annotations) Merge(newer Annotations) (merged Annotations) {
	var keys [][]byte
	values := make(map[string][]byte)
	for _, list := range [...]Annotations{a, newer} {
		for key, value := range list.All() {
			if _, seen := values[string(key)]; !seen {
				keys = append(keys, key)
			}
			values[string(key)] = value
		}
	}
	for _, key := range keys {
		merged = merged.Append(key, values[string(key)])
	}
	return merged
}

// Annotations returns the value of ExtensionAnnotations, or nil if it is absent. The result points into e.
func (e Extensions) Annotations() Annotations {
	value, _ := e.Get(ExtensionAnnotations)
	return value
}

// WithAnnotations returns a copy of e whose annotations are replaced with the given ones.
func (e Extensions) WithAnnotations(a Annotations) Extensions {
	if bytes.Equal(e.Annotations(), a) {
		return e
	}
	rest := make(Extensions, 0, len(e)+len(a)+1+binary.MaxVarintLen32)
	return e.appendOthers(rest, ExtensionAnnotations).Append(ExtensionAnnotations, a)
}
