package queue

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/restoring"
	"github.com/warrenmq/warren/broker/queue/internal/tracking"
)

// Restore loads part of a backup into a queue. It is encoded in a mixed batch with one section, or in a control batch if it has no
// messages. The messages bypass deduplication and length limits. They keep their timestamps and delivery counts.
//
// The queue tracks the number of loaded messages, so any node can safely repeat a command at any time. Result.Status is:
//
//   - Applied or Repeated if the queue now has the command's messages;
//   - Gap if the command does not start where the previous command ended;
//   - Stale if the queue cannot accept this backup (see Queue.acceptsRestore);
//   - NoQueue if the queue does not exist, has no settings yet, or is being deleted.
type Restore struct {
	Queue  ID
	Backup uint64 // identifies the backup; not 0
	From   uint64 // zero-based position of this command's first message in the queue's backup
	// Next is nonzero if the restored messages keep their original sequence numbers, and is then the first number after them. To keep new
	// messages from taking those numbers, the queue rejects publishes until the restore completes. With 0, the messages are renumbered.
	Next  uint64
	Last  bool          // whether this command completes the restore
	Spans []RestoreSpan // consecutive spans covering all messages in the batch
	Copy  *StreamCopy   // if set, the command is a step of a copy, and Last has no meaning

	messages Carried
}

// RestoreSpan describes consecutive messages with equal timestamps and delivery counts. Due and Reason must not both be set.
type RestoreSpan = restoring.Span

// MaxRestoredSeq is the highest sequence number allowed in a Restore.
const MaxRestoredSeq = (maxEpoch+1)<<epochShift - 1<<32

func (Restore) command() {}

// Level returns the lowest level that supports the command.
func (c Restore) Level() uint64 {
	if c.Copy != nil {
		return level.Fourth
	}
	return max(level.Third, Publish{Sections: c.messages.Sections}.Level())
}

func (c Restore) carry(m Carried) Command { c.messages = m; return c }
func (c Restore) carried() Carried        { return c.messages }

// RestoreProgress tracks the loading of a backup into a queue. It is zero if the queue was never restored.
type RestoreProgress = restoring.Progress

// RestoreProgress returns the progress of the queue's latest restore.
func (q *Queue) RestoreProgress() RestoreProgress { return q.restoreRecord().Progress }

// restoreRecord returns a copy of the record of the queue's latest restore.
func (q *Queue) restoreRecord() restoring.Record {
	if q.restored == nil {
		return restoring.Record{}
	}
	return *q.restored
}

// acceptsRestore reports whether c may start a new restore. It returns false while another restore is in progress. If c preserves sequence
// numbers, the queue must also never have held a message.
func (q *Queue) acceptsRestore(c *Restore) bool {
	reserved, _ := q.tx.reserved()
	unused := q.next == 1 && q.Scheduled() == 0 && reserved == 0
	return !q.restored.InProgress() && (c.Next == 0 || unused)
}

// count returns the number of messages in the command. It returns false if the spans do not match the batch.
func (c *Restore) count() (n uint64, ok bool) {
	for i := range c.Spans {
		n += uint64(c.Spans[i].Count)
	}
	sections := c.messages.Sections
	return n, n == 0 || (len(sections) == 1 && uint64(sections[0].Count) == n)
}

func (s *State) restoreBackup(m moment, c Restore) Result {
	s.level = max(s.level, c.Level())
	q := s.queues[c.Queue]
	if q == nil || q.unconfigured() || q.sealed {
		return Result{Status: NoQueue}
	}
	if c.Copy != nil {
		return s.copyStream(m, q, &c)
	}
	p := q.restoreRecord()
	if p.Backup != c.Backup {
		if !q.acceptsRestore(&c) {
			return Result{Status: Stale}
		}
		p.Start(c.Backup, c.Next != 0)
	}
	n, ok := c.count()
	switch {
	case ok && p.HasMessages(c.From, n, c.Last):
		return Result{Status: Repeated}
	case !ok || !p.Expects(c.Backup, c.From):
		return Result{Status: Gap}
	}
	return s.on(c.Queue, func(q *Queue) uint64 {
		q.restored = &p
		s.loadRestored(m, q, &c, n)
		if c.Last {
			q.next = max(q.next, c.Next)
			q.windows.sortByTime(m)
		}
		p.Messages, p.Complete = p.Messages+n, c.Last
		s.touch(q)
		return n
	})
}

