package queue

import (
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/queue/internal/keymap"
)

// The encodings in this file follow the conventions of flow_encoding.go.
const (
	// retainedID fills the places where the encoding of a command or a message requires a queue ID.
	retainedID ID = math.MaxUint64
	// retainedPartBytes is the approximate size of the pieces in which a snapshot is encoded.
	retainedPartBytes = 64 << 10
	// retainedRecordBytes is the minimum encoded size of a change, and of a topic in a snapshot.
	retainedRecordBytes = 6
)

func (c ChangeRetained) append(dst []byte) []byte {
	dst = appendUvarints(appendTag(dst, tagChangeRetained, retainedID), c.Serial, c.MaxMessages, c.MaxBytes, c.ExpireAt)
	dst = c.Sender.append(appendBool(dst, c.NoMemory))
	dst = appendFlowList(dst, c.Forwarded, (*RetainedChange).append)
	return appendFlowList(dst, c.Changes, (*RetainedChange).append)
}

func (r *reader) changeRetained(id ID) ChangeRetained {
	if id != retainedID {
		r.fail()
	}
	return ChangeRetained{
		Serial: r.uvarint(), MaxMessages: r.uvarint(), MaxBytes: r.uvarint(), ExpireAt: r.uvarint(), NoMemory: r.boolean(),
		Sender:    r.retainedSender(),
		Forwarded: readFlowList(r, retainedRecordBytes, (*reader).retainedChange),
		Changes:   readFlowList(r, retainedRecordBytes, (*reader).retainedChange),
	}
}

func (c *RetainedChange) append(dst []byte) []byte {
	dst = appendFlowName(appendFlowName(append(dst, byte(c.Action)), c.VHost), c.Topic)
	return appendUvarints(dst, uint64(c.Size), c.ExpiresAt, c.Serial)
}

func (r *reader) retainedChange() RetainedChange {
	return RetainedChange{
		Action: readEnum(r, RetainedRejectNoVHost), VHost: r.flowName(), Topic: r.flowName(),
		Size: r.uvarint32(), ExpiresAt: r.uvarint(), Serial: r.uvarint(),
	}
}

func (s RetainedSender) append(dst []byte) []byte {
	return appendUvarints(appendFlowName(dst, s.Node), s.Epoch, s.Number)
}

func (r *reader) retainedSender() RetainedSender {
	return RetainedSender{Node: r.flowName(), Epoch: r.uvarint(), Number: r.uvarint()}
}

func (c LoseRetained) append(dst []byte) []byte {
	return appendFlowList(appendTag(dst, tagLoseRetained, retainedID), c.Refs, (*Ref).append)
}

func (r *reader) loseRetained(id ID) LoseRetained {
	if id != retainedID {
		r.fail()
	}
	return LoseRetained{readFlowList(r, 2, (*reader).ref)}
}

func (r *Ref) append(dst []byte) []byte { return appendUvarints(dst, r.Index, uint64(r.Ordinal)) }

func (r *reader) ref() Ref { return Ref{r.uvarint(), r.uvarint32()} }

func (e RetainedEntry) append(dst []byte) []byte {
	return appendUvarints(e.Ref.append(dst), uint64(e.Size), e.ExpiresAt)
}

func (r *reader) retainedEntry() RetainedEntry {
	return RetainedEntry{r.ref(), r.uvarint32(), r.uvarint()}
}

// decodeRetainedEntry decodes a value of retainedIndex.topics. The empty string yields the zero entry.
func decodeRetainedEntry(value string) RetainedEntry {
	r := reader{b: []byte(value)}
	return r.retainedEntry()
}

func (b *retainedBatch) append(dst []byte) []byte {
	return appendFlowList(b.RetainedSender.append(dst), b.statuses, func(s *RetainedStatus, dst []byte) []byte { return append(dst, byte(*s)) })
}

func (r *reader) retainedBatch() retainedBatch {
	return retainedBatch{r.retainedSender(), readFlowList(r, 1, func(r *reader) RetainedStatus { return readEnum(r, RetainedNoVHost) })}
}

// freeze returns a copy on which parts may be called while s changes.
func (s *RetainedStore) freeze() RetainedStore {
	frozen := *s
	frozen.batches, frozen.vhosts = slices.Clone(s.batches), nil
	for _, x := range s.vhosts {
		frozen.vhosts = append(frozen.vhosts, &retainedIndex{vhost: x.vhost, topics: x.topics.Clone(), messages: x.messages})
	}
	return frozen
}

// parts yields the last section of a snapshot in pieces. A store that was never used has no section. Each topic is encoded
// as the length of the prefix that it shares with the previous topic, the rest of the topic, and its entry.
func (s *RetainedStore) parts(yield func([]byte) bool) {
	if s.version == 0 {
		return
	}
	l := &s.ledger
	part := appendUvarints(nil, s.version, s.serial, l.Stored, l.Replaced, l.Deleted, l.Expired, l.Lost)
	part = appendUvarints(appendFlowList(part, s.batches, (*retainedBatch).append), uint64(len(s.vhosts)))
	for _, x := range s.vhosts {
		part = appendUvarints(appendFlowName(part, x.vhost), x.messages)
		var previous []byte
		for topic, entry := range x.topics.From("") {
			shared := keymap.SharedPrefix(previous, topic)
			part = appendUvarints(part, uint64(shared), uint64(len(topic)-shared))
			part = append(append(part, topic[shared:]...), entry...)
			previous = append(previous[:0], topic...)
			if len(part) < retainedPartBytes {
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

// restore decodes the output of parts.
func (s *RetainedStore) restore(r *reader) {
	s.version, s.serial = r.uvarint(), r.uvarint()
	s.ledger = RetainedLedger{Stored: r.uvarint(), Replaced: r.uvarint(), Deleted: r.uvarint(), Expired: r.uvarint(), Lost: r.uvarint()}
	s.batches = readFlowList(r, 4, (*reader).retainedBatch)
	s.vhosts = readFlowList(r, 2, (*reader).retainedIndex)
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
		r.fail()
	}
}

func (r *reader) retainedIndex() *retainedIndex {
	x := &retainedIndex{vhost: r.flowName()}
	previous := ""
	for i := range r.countUvarint(retainedRecordBytes) {
		shared, suffix, entry := r.uvarint(), r.take(r.uvarint()), r.retainedEntry()
		topic := previous[:min(shared, uint64(len(previous)))] + string(suffix)
		if r.bad || (i > 0 && topic <= previous) || shared != uint64(keymap.SharedPrefix([]byte(previous), []byte(topic))) {
			r.fail()
			break
		}
		x.set(topic, entry)
		previous = topic
	}
	return x
}
