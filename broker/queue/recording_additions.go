package queue

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"math"
	"math/bits"
	"slices"

	"github.com/warrenmq/warren/broker/queue/internal/archive"
	"github.com/warrenmq/warren/internal/xmaps"
)

// RecordedBodies reads the messages of a Recording.
type RecordedBodies interface {
	// Payload reads a log entry. The result is valid until the next call.
	Payload(index uint64) ([]byte, error)
	// ReadSegment appends about maxBytes of a segment file's chunks to the buffer, starting at a sequence number.
	ReadSegment(s Segment, from uint64, into *StreamBuffer, maxBytes int) error
}

const (
	// prefetchBytes limits the messages of several queues that are read in one pass over the log, and prefetchOverhead estimates the memory
	// of such a message without its body.
	prefetchBytes    = 8 << 20
	prefetchOverhead = 256
	segmentReadBytes = 1 << 20
)

var (
	errInsideSubBatch = fmt.Errorf("%w: it ends inside a sub-batch", ErrCopyAhead)
	errShareUsed      = errors.New("the queue has used its share")
)

var pieceBytes = 256 << 10 // the usual limit for a piece; tests lower it

// Additions emits the messages that the selected copies lack. Any prefix of the pieces is safe to apply. A piece is valid only until emit
// returns.
func (r *Recording) Additions(bodies RecordedBodies, emit func(id ID, piece []byte) error) error {
	_, err := r.AdditionsUpTo(math.MaxUint64, bodies, emit)
	return err
}

// AdditionsUpTo is like Additions, but stops each queue after about share bytes, or one message. It returns the number of queues that have
// more, with which the next call continues. The queues that fit in their share come first. After ShareMessages, the queues that share
// messages have one share together.
func (r *Recording) AdditionsUpTo(share uint64, bodies RecordedBodies, emit func(id ID, piece []byte) error) (unfinished int, err error) {
	w := additionWriter{log: logReader{bodies: bodies}, emit: emit, share: share}
	finished, err := r.shared.write(share, &w.log, emit)
	if err != nil {
		return 0, err
	}
	r.unsent = append(r.unsent, finished...)
	slices.SortStableFunc(r.unsent, func(a, b *recordedQueue) int { return cmp.Compare(min(a.copy.bytes, share), min(b.copy.bytes, share)) })
	for queues := r.unsent; len(queues) > 0; {
		n := smallQueues(queues, share)
		if err := w.writeQueues(queues[:n]); err != nil {
			return 0, err
		}
		queues = queues[n:]
	}
	r.unsent = slices.DeleteFunc(r.unsent, func(q *recordedQueue) bool { return q.copy.last == q.cut.last })
	return len(r.unsent) + len(r.shared.queues), nil
}

// smallQueues returns how many queues from the start of the list fit in prefetchBytes with their shares, but at least 1.
func smallQueues(queues []*recordedQueue, share uint64) int {
	size := uint64(0)
	for i, q := range queues {
		if size += min(q.copy.bytes+prefetchOverhead*q.copy.messages, share); size > prefetchBytes {
			return max(i, 1)
		}
	}
	return len(queues)
}

// lacking estimates the messages that the copy lacks, and their size.
func (q *recordedQueue) lacking() (messages, bytes uint64) {
	after := q.copy.last
	for i := range q.start.segments {
		s := &q.start.segments[i]
		n := s.Overlap(Range{First: after[queuedList] + 1, Last: highest})
		messages, bytes = messages+n, bytes+share(s.Bytes, 0, n, s.Messages())
	}
	for r := range q.queuedRuns() {
		n := min(uint64(r.live), r.last()-after[queuedList])
		messages, bytes = messages+n, bytes+share(uint64(r.bytes), 0, n, uint64(r.live))
	}
	for r := range q.scheduledRecords() {
		messages, bytes = messages+1, bytes+uint64(r.size)
	}
	for r := range q.start.dead.after(after[deadList]).runs() {
		messages, bytes = messages+uint64(r.live), bytes+uint64(r.bytes)
	}
	return messages + uint64(len(q.dead)), bytes
}

