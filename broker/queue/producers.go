package queue

import (
	lru "container/list"
	"encoding/binary"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue/internal/ident"
	"github.com/warrenmq/warren/internal/varint"
)

// These limits bound a queue's memory for duplicate detection. They are part of the state machine, so any change requires a new level.
// Exceeding a limit can let a duplicate through, but never drops a new message.
const (
	// MaxStampsPerProducer limits how many stamp numbers a queue keeps per producer. The lowest number is evicted first.
	MaxStampsPerProducer = ident.MaxStampsPerProducer
	// MaxStampsPerQueue limits how many stamp numbers a queue keeps in total. The least recently used producer is evicted first.
	MaxStampsPerQueue = 1 << 22
	// MaxProducersPerQueue limits how many producers a queue tracks. The least recently used producer is evicted first.
	MaxProducersPerQueue = 100_000
	// ProducerIdleLimit is the idle time after which a producer expires. Expired producers are removed on the next publish.
	ProducerIdleLimit = 7 * 24 * time.Hour
)

// producers is a queue's table of the producer sequence numbers (see Stamp) that it has stored. It is used to detect resends.
type producers struct {
	byID    map[ProducerID]*lru.Element
	order   lru.List // *producer elements, least recently used first
	numbers int      // count of stamp numbers kept across all producers
}

// producer holds a queue's deduplication state for one producer.
type producer struct {
	id      ProducerID
	used    int64    // time of the last stamp, in Unix nanoseconds; producers.order is sorted by this field
	floor   uint64   // the highest Stamp.Floor so far
	numbers []uint64 // stored numbers at or above floor, ascending
	changed uint64   // the last log entry that used the producer; see recording.go
}

func newProducers() *producers { return &producers{byID: make(map[ProducerID]*lru.Element)} }

// observe reports whether the message with stamp s is a duplicate. It also marks the producer as used, and forgets the producer's sequence
// numbers below s.Floor.
func (t *producers) observe(s *Stamp, now int64) (duplicate bool) {
	if newest := t.order.Back(); newest != nil {
		now = max(now, newest.Value.(*producer).used) // keep t.order sorted by time, even if a new leader's clock is behind
	}
	e := t.byID[s.Producer]
	if e == nil {
		e = t.add(&producer{id: s.Producer})
		t.evict()
	}
	t.order.MoveToBack(e)
	p := e.Value.(*producer)
	p.used = now
	if s.Floor > p.floor {
		p.floor = s.Floor
		below, _ := slices.BinarySearch(p.numbers, p.floor)
		t.forgetLowest(p, below)
	}
	_, stored := slices.BinarySearch(p.numbers, s.Number)
	return stored || s.Number < p.floor
}

// noteChange notes the log entry of the last call to observe.
func (t *producers) noteChange(index uint64) { t.order.Back().Value.(*producer).changed = index }

// record marks a stamp as stored. The stamp must be the last one passed to observe.
func (t *producers) record(s *Stamp) {
	p := t.byID[s.Producer].Value.(*producer)
	at, _ := slices.BinarySearch(p.numbers, s.Number)
	p.numbers = slices.Insert(p.numbers, at, s.Number)
	t.numbers++
	if len(p.numbers) > MaxStampsPerProducer {
		t.forgetLowest(p, 1)
	}
	t.evict()
}

func (t *producers) forgetLowest(p *producer, n int) {
	const spare = 16 // amount of unused slice capacity to tolerate
	p.numbers = slices.Delete(p.numbers, 0, n)
	t.numbers -= n
	if cap(p.numbers) > sparseness*len(p.numbers)+spare {
		p.numbers = slices.Clone(p.numbers)
	}
}

func (t *producers) add(p *producer) *lru.Element {
	e := t.order.PushBack(p)
	t.byID[p.id] = e
	t.numbers += len(p.numbers)
	return e
}

func (t *producers) removeOldest() {
	p := t.order.Remove(t.order.Front()).(*producer)
	delete(t.byID, p.id)
	t.numbers -= len(p.numbers)
}