// loadRestored appends the n messages of c.
func (s *State) loadRestored(m moment, q *Queue, c *Restore, n uint64) {
	if n > 0 {
		s.load.open(c.messages.batch, &c.messages.Sections[0])
		l := s.load.read()
		l.fromBackup = c.Copy == nil
		q.loadSpans(m, c, l)
		s.load.open(nil, nil) // drop the reference to the batch, so that its memory can be freed
	}
}

func (q *Queue) loadSpans(m moment, c *Restore, l *load) {
	i := uint32(0)
	for n := range c.Spans {
		span := &c.Spans[n]
		m.at = span.At
		q.account(m, CountStored, uint64(span.Count))
		switch j := i + span.Count; {
		case span.Reason != 0:
			q.loadDeadLetters(m, span, 0, l, i, j)
			q.account(m, deadLetteredFor(span.Reason), uint64(span.Count))
		case span.Due != 0:
			q.next = max(q.next, c.Next) // move q.next past the backup's sequence numbers, so that a message that becomes due mid-restore cannot take one
			for k := i; k < j; k++ {
				q.addScheduled(m, l, k, dueTag(l.dues.get(k)).withDue(span.Due))
			}
		default:
			q.loadQueued(m, span, l, i, j)
		}
		i += span.Count
	}
}

func (q *Queue) loadQueued(m moment, span *RestoreSpan, l *load, i, j uint32) {
	q.next = max(q.next, span.Seq)
	first := q.next
	q.appendUnless(m, l, i, j, func(uint32) bool { return false })
	if span.Delivered {
		q.restored.Delivered = q.next - 1
	}
	if span.Returned == 0 && span.Failed == 0 {
		return
	}
	q.countsChanged = m.index
	q.runsIn(Range{First: first, Last: q.next - 1}, func(c *chunk, run int, first, last uint64) {
		x := c.needExtra(run)
		size := uint32(c.runs[run].last()-x.base) + 1
		from, to := uint32(first-x.base), uint32(last-x.base)+1
		x.returned = fillColumn(x.returned, size, from, to, span.Returned)
		if n := q.restoredExceptions(m, span); n > 0 {
			if x.details == nil {
				x.details = &details{}
			}
			x.details.failed = fillColumn(x.details.failed, size, from, to, n)
		}
	})
}

// loadDeadLetters restores pending dead letters. seq is the first one's former sequence number, or 0 as for a message rejected on publish.
func (q *Queue) loadDeadLetters(m moment, span *RestoreSpan, seq uint64, l *load, i, j uint32) {
	for ; i < j; i++ {
		size := l.sizes.get(i)
		x := &extra{death: &death{reason: span.Reason, refused: seq == 0, at: span.Died}, returned: newColumn([]uint32{span.Returned})}
		var d details
		if n := q.restoredExceptions(m, span); q.settings.Quorum || n > 0 {
			d.failed = newColumn([]uint32{n})
		}
		if q.settings.MaxLengthBytes.Set {
			d.sizes = newColumn([]uint32{size})
		}
		if d.failed != nil || d.sizes != nil {
			x.details = &d
		}
		r := run{index: m.index, at: m.at, ordinal: l.section.First + i, count: 1, bytes: size}
		q.appendDeadLetters(m, r, x.withOwner(l.readOwners().get(i), 0), seq)
		if seq != 0 {
			seq++
		}
	}
}

// RestoreBuilder encodes one queue's backed-up messages as batches of Restore commands.
type RestoreBuilder struct {
	command  Restore
	to       []ID
	messages Builder

	toStream bool // see AppendToStream
}