// share returns the part of total that belongs to the items [from, to) of n. The shares of consecutive ranges add up to the total.
func share(total, from, to, n uint64) uint64 {
	upTo := func(i uint64) uint64 {
		high, low := bits.Mul64(total, min(i, n))
		part, _ := bits.Div64(high, low, n)
		return part
	}
	return upTo(to) - upTo(from)
}

// queuedRuns yields the runs that have messages which the copy lacks.
func (q *recordedQueue) queuedRuns() iter.Seq2[*run, *extra] {
	return func(yield func(*run, *extra) bool) {
		after := q.copy.last[queuedList]
		for r, x := range q.start.queued.after(after).runs() {
			if r.last() > after && !yield(r, x) {
				return
			}
		}
		for i := range q.runs {
			if q.runs[i].last() > after && !yield(&q.runs[i], nil) {
				return
			}
		}
	}
}

// scheduledRecords yields the scheduled messages that the copy lacks.
func (q *recordedQueue) scheduledRecords() iter.Seq[*scheduledRecord] {
	return func(yield func(*scheduledRecord) bool) {
		after := q.copy.last[scheduledList]
		for r := range q.start.schedule.after(after) {
			if !yield(r) {
				return
			}
		}
		for i := range q.scheduled {
			if q.scheduled[i].number > after && !yield(&q.scheduled[i]) {
				return
			}
		}
	}
}

// addition is one message in the log that a copy lacks.
type addition struct {
	mirrorSpan
	ref          Ref
	modification *Modification // only for a dead letter, whose annotations become part of the message
}

// additions yields the messages of one list that are in the log and that the copy lacks, in order.
func (q *recordedQueue) additions(kind listKind) iter.Seq[addition] {
	switch kind {
	case queuedList:
		return q.queuedAdditions
	case scheduledList:
		return q.scheduledAdditions
	default:
		return q.deadAdditions
	}
}

func (q *recordedQueue) queuedAdditions(yield func(addition) bool) {
	for r, x := range q.queuedRuns() {
		n := uint64(0)
		for i := range r.count {
			seq := r.first + uint64(i)
			if x != nil && x.settledAt(uint32(seq-x.base)) {
				continue
			}
			n++
			a := addition{mirrorSpan: mirrorSpan{first: seq, at: r.at}, ref: Ref{Index: r.index, Ordinal: r.ordinal + i}}
			a.bytes = share(uint64(r.bytes), n-1, n, uint64(r.live))
			if seq > q.copy.last[queuedList] && !yield(a) {
				return
			}
		}
	}
}

func (q *recordedQueue) scheduledAdditions(yield func(addition) bool) {
	for r := range q.scheduledRecords() {
		if !yield(addition{mirrorSpan: mirrorSpan{first: r.number, at: r.tag.due()}, ref: Ref{Index: r.index, Ordinal: r.ordinal}}) {
			return
		}
	}
}

func (q *recordedQueue) deadAdditions(yield func(addition) bool) {
	after := q.copy.last[deadList]
	visit := func(d DeadLetter) bool {
		span := mirrorSpan{
			first: d.Number, at: d.At.UnixNano(), seq: d.Seq, died: d.Died.UnixNano(), reason: d.Reason,
			returned: d.Returned, failed: d.Failed,
		}
		return d.Number <= after || yield(addition{span, d.Ref, d.Modification})
	}
	for d := range q.start.deadLetters(after) {
		if !visit(d) {
			return
		}
	}
	for _, d := range q.dead {
		if !visit(d) {
			return
		}
	}
}

// logReader reads recorded messages from the log.
type logReader struct {
	bodies     RecordedBodies
	messages   MessageReader
	prefetched map[uint64][]byte // log entries by index, reduced to the prefetched messages
	index      uint64            // the entry in batch, or 0
	batch      []byte
}

