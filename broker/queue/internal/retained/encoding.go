package retained

import (
	"slices"

	"github.com/warrenmq/warren/broker/queue/internal/ident"
	"github.com/warrenmq/warren/broker/queue/internal/keymap"
	"github.com/warrenmq/warren/internal/varint"
)

// Fields are encoded in a fixed order. Numbers are uvarints. Strings and lists have a length prefix.
const (
	partBytes   = 64 << 10 // approximate size of the pieces in which a snapshot is encoded
	recordBytes = 6        // minimum encoded size of a change, and of a topic in a snapshot
)

// Append appends the encoding of the batch.
func (c *Batch) Append(dst []byte) []byte {
	dst = varint.AppendUvarints(dst, c.Serial, c.MaxMessages, c.MaxBytes, c.ExpireAt)
	dst = c.Sender.append(varint.AppendBool(dst, c.NoMemory))
	dst = varint.AppendList(dst, c.Forwarded, (*Change).append)
	return varint.AppendList(dst, c.Changes, (*Change).append)
}

// ReadBatch decodes the output of Batch.Append.
func ReadBatch(r *varint.Reader) Batch {
	return Batch{
		Serial: r.Uvarint(), MaxMessages: r.Uvarint(), MaxBytes: r.Uvarint(), ExpireAt: r.Uvarint(), NoMemory: r.Bool(),
		Sender:    readSender(r),
		Forwarded: varint.ReadList(r, recordBytes, readChange),
		Changes:   varint.ReadList(r, recordBytes, readChange),
	}
}

// AppendRefs appends the encoding of a list of messages.
func AppendRefs(dst []byte, refs []ident.Ref) []byte { return varint.AppendList(dst, refs, appendRef) }

// ReadRefs decodes the output of AppendRefs.
func ReadRefs(r *varint.Reader) []ident.Ref { return varint.ReadList(r, 2, readRef) }

func (c *Change) append(dst []byte) []byte {
	dst = varint.AppendString(varint.AppendString(append(dst, byte(c.Action)), c.VHost), c.Topic)
	return varint.AppendUvarints(dst, uint64(c.Size), c.ExpiresAt, c.Serial)
}

func readChange(r *varint.Reader) Change {
	return Change{
		Action: varint.ReadEnum(r, RejectNoVHost), VHost: string(r.Bytes()), Topic: string(r.Bytes()),
		Size: r.Uvarint32(), ExpiresAt: r.Uvarint(), Serial: r.Uvarint(),
	}
}

func (s Sender) append(dst []byte) []byte {
	return varint.AppendUvarints(varint.AppendString(dst, s.Node), s.Epoch, s.Number)
}

func readSender(r *varint.Reader) Sender {
	return Sender{Node: string(r.Bytes()), Epoch: r.Uvarint(), Number: r.Uvarint()}
}

func appendRef(r *ident.Ref, dst []byte) []byte {
	return varint.AppendUvarints(dst, r.Index, uint64(r.Ordinal))
}

func readRef(r *varint.Reader) ident.Ref {
	return ident.Ref{Index: r.Uvarint(), Ordinal: r.Uvarint32()}
}

func (e Entry) append(dst []byte) []byte {
	return varint.AppendUvarints(appendRef(&e.Ref, dst), uint64(e.Size), e.ExpiresAt)
}

func readEntry(r *varint.Reader) Entry {
	return Entry{readRef(r), r.Uvarint32(), r.Uvarint()}
}

// decodeEntry decodes a value of Index.topics. The empty string yields the zero entry.
func decodeEntry(value string) Entry {
	r := varint.NewStrictReader([]byte(value))
	return readEntry(&r)
}

func (b *batchResult) append(dst []byte) []byte {
	return varint.AppendList(b.Sender.append(dst), b.statuses, func(s *Status, dst []byte) []byte { return append(dst, byte(*s)) })
}

func readBatchResult(r *varint.Reader) batchResult {
	return batchResult{readSender(r), varint.ReadList(r, 1, func(r *varint.Reader) Status { return varint.ReadEnum(r, NoVHost) })}
}

// Freeze returns a copy on which Parts may be called while s changes.
func (s *Store) Freeze() Store {
	frozen := *s
	frozen.batches, frozen.vhosts = slices.Clone(s.batches), nil
	for _, x := range s.vhosts {
		frozen.vhosts = append(frozen.vhosts, &Index{vhost: x.vhost, topics: x.topics.Clone(), messages: x.messages})
	}
	return frozen
}

// Parts yields the last section of a snapshot in pieces. A store that was never used has no section. Each topic is encoded
// as the length of the prefix that it shares with the previous topic, the rest of the topic, and its entry.
func (s *Store) Parts(yield func([]byte) bool) {
	if s.version == 0 {
		return
	}
	l := &s.ledger
	part := varint.AppendUvarints(nil, s.version, s.serial, l.Stored, l.Replaced, l.Deleted, l.Expired, l.Lost)
	part = varint.AppendUvarints(varint.AppendList(part, s.batches, (*batchResult).append), uint64(len(s.vhosts)))
	for _, x := range s.vhosts {
		part = varint.AppendUvarints(varint.AppendString(part, x.vhost), x.messages)
		var previous []byte
		for topic, entry := range x.topics.From("") {
			shared := keymap.SharedPrefix(previous, topic)
			part = varint.AppendUvarints(part, uint64(shared), uint64(len(topic)-shared))
			part = append(append(part, topic[shared:]...), entry...)
			previous = append(previous[:0], topic...)
			if len(part) < partBytes {
				continue
			}
			if !yield(part) {
				return
			}
			part = make([]byte, 0, cap(part))
		}
	}
	yield(part)
}

// Restore decodes the output of Parts.
func (s *Store) Restore(r *varint.Reader) {
	s.version, s.serial = r.Uvarint(), r.Uvarint()
	s.ledger = Ledger{Stored: r.Uvarint(), Replaced: r.Uvarint(), Deleted: r.Uvarint(), Expired: r.Uvarint(), Lost: r.Uvarint()}
	s.batches = varint.ReadList(r, 4, readBatchResult)
	s.vhosts = varint.ReadList(r, 2, readIndex)
	valid := s.version != 0
	for i := range s.batches {
		valid = valid && (i == 0 || s.batches[i-1].Node < s.batches[i].Node)
	}
	for i, x := range s.vhosts {
		valid = valid && (i == 0 || s.vhosts[i-1].vhost < x.vhost)
		s.ledger.Messages += x.messages
		s.ledger.Bytes += x.bytes
	}
	if !valid {
		r.Fail()
	}
}

func readIndex(r *varint.Reader) *Index {
	x := &Index{vhost: string(r.Bytes())}
	previous := ""
	for i := range r.Count(recordBytes) {
		shared, suffix, entry := r.Uvarint(), r.Bytes(), readEntry(r)
		topic := previous[:min(shared, uint64(len(previous)))] + string(suffix)
		if r.Failed() || (i > 0 && topic <= previous) || shared != uint64(keymap.SharedPrefix([]byte(previous), []byte(topic))) {
			r.Fail()
			break
		}
		x.set(topic, entry)
		previous = topic
	}
	return x
}
