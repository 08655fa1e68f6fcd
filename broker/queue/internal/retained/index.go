package retained

import (
	"encoding/binary"
	"iter"

	"github.com/warrenmq/warren/broker/queue/internal/ident"
	"github.com/warrenmq/warren/broker/queue/internal/keymap"
)

// Index holds the retained messages of one virtual host.
type Index struct {
	vhost  string
	topics keymap.Map // maps a topic to its encoded Entry

	// The remaining fields are derived from topics.
	refs            keymap.Map // has the refKey of each message, so that compaction finds the live messages of a log entry
	deadlines       keymap.Map // has the deadlineKey of each message that expires
	messages, bytes uint64
}

// refKey and deadlineKey use big-endian numbers, so that the keys sort in numerical order.
func refKey(r ident.Ref) string {
	return string(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(make([]byte, 0, 12), r.Index), r.Ordinal))
}

func deadlineKey(at uint64, topic string) string {
	return string(binary.BigEndian.AppendUint64(nil, at)) + topic
}

func (x *Index) get(topic string) (Entry, bool) {
	value, ok := x.topics.Get(topic)
	return decodeEntry(value), ok
}

// set stores the entry of a topic. If the topic has an entry, the caller must unlink that entry first.
func (x *Index) set(topic string, e Entry) {
	x.topics.Set(topic, string(e.append(make([]byte, 0, 32))))
	x.refs.Set(refKey(e.Ref), "")
	if e.ExpiresAt != 0 {
		x.deadlines.Set(deadlineKey(e.ExpiresAt, topic), "")
	}
	x.messages++
	x.bytes += uint64(e.Size)
}

// unlink removes an entry from the derived fields.
func (x *Index) unlink(topic string, e Entry) {
	x.refs.Delete(refKey(e.Ref))
	if e.ExpiresAt != 0 {
		x.deadlines.Delete(deadlineKey(e.ExpiresAt, topic))
	}
	x.messages--
	x.bytes -= uint64(e.Size)
}

// firstExpired returns the topic with the earliest deadline, and whether that deadline has passed.
func (x *Index) firstExpired(now uint64) (topic string, ok bool) {
	for key := range x.deadlines.From("") {
		return string(key[8:]), binary.BigEndian.Uint64(key) <= now
	}
	return "", false
}

// refsFrom iterates in log order over the messages, starting at a log index.
func (x *Index) refsFrom(index uint64) iter.Seq[ident.Ref] {
	return func(yield func(ident.Ref) bool) {
		for key := range x.refs.From(refKey(ident.Ref{Index: index})) {
			if !yield(ident.Ref{Index: binary.BigEndian.Uint64(key), Ordinal: binary.BigEndian.Uint32(key[8:])}) {
				return
			}
		}
	}
}

// FirstLive returns the first log index in [first, last] whose entry holds a message of this virtual host.
func (x *Index) FirstLive(first, last uint64) (index uint64, ok bool) {
	for ref := range x.refsFrom(first) {
		return ref.Index, ref.Index <= last
	}
	return 0, false
}

// AppendOrdinals appends the ordinals of this virtual host's messages in a log entry.
func (x *Index) AppendOrdinals(ordinals []uint32, index uint64) []uint32 {
	for ref := range x.refsFrom(index) {
		if ref.Index != index {
			break
		}
		ordinals = append(ordinals, ref.Ordinal)
	}
	return ordinals
}
