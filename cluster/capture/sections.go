package capture

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
)

const (
	// prefetchBytes limits the total size of the messages prefetched for a batch of small queues.
	prefetchBytes = 24 << 20
	// messageOverhead estimates a prefetched message's memory use, excluding the body.
	messageOverhead = 256
)

// storage reads the messages of captured queues.
type storage struct {
	// payload reads a log entry. Its result is valid until the next call.
	payload func(index uint64) ([]byte, error)
	// segment appends about maxBytes of a segment file's chunks to the buffer, starting at a sequence number.
	segment func(s queue.Segment, from uint64, into *queue.StreamBuffer, maxBytes int) error
}

// writeSections emits a backup section for each queue, leaving the queue name unset.
//
// Queues share log entries, so reading the queues separately would fetch the same entry repeatedly. Consecutive small queues are therefore
// read in one pass over the log.
func writeSections(queues []section, at time.Time, from storage, emit func(backup.Record) error) error {
	r := entryReader{payload: from.payload, segments: segmentReader{read: from.segment}}
	for len(queues) > 0 {
		n := smallQueues(queues)
		if err := r.prefetch(queues[:n]); err != nil {
			return err
		}
		for _, q := range queues[:n] {
			if err := r.writeSection(q, at, emit); err != nil {
				return err
			}
		}
		queues = queues[n:]
	}
	return nil
}

// smallQueues returns how many queues from the start of the list fit in prefetchBytes together. The result is at least 1.
func smallQueues(queues []section) int {
	size := uint64(0)
	for i, q := range queues {
		size += q.Bytes + messageOverhead*(q.QueuedCount+q.ScheduledCount+q.DeadLetterCount)
		if size > prefetchBytes {
			return max(i, 1)
		}
	}
	return len(queues)
}

// location holds a message's log position and any changes that consumers have made to the message.
type location struct {
	queue.Ref
	modification *queue.Modification
}

// messagesOf yields the location and backup record of each message in the log. The record is reused between iterations. The caller must read
// the record's remaining fields from the log.
func messagesOf(q section) iter.Seq2[location, *backup.Message] {
	return func(yield func(location, *backup.Message) bool) {
		var m backup.Message
		for it := range q.QueuedInLog() {
			if !q.hasQueued(it.Seq) {
				continue
			}
			m = backup.Message{
				State: backup.Queued, Seq: it.Seq, Enqueued: it.At,
				Returned: it.Returned, Failed: it.Failed, Delivered: it.Delivered || it.Seq <= q.Mark || it.Returned > 0,
			}
			if !yield(location{it.Ref, it.Modification}, &m) {
				return
			}
		}
		for it := range q.Scheduled() {
			if !q.hasScheduled(it.Number) {
				continue
			}
			if m = (backup.Message{State: backup.Scheduled, Due: it.Due}); !yield(location{Ref: it.Ref}, &m) {
				return
			}
		}
		for it := range q.DeadLetters() {
			if !q.hasDeadLetter(it.Number) {
				continue
			}
			m = backup.Message{
				State: backup.DeadLettered, Reason: it.Reason, DeadLetteredAt: it.Died,
				Enqueued: it.At, Returned: it.Returned, Failed: it.Failed,
			}
			if !yield(location{it.Ref, it.Modification}, &m) {
				return
			}
		}
	}
}

// entryReader reads messages from log entries.
type entryReader struct {
	payload    func(index uint64) ([]byte, error)
	segments   segmentReader
	messages   queue.MessageReader
	prefetched map[uint64][]byte // log entries by index, reduced to the messages of the prefetched queues
	index      uint64            // log index of the current batch, or 0 if no batch is loaded
	batch      []byte
}