// prefetch reads the shares of several queues in log order, because queues share entries. If the estimated sizes are wrong, it leaves the
// rest to be read on demand.
func (r *logReader) prefetch(queues []*recordedQueue, share uint64) error {
	r.prefetched, r.index = nil, 0
	if len(queues) < 2 {
		return nil
	}
	var refs []Ref
	for _, q := range queues {
		size := uint64(0)
		for kind := range listKinds {
			for a := range q.additions(kind) {
				if refs = append(refs, a.ref); size >= share {
					break
				}
				size += a.bytes + spanBytes
			}
		}
	}
	slices.SortFunc(refs, func(a, b Ref) int { return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Ordinal, b.Ordinal)) })
	refs = slices.Compact(refs)
	var ordinals []uint32
	for size := 0; len(refs) > 0 && size < prefetchBytes; {
		index := refs[0].Index
		for ordinals = ordinals[:0]; len(refs) > 0 && refs[0].Index == index; refs = refs[1:] {
			ordinals = append(ordinals, refs[0].Ordinal)
		}
		batch, err := r.bodies.Payload(index)
		if err != nil {
			return fmt.Errorf("log entry %d: %w", index, err)
		}
		if batch = CompactBatch(batch, ordinals); len(batch) <= prefetchBytes {
			xmaps.Put(&r.prefetched, index, slices.Clone(batch)) // CompactBatch may return its argument, which the next read overwrites
			size += len(batch)
		}
	}
	return nil
}

func (r *logReader) read(ref Ref) (m Message, err error) {
	if ref.Index != r.index {
		batch, ok := r.prefetched[ref.Index]
		if !ok {
			batch, err = r.bodies.Payload(ref.Index)
		}
		r.index, r.batch = ref.Index, batch
	}
	if err == nil {
		m, err = r.messages.Read(r.batch, ref.Ordinal)
	}
	if _, partial := r.prefetched[ref.Index]; err != nil && partial { // the message was beyond the estimated share
		delete(r.prefetched, ref.Index)
		r.index = 0
		return r.read(ref)
	}
	if err != nil {
		return m, fmt.Errorf("log entry %d: %w", ref.Index, err)
	}
	return m, nil
}

// additionWriter gathers the messages of one list at a time into pieces.
type additionWriter struct {
	log   logReader
	emit  func(ID, []byte) error
	space []byte // for reading segments
	share uint64 // the limit for one queue

	queue    ID
	sent     uint64      // the size of the queue's messages so far
	step     addMessages // step.through is the last number that was added
	messages []byte
	ordinals int
	owner    Owner // of the last message
	piece    []byte
}

func (w *additionWriter) writeQueues(queues []*recordedQueue) error {
	if err := w.log.prefetch(queues, w.share); err != nil {
		return err
	}
	for _, q := range queues {
		w.queue, w.sent = q.id, 0
		for kind := range listKinds {
			if err := w.writeList(q, kind); err != nil {
				return err
			}
		}
		q.copy.bytes -= min(w.sent, q.copy.bytes)
	}
	return nil
}

// writeList emits what fits in the queue's share, and advances the position of the copy.
func (w *additionWriter) writeList(q *recordedQueue, kind listKind) error {
	after := q.copy.last[kind]
	if after == q.cut.last[kind] {
		return nil
	}
	w.step = addMessages{kind: kind, after: after, through: after, spans: w.step.spans[:0]}
	switch err := w.addList(q, kind); {
	case err == nil:
		w.step.through = max(w.step.through, q.cut.last[kind]) // the remaining numbers were settled before the start, or never used
	case !errors.Is(err, errShareUsed):
		return err
	case w.step.through == w.step.after:
		return nil
	}
	q.copy.last[kind] = min(w.step.through, q.cut.last[kind])
	return w.flush()
}

func (w *additionWriter) addList(q *recordedQueue, kind listKind) error {
	for i := 0; kind == queuedList && i < len(q.start.segments); i++ {
		if err := w.addSegment(&q.start.segments[i], &q.copy.sizes); err != nil {
			return err
		}
	}
	for a := range q.additions(kind) {
		if err := w.addFromLog(&a); err != nil {
			return err
		}
	}
	return nil
}