func (t *producers) overLimit() bool {
	return len(t.byID) > MaxProducersPerQueue || t.numbers > MaxStampsPerQueue
}

func (t *producers) evict() {
	for t.overLimit() {
		t.removeOldest()
	}
}

// expire removes idle producers. It returns t, or nil if no producer is left.
func (t *producers) expire(now int64) *producers {
	for t.order.Len() > 0 {
		used := t.order.Front().Value.(*producer).used
		if now < used || uint64(now-used) < uint64(ProducerIdleLimit) {
			return t
		}
		t.removeOldest()
	}
	return nil
}

// append encodes the table for a snapshot. Each delta is relative to the previous value. The first stamp number is relative to the floor.
//
//	producer count uv, then for each producer, least recently used first:
//	    id, last use delta zigzag uv, floor uv, stamp count uv, stamp number deltas uv
func (t *producers) append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(t.order.Len()))
	used := int64(0)
	for e := t.order.Front(); e != nil; e = e.Next() {
		p := e.Value.(*producer)
		dst = binary.AppendVarint(append(dst, p.id[:]...), p.used-used)
		dst = varint.AppendUvarints(dst, p.floor, uint64(len(p.numbers)))
		previous := p.floor
		for _, n := range p.numbers {
			dst = binary.AppendUvarint(dst, n-previous)
			previous = n
		}
		used = p.used
	}
	return dst
}

// producers decodes what producers.append wrote.
func (r *reader) producers() (*producers, error) {
	const leastProducer = len(ProducerID{}) + 3
	t, used := newProducers(), int64(0)
	for i := range r.Count(leastProducer) {
		p := &producer{}
		copy(p.id[:], r.Take(uint64(len(p.id))))
		p.used, p.floor = used+r.Varint(), r.Uvarint()
		p.numbers = r.stampNumbers(p.floor)
		if r.Failed() || t.byID[p.id] != nil || (i > 0 && p.used < used) {
			return nil, malformed("producer")
		}
		t.add(p)
		if t.overLimit() {
			return nil, malformed("too many producers or stamps")
		}
		used = p.used
	}
	if t.order.Len() == 0 {
		return nil, malformed("empty list of producers")
	}
	return t, nil
}

func (r *reader) stampNumbers(floor uint64) []uint64 {
	count := r.Count(1)
	if count > MaxStampsPerProducer {
		r.Fail()
		return nil
	}
	numbers, previous := make([]uint64, count), floor
	for i := range numbers {
		numbers[i] = previous + r.Uvarint()
		if numbers[i] < previous || (i > 0 && numbers[i] == previous) {
			r.Fail()
		}
		previous = numbers[i]
	}
	return numbers
}

// ProducerID is the 16-byte identifier of a producer that numbers its messages.
type ProducerID = ident.ProducerID

// A Stamp makes a publish idempotent. Each queue stores at most one message per Producer and Number, and treats numbers below Floor as
// duplicates.
type Stamp = ident.Stamp

// maxStampBytes is the maximum encoded size of a stamp in a message's extensions.
const maxStampBytes = 2 + len(ProducerID{}) + 2*binary.MaxVarintLen64

// appendStamp appends the stamp as a tagged value: producer, floor uv, number minus floor uv.
func appendStamp(dst Extensions, s *Stamp) Extensions {
	var buf [maxStampBytes]byte
	value := binary.AppendUvarint(append(buf[:0], s.Producer[:]...), s.Floor)
	return dst.Append(extensionStamp, binary.AppendUvarint(value, s.Number-s.Floor))
}

// parseStamp decodes the value that appendStamp wrote.
func parseStamp(value []byte) (s Stamp, ok bool) {
	r := newReader(value)
	copy(s.Producer[:], r.Take(uint64(len(s.Producer))))
	s.Floor = r.Uvarint()
	s.Number = s.Floor + r.Uvarint()
	return s, r.Done() && s.Number >= s.Floor
}
