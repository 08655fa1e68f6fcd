package queue

import (
	"encoding/binary"
	"iter"

	"github.com/warrenmq/warren/broker/queue/internal/keymap"
)

// RetainedEntry describes a retained MQTT message, whose body is in the log.
type RetainedEntry struct {
	Ref       Ref
	Size      uint32 // the bytes that count against the limit
	ExpiresAt uint64 // in Unix milliseconds; 0 means never
}

// retainedIndex holds the retained messages of one virtual host.
type retainedIndex struct {
	vhost  string
	topics keymap.Map // maps a topic to its encoded RetainedEntry

	// The remaining fields are derived from topics.
	refs            keymap.Map // has the refKey of each message, so that compaction finds the live messages of a log entry
	deadlines       keymap.Map // has the deadlineKey of each message that expires
	messages, bytes uint64
}

// refKey and deadlineKey use big-endian numbers, so that the keys sort in numerical order.
func refKey(r Ref) string {
	return string(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(make([]byte, 0, 12), r.Index), r.Ordinal))
}

func deadlineKey(at uint64, topic string) string {
	return string(binary.BigEndian.AppendUint64(nil, at)) + topic
}

func (x *retainedIndex) get(topic string) (RetainedEntry, bool) {
	value, ok := x.topics.Get(topic)
	return decodeRetainedEntry(value), ok
}

// set stores the entry of a topic. If the topic has an entry, the caller must unlink that entry first.
func (x *retainedIndex) set(topic string, e RetainedEntry) {
	x.topics.Set(topic, string(e.append(make([]byte, 0, 32))))
	x.refs.Set(refKey(e.Ref), "")
	if e.ExpiresAt != 0 {
		x.deadlines.Set(deadlineKey(e.ExpiresAt, topic), "")
	}
	x.messages++
	x.bytes += uint64(e.Size)
}

// unlink removes an entry from the derived fields.
func (x *retainedIndex) unlink(topic string, e RetainedEntry) {
	x.refs.Delete(refKey(e.Ref))
	if e.ExpiresAt != 0 {
		x.deadlines.Delete(deadlineKey(e.ExpiresAt, topic))
	}
	x.messages--
	x.bytes -= uint64(e.Size)
}

// firstExpired returns the topic with the earliest deadline, and whether that deadline has passed.
func (x *retainedIndex) firstExpired(now uint64) (topic string, ok bool) {
	for key := range x.deadlines.From("") {
		return string(key[8:]), binary.BigEndian.Uint64(key) <= now
	}
	return "", false
}

// refsFrom iterates in log order over the messages, starting at a log index.
func (x *retainedIndex) refsFrom(index uint64) iter.Seq[Ref] {
	return func(yield func(Ref) bool) {
		for key := range x.refs.From(refKey(Ref{Index: index})) {
			if !yield(Ref{binary.BigEndian.Uint64(key), binary.BigEndian.Uint32(key[8:])}) {
				return
			}
		}
	}
}

// firstLive returns the first log index in [first, last] whose entry holds a message of this virtual host.
func (x *retainedIndex) firstLive(first, last uint64) (index uint64, ok bool) {
	for ref := range x.refsFrom(first) {
		return ref.Index, ref.Index <= last
	}
	return 0, false
}

// appendOrdinals appends the ordinals of this virtual host's messages in a log entry.
func (x *retainedIndex) appendOrdinals(ordinals []uint32, index uint64) []uint32 {
	for ref := range x.refsFrom(index) {
		if ref.Index != index {
			break
		}
		ordinals = append(ordinals, ref.Ordinal)
	}
	return ordinals
}