// prefetch reads the messages of several queues in log order. It stops early if the messages are larger than estimated. The remaining
// messages are then read on demand.
func (r *entryReader) prefetch(queues []section) error {
	r.prefetched, r.index = nil, 0
	if len(queues) < 2 {
		return nil
	}
	var refs []queue.Ref
	for _, q := range queues {
		for ref := range messagesOf(q) {
			refs = append(refs, ref.Ref)
		}
	}
	slices.SortFunc(refs, func(a, b queue.Ref) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Ordinal, b.Ordinal))
	})
	refs = slices.Compact(refs)
	r.prefetched = make(map[uint64][]byte)
	var ordinals []uint32
	for size := 0; len(refs) > 0 && size < prefetchBytes; {
		index := refs[0].Index
		for ordinals = ordinals[:0]; len(refs) > 0 && refs[0].Index == index; refs = refs[1:] {
			ordinals = append(ordinals, refs[0].Ordinal)
		}
		batch, err := r.payload(index)
		if err != nil {
			return fmt.Errorf("log entry %d: %w", index, err)
		}
		r.prefetched[index] = slices.Clone(queue.CompactBatch(batch, ordinals)) // it may return batch itself, which the next read overwrites
		size += len(r.prefetched[index])
	}
	return nil
}

func (r *entryReader) writeSection(q section, at time.Time, emit func(backup.Record) error) error {
	var deduplication []backup.Record
	queued, scheduled, deadLetters := q.counts()
	switch {
	case q.copied == nil:
		deduplication = deduplicationRecords(q.Capture)
	case queued+scheduled+deadLetters > 0, q.copied.Next > 0 && q.copied.Next < q.NextSeq: // the ID of a consumed message counts too
		deduplication = windowRecords(q.Capture)
		if queued > 0 && queued == q.NextSeq-max(q.copied.Next, 1) { // otherwise a publishing ID could cover a message that is gone
			deduplication = appendPublishers(deduplication, q.Capture)
		}
	}
	err := emit(&backup.Queue{
		Kind: backup.KindQueue, Captured: at, NextSeq: q.NextSeq, DeduplicationRecords: uint64(len(deduplication)),
		Queued: queued, Scheduled: scheduled, DeadLettered: deadLetters,
	})
	if err != nil {
		return err
	}
	for _, s := range q.segments() {
		err := r.segments.write(s, q.Mark, func(m backup.Record) error {
			if !q.hasQueued(m.(*backup.Message).Seq) {
				return nil
			}
			return emit(m)
		})
		if err != nil {
			return err
		}
	}
	written := uint64(0) // sequence number of the last record of the latest sub-batch
	for ref, m := range messagesOf(q) {
		if m.State == backup.Queued && m.Seq <= written {
			continue
		}
		if m.Message, err = r.message(ref.Ref); err != nil {
			return fmt.Errorf("log entry %d: %w", ref.Index, err)
		}
		if m.IsSubBatch() {
			m.ClearPosition()
			written = m.Seq + uint64(m.Ordinals()) - 1
		}
		ref.modification.ApplyTo(&m.Message)
		if err := emit(m); err != nil {
			return err
		}
	}
	for _, record := range deduplication {
		if err := emit(record); err != nil {
			return err
		}
	}
	return nil
}

func (r *entryReader) message(ref queue.Ref) (m queue.Message, err error) {
	if ref.Index != r.index {
		batch, ok := r.prefetched[ref.Index]
		if !ok {
			if batch, err = r.payload(ref.Index); err != nil {
				return m, err
			}
		}
		r.index, r.batch = ref.Index, batch
	}
	return r.messages.Read(r.batch, ref.Ordinal)
}

// deduplicationRecords returns the backup records for a queue's deduplication state and stored offsets. In a backup, these records
// follow the queue's messages. They share memory with q.
func deduplicationRecords(q *queue.Capture) (records []backup.Record) {
	records = windowRecords(q)
	for stamps := range slices.Chunk(q.Stamps(), backup.MaxRecordIDs) {
		records = append(records, &backup.Stamps{Stored: stamps})
	}
	for offsets := range slices.Chunk(q.Offsets, backup.MaxRecordIDs) {
		records = append(records, &backup.Tracking{Offsets: offsets})
	}
	return appendPublishers(records, q)
}

func appendPublishers(records []backup.Record, q *queue.Capture) []backup.Record {
	for publishers := range slices.Chunk(q.Publishers, backup.MaxRecordIDs) {
		records = append(records, &backup.Tracking{Publishers: publishers})
	}
	return records
}

func windowRecords(q *queue.Capture) (records []backup.Record) {
	for _, w := range q.Windows() {
		records = append(records, &backup.Window{ExchangeSerial: w.Exchange, Header: w.Settings.Header, Entries: w.Entries})
	}
	return records
}