func (w *additionWriter) addFromLog(a *addition) error {
	if a.first <= w.step.through { // a further record of the last sub-batch
		if n := len(w.step.spans); n > 0 {
			w.step.spans[n-1].bytes += a.bytes
		}
		return nil
	}
	m, err := w.log.read(a.ref)
	if err != nil {
		return err
	}
	var entry StreamEntry
	if m.IsSubBatch() && m.Extensions.StreamEntry(&entry) {
		a.first -= uint64(entry.Position) // not 0 if the first records were removed; a sub-batch can be stored only whole
		m.ClearPosition()
		if a.first <= w.step.through {
			return errInsideSubBatch
		}
	}
	a.modification.ApplyTo(&m)
	return w.add(a.mirrorSpan, &m)
}

// addSegment adds the messages of a segment that the copy lacks.
func (w *additionWriter) addSegment(s *archive.File, sizes *archive.Sizes) error {
	var (
		buffer StreamBuffer
		cursor StreamCursor
		m      Message
	)
	for w.step.through < s.Last {
		if w.space == nil {
			w.space = make([]byte, 2*segmentReadBytes) // a read ends with a whole block, so it can exceed the requested size
		}
		buffer.Reuse(w.space)
		before := w.step.through
		err := w.log.bodies.ReadSegment(s.Segment, s.Next(before+1), &buffer, segmentReadBytes)
		for i := 0; err == nil && i < len(buffer.Chunks); i++ {
			for cursor.Reset(&buffer.Chunks[i]); err == nil && cursor.Advance(); {
				m = cursor.Message(&m)
				err = w.addArchived(s, sizes, &cursor, buffer.Chunks[i].At, &m)
			}
			err = cmp.Or(err, cursor.Err())
		}
		if err == nil && w.step.through == before {
			err = fmt.Errorf("no message at offset %d", s.Next(before+1)-1)
		}
		if err != nil {
			return fmt.Errorf("stream segment %d: %w", s.Number, err)
		}
	}
	return nil
}

func (w *additionWriter) addArchived(s *archive.File, sizes *archive.Sizes, cursor *StreamCursor, at int64, m *Message) error {
	seq := cursor.Seq
	if seq+uint64(m.Ordinals())-1 <= w.step.through {
		return nil
	}
	if seq <= w.step.through {
		return errInsideSubBatch
	}
	if w.step.through >= s.Last || seq != s.Next(w.step.through+1) {
		return fmt.Errorf("unexpected message at offset %d", seq-1)
	}
	size := len(m.Body) // see stream_size.go
	if !cursor.IsEntry && s.CountsWholeMessages() {
		size = cursor.stop - cursor.start
	}
	bytes, after := sizes.Next(s, Range{First: seq, Last: cursor.next - 1}, uint64(max(size, m.Ordinals())))
	err := w.add(mirrorSpan{first: seq, at: at, bytes: bytes}, m)
	if err == nil {
		*sizes = after
	}
	return err
}

func (w *additionWriter) add(span mirrorSpan, m *Message) error {
	if w.sent > 0 && w.sent >= w.share {
		return errShareUsed
	}
	w.sent += uint64(m.PayloadSize()) + spanBytes
	if len(w.step.spans) > 0 && len(w.messages)+m.PayloadSize()+4*w.ordinals+spanBytes*len(w.step.spans) > pieceBytes {
		if err := w.flush(); err != nil {
			return err
		}
	}
	span.count = uint32(m.Ordinals())
	owner, spans := m.Extensions.Owner(), w.step.spans
	if n := len(spans); n > 0 && owner == w.owner && spans[n-1].continuesWith(span) && spans[n-1].bytes+span.bytes <= math.MaxUint32 {
		spans[n-1].count, spans[n-1].bytes = spans[n-1].count+span.count, spans[n-1].bytes+span.bytes
	} else {
		w.step.spans = append(spans, span)
	}
	w.messages = appendMessage(w.messages, messageFlags(m), m)
	w.owner, w.ordinals, w.step.through = owner, w.ordinals+int(span.count), span.first+uint64(span.count)-1
	return nil
}

func (w *additionWriter) flush() error {
	w.piece = append(appendPiece(w.piece[:0], &w.step), w.messages...)
	w.step.after, w.step.spans, w.messages, w.ordinals = w.step.through, w.step.spans[:0], w.messages[:0], 0
	return w.emit(w.queue, w.piece)
}
