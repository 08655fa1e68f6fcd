package queue

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/queue/internal/restoring"
)

// Capture is an immutable copy of a queue's message index, taken for a backup. It shares packed runs and schedule pages with the queue, so
// capturing even a long backlog is cheap. A Capture may be read concurrently with Apply.
type Capture struct {
	NextSeq uint64
	Mark    uint64 // the highest sequence number that may already have been delivered
	// The number of items yielded by Queued, Scheduled and DeadLetters.
	QueuedCount, ScheduledCount, DeadLetterCount uint64
	Bytes                                        uint64 // size of the messages; may be an estimate, see Queue.Bytes

	// Segments hold a stream's oldest messages. Queued yields those too, but without their exact append times.
	Segments []Segment
	// A stream's stored offsets, sorted by name, and its named publishers, least recently used first.
	Offsets, Publishers []NamedValue

	settings     Settings
	restored     restoring.Record
	queued, dead []encodedChunk
	schedule     *schedule
	completed    []DeadLetter
	modified     modifications

	deduplication capturedDeduplication
}

// encodedChunk holds runs in the encoding of a snapshot.
type encodedChunk struct {
	runs  []byte
	count int
}

// Capture copies the queue's message index for a backup. The argument lists the dead letters that reached their target queues while the
// backup was starting. The copy records them as still pending, because a target queue may have been captured before they arrived.
func (q *Queue) Capture(completed []DeadLetter) *Capture {
	c := &Capture{
		NextSeq: q.next, Mark: max(q.mark, q.restoreRecord().Delivered), Bytes: q.Bytes() + q.deadBytes + q.ScheduledBytes(),
		QueuedCount: q.Messages(), ScheduledCount: q.Scheduled(), DeadLetterCount: q.dead.messages + uint64(len(completed)),
		settings: q.Settings(), queued: q.list.encodeChunks(false), dead: q.dead.encodeChunks(true), completed: completed,
		restored: q.restoreRecord(), modified: modifications{bySeq: maps.Clone(q.modified.bySeq)},
		deduplication: q.captureDeduplication(),
	}
	if q.stream != nil {
		c.Segments, c.Offsets, c.Publishers = slices.Collect(q.Segments(0)), q.Offsets(), q.stream.publishers.ByUse()
	}
	slices.SortFunc(completed, func(a, b DeadLetter) int { return cmp.Compare(a.Number, b.Number) })
	if q.schedule != nil {
		c.schedule = q.schedule.freeze()
	}
	return c
}

func (l *list) encodeChunks(dead bool) []encodedChunk {
	chunks := make([]encodedChunk, len(l.chunks))
	var buf []byte
	for n, c := range l.chunks {
		if c.packed != nil {
			chunks[n] = encodedChunk{c.packed.runs, c.packed.size}
			continue
		}
		var before run
		buf = buf[:0]
		for i := range c.runs {
			buf = appendRun(buf, &c.runs[i], &before, c.extra(i), dead)
			before = c.runs[i]
		}
		chunks[n] = encodedChunk{slices.Clone(buf), len(c.runs)}
	}
	return chunks
}

// eachEncoded calls visit for each unsettled message until visit returns false. visit receives the message's sequence number and a
// temporary chunk whose only run contains the message.
func eachEncoded(chunks []encodedChunk, dead bool, visit func(c *chunk, number uint64) bool) {
	c := chunk{runs: make([]run, 1), extras: make([]*extra, 1)}
	for _, encoded := range chunks {
		r, before := newReader(encoded.runs), run{}
		for range encoded.count {
			var err error
			if c.runs[0], c.extras[0], err = r.run(&before, dead); err != nil {
				panic("queue: a captured run is malformed") // impossible: the bytes come from encodeChunks or pack
			}
			before = c.runs[0]
			for number := before.first; number <= before.last(); number++ {
				number = c.nextIn(0, number)
				if !visit(&c, number) {
					return
				}
			}
		}
	}
}

// Queued yields the ready and unacknowledged messages in order.
func (c *Capture) Queued() iter.Seq[Item] {
	return func(yield func(Item) bool) {
		for i := range c.Segments {
			s := &c.Segments[i]
			for seq := s.First; seq <= s.Last; seq++ {
				seq = s.Next(seq)
				if !yield(segmentItem(s, seq)) {
					return
				}
			}
		}
		c.QueuedInLog()(yield)
	}
}

