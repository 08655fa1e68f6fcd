package queue

import "fmt"

// RestoreBuilder encodes one queue's backed-up messages as batches of Restore commands.
type RestoreBuilder struct {
	command  Restore
	to       []ID
	messages Builder
}

// NewRestoreBuilder returns a builder that takes its initial Queue, Backup, From and Next from the given command.
func NewRestoreBuilder(first Restore) (*RestoreBuilder, error) {
	if first.Queue == 0 || first.Backup == 0 || first.Next > MaxRestoredSeq {
		return nil, fmt.Errorf("%w: restore of queue %d from backup %x with next sequence number %d", ErrMalformed, first.Queue, first.Backup, first.Next)
	}
	first.Spans = nil
	return &RestoreBuilder{command: first, to: []ID{first.Queue}}, nil
}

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
	if history.Seq == 0 && m.IsSubBatch() {
		return fmt.Errorf("%w: a sub-batch can be restored only into a stream, at its offset", ErrMalformed)
	}
	if !history.valid() || (history.Seq != 0 && history.Seq+uint64(history.Count) > b.command.Next) || m.PayloadSize() > MaxBatchBytes/2 {
		return fmt.Errorf("%w: restored message of %d bytes with the history %+v", ErrMalformed, m.PayloadSize(), history)
	}
	b.messages.Add(b.to, m)
	if n := len(b.command.Spans); n > 0 && b.command.Spans[n-1].continuesWith(history) {
		b.command.Spans[n-1].Count += history.Count
	} else {
		b.command.Spans = append(b.command.Spans, history)
	}
	return nil
}

// continuesWith reports whether the given span can be merged into s.
func (s RestoreSpan) continuesWith(next RestoreSpan) bool {
	if s.Seq != 0 {
		s.Seq += uint64(s.Count)
	}
	s.Count = next.Count
	return s == next
}

// Bytes returns the approximate size of the batch if it were sealed now.
func (b *RestoreBuilder) Bytes() int {
	return b.messages.Bytes() + restoreSpanBytes*len(b.command.Spans)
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
