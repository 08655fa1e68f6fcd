package queue

import (
	"cmp"
	"iter"
	"slices"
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

	image     queueImage
	cut       cutImage
	completed []DeadLetter
}

// Capture copies the queue's message index for a backup. The argument lists the dead letters that reached their target queues while the
// backup was starting. The copy records them as still pending, because a target queue may have been captured before they arrived.
func (q *Queue) Capture(completed []DeadLetter) *Capture {
	c := &Capture{
		NextSeq: q.next, Mark: max(q.mark, q.restoreRecord().Delivered), Bytes: q.Bytes() + q.deadBytes + q.ScheduledBytes(),
		QueuedCount: q.Messages(), ScheduledCount: q.Scheduled(), DeadLetterCount: q.dead.messages + uint64(len(completed)),
		image: q.image(0, false), cut: q.cutImage(0), completed: completed,
	}
	c.Segments, c.Offsets, c.Publishers = slices.Collect(q.Segments(0)), c.image.offsets, c.cut.publishers
	slices.SortFunc(completed, func(a, b DeadLetter) int { return cmp.Compare(a.Number, b.Number) })
	return c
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
		q := Queue{settings: c.image.settings, restored: c.cut.restored, modified: c.image.modified}
		c.image.queued.eachMessage(func(runs *chunk, seq uint64) bool {
			var it Item
			q.item(&it, &runs.runs[0], runs.extra(0), seq)
			return yield(it)
		})
	}
}

// Scheduled yields the scheduled messages in the order in which they were published.
func (c *Capture) Scheduled() iter.Seq[ScheduledItem] {
	return func(yield func(ScheduledItem) bool) {
		c.image.schedule.after(0)(func(r *scheduledRecord) bool { return yield(r.item()) })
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
		c.image.deadLetters(0)(yield)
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
func (c *Capture) Windows() (parts []WindowPart) {
	for i := range c.cut.windows {
		parts = slices.AppendSeq(parts, c.cut.windows[i].newestFirst())
	}
	return parts
}

// Stamps returns the deduplication stamps of stored messages that may still be resent.
func (c *Capture) Stamps() []StoredStamp {
	count := 0
	for _, p := range c.cut.producers {
		count += len(p.numbers)
	}
	stamps := slices.Grow([]StoredStamp(nil), count)
	for _, p := range c.cut.producers {
		for _, n := range p.numbers {
			stamps = append(stamps, StoredStamp{p.id, n})
		}
	}
	return stamps
}