// QueuedInLog is like Queued, but omits the messages in Segments.
func (c *Capture) QueuedInLog() iter.Seq[Item] {
	return func(yield func(Item) bool) {
		q := Queue{settings: &c.settings, restored: &c.restored, modified: c.modified}
		eachEncoded(c.queued, false, func(runs *chunk, seq uint64) bool {
			var it Item
			q.item(&it, runs, 0, seq)
			return yield(it)
		})
	}
}

// Scheduled yields the scheduled messages in the order in which they were published.
func (c *Capture) Scheduled() iter.Seq[ScheduledItem] {
	return func(yield func(ScheduledItem) bool) {
		if c.schedule == nil {
			return
		}
		for _, p := range c.schedule.pages {
			for i := range p.records {
				if !yield(p.records[i].item()) {
					return
				}
			}
		}
	}
}

// DeadLetters yields the dead letters passed to Queue.Capture, followed by the pending dead letters.
func (c *Capture) DeadLetters() iter.Seq[DeadLetter] {
	return func(yield func(DeadLetter) bool) {
		for _, letter := range c.completed {
			if !yield(letter) {
				return
			}
		}
		q := Queue{settings: &c.settings, modified: c.modified}
		eachEncoded(c.dead, true, func(runs *chunk, number uint64) bool { return yield(q.deadLetterAt(runs, 0, number)) })
	}
}

// AppendDeadLetters appends the pending dead letters whose numbers are in r.
func (q *Queue) AppendDeadLetters(letters []DeadLetter, r Range) []DeadLetter {
	q.dead.runsIn(r, func(c *chunk, i int, first, last uint64) {
		for number := first; number <= last; number++ {
			if number = c.nextIn(i, number); number <= last {
				letters = append(letters, q.deadLetterAt(c, i, number))
			}
		}
	})
	return letters
}

// WindowEntryBytes is the size of one ID in WindowPart.Entries.
const WindowEntryBytes = entryBytes

// WindowPart holds consecutive IDs of a deduplication window.
type WindowPart struct {
	Exchange uint64 // the serial number of the window's exchange, or 0 for the queue's own window
	Settings Deduplication
	Entries  []byte // oldest first; immutable
}

// StoredStamp is the deduplication stamp of a message that a queue has stored.
type StoredStamp struct {
	Producer ProducerID
	Number   uint64
}

// capturedDeduplication is a queue's deduplication state at the time of a Capture.
type capturedDeduplication struct {
	windows []WindowPart
	stamps  []StoredStamp
}

// captureDeduplication captures the deduplication state. Window entries are shared with the queue, not copied.
func (q *Queue) captureDeduplication() (c capturedDeduplication) {
	if q.windows != nil && !q.unconfigured() { // a queue without settings records IDs only in case deduplication turns out to be enabled, so skip those
		for _, w := range q.windows.list {
			c.windows = slices.AppendSeq(c.windows, w.newestFirst())
		}
	}
	if q.producers != nil {
		c.stamps = make([]StoredStamp, 0, q.producers.numbers)
		for e := q.producers.order.Front(); e != nil; e = e.Next() {
			p := e.Value.(*producer)
			for _, n := range p.numbers {
				c.stamps = append(c.stamps, StoredStamp{p.id, n})
			}
		}
	}
	return c
}

func (w *window) newestFirst() iter.Seq[WindowPart] {
	return func(yield func(WindowPart) bool) {
		for i, block := range slices.Backward(w.blocks) {
			if i == 0 {
				block = block[int(w.first-w.base)*entryBytes:]
			}
			if !yield(WindowPart{w.exchange, w.settings, block}) {
				return
			}
		}
	}
}

// Windows returns all deduplication windows, split into parts. Each window's parts are ordered newest first.
func (c *Capture) Windows() []WindowPart { return c.deduplication.windows }

// Stamps returns the deduplication stamps of stored messages that may still be resent.
func (c *Capture) Stamps() []StoredStamp { return c.deduplication.stamps }