// NewRestoreBuilder returns a builder that takes its initial Queue, Backup, From and Next from the given command.
func NewRestoreBuilder(first Restore) (*RestoreBuilder, error) {
	if first.Queue == 0 || first.Backup == 0 || first.Next > MaxRestoredSeq {
		return nil, fmt.Errorf("%w: restore of queue %d from backup %x with next sequence number %d", ErrMalformed, first.Queue, first.Backup, first.Next)
	}
	first.Spans = nil
	return &RestoreBuilder{command: first, to: []ID{first.Queue}}, nil
}

// AppendToStream declares that the queue is a stream, so that Add accepts sub-batches although the messages are renumbered.
func (b *RestoreBuilder) AppendToStream() { b.toStream = true }

// Add copies m into the batch, with the timestamps and delivery counts in history. It ignores history.Count, and uses history.Seq only if
// sequence numbers are preserved. A sub-batch is added once, with the sequence number of its first record.
func (b *RestoreBuilder) Add(m *Message, history RestoreSpan) error {
	if err := m.Validate(); err != nil {
		return err
	}
	history.Count = uint32(m.Ordinals())
	if b.command.Next == 0 || history.Due != 0 || history.Reason != 0 {
		history.Seq = 0
	}
	if history.Seq == 0 && m.IsSubBatch() && !b.toStream {
		return fmt.Errorf("%w: a sub-batch can be restored only into a stream, at its offset", ErrMalformed)
	}
	if invalidSpan(history) || (history.Seq != 0 && history.Seq+uint64(history.Count) > b.command.Next) || m.PayloadSize() > MaxBatchBytes/2 {
		return fmt.Errorf("%w: restored message of %d bytes with the history %+v", ErrMalformed, m.PayloadSize(), history)
	}
	b.messages.Add(b.to, m)
	b.command.Spans = restoring.AddSpan(b.command.Spans, history)
	return nil
}

// Bytes returns the approximate size of the batch if it were sealed now.
func (b *RestoreBuilder) Bytes() int {
	return b.messages.Bytes() + restoring.SpanBytes*len(b.command.Spans)
}

// Seal returns the batch, which may be empty, and starts a new one. If last is true, the batch completes the restore.
func (b *RestoreBuilder) Seal(last bool) []byte {
	var messages []byte
	n := b.messages.Ordinals()
	if n > 0 {
		messages = b.messages.SealCarried()
	}
	b.command.Last = last
	batch := EncodeMixed(messages, b.command)
	b.command.From += uint64(n)
	b.command.Spans = b.command.Spans[:0]
	return batch
}

// hasRestore is set in a snapshot if a restoring.Record follows a queue's producers.
const hasRestore = 16

// append encodes the fields that follow the queue ID in a control batch:
//
//	backup u64, from u64, next u64, flags u8 (1: last, 2: copy), spans, [if copy: offsets and publishers as named values]
func (c Restore) append(dst []byte) []byte {
	dst = appendU64s(dst, c.Backup, c.From, c.Next)
	dst = restoring.AppendSpans(restoring.AppendFlags(dst, c.Last, c.Copy != nil), c.Spans)
	if c.Copy != nil {
		dst = tracking.AppendValues(tracking.AppendValues(dst, c.Copy.Offsets), c.Copy.Publishers)
	}
	return dst
}

func (r *reader) restoreCommand(q ID) Restore {
	c := Restore{Queue: q, Backup: r.Uint64(), From: r.Uint64(), Next: r.Uint64()}
	last, isCopy := restoring.ReadFlags(&r.Reader)
	c.Last, c.Spans = last, restoring.ReadSpans(&r.Reader)
	if isCopy {
		c.Copy = &StreamCopy{Offsets: tracking.ReadValues(&r.Reader), Publishers: tracking.ReadValues(&r.Reader)}
	}
	if c.Backup == 0 || c.Next > MaxRestoredSeq || slices.ContainsFunc(c.Spans, invalidSpan) || (isCopy && !c.validCopy()) {
		r.Fail()
	}
	return c
}

func invalidSpan(s RestoreSpan) bool {
	return s.Count == 0 || s.Seq > MaxRestoredSeq || s.Reason > DeliveryLimited || s.Due < 0 || s.Due > MaxDue || (s.Due != 0 && s.Reason != 0)
}
