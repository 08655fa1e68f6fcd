package mqtt

import (
	"encoding/binary"
	"errors"
	"hash/fnv"
	"math"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/topicfilter"
)

type noteKind uint8

// The kinds of notes. The numbers are stored in the log and in backups.
const (
	noteSearch   noteKind = iota + 1 // the filter's messages remain to be sent, starting at the topic
	noteLookup                       // the topic's message remains to be sent
	noteSent                         // the topic's message may have been sent, and is not acknowledged
	noteReleased                     // the topic's message awaits PUBCOMP
)

// replayNote is one piece of a replay's unfinished work.
type replayNote struct {
	number uint64 // orders the notes; 0 if the note is not in the journal
	stored bool   // a version of the note was sent to the queue group

	kind           noteKind
	options        packet.Options
	subscriptionID uint32
	filter, topic  string

	// These fields belong to noteSent and noteReleased.
	packetID uint16
	after    uint64 // position for a resend: the message follows this sequence number in the session's queue
	digest   uint64 // identifies the message's contents
}

// noteHeaderBytes is the size of an encoded note without its filter and topic. The last byte is the filter's length. If that byte is 0, the
// length follows in 2 more bytes.
const noteHeaderBytes = 25

var errInvalidNote = errors.New("the session's progress in its retained messages is corrupt; connect with a clean start")

func (n *replayNote) encode() string {
	b := binary.BigEndian.AppendUint16([]byte{byte(n.kind), byte(n.options)}, n.packetID)
	b = binary.BigEndian.AppendUint32(b, n.subscriptionID)
	b = binary.BigEndian.AppendUint64(b, n.after)
	b = binary.BigEndian.AppendUint64(b, n.digest)
	if len(n.filter) <= math.MaxUint8 {
		b = append(b, byte(len(n.filter)))
	} else {
		b = binary.BigEndian.AppendUint16(append(b, 0), uint16(len(n.filter)))
	}
	return string(b) + n.filter + n.topic
}

func decodeNote(stored mqttstate.ReplayNote) (*replayNote, error) {
	b := []byte(stored.Data)
	if len(b) < noteHeaderBytes {
		return nil, errInvalidNote
	}
	names, filterBytes := stored.Data[noteHeaderBytes:], int(b[noteHeaderBytes-1])
	if filterBytes == 0 && len(names) >= 2 {
		names, filterBytes = names[2:], int(binary.BigEndian.Uint16(b[noteHeaderBytes:]))
	}
	if filterBytes > len(names) {
		return nil, errInvalidNote
	}
	n := &replayNote{
		number: stored.Number, stored: true, kind: noteKind(b[0]), options: packet.Options(b[1]),
		packetID: binary.BigEndian.Uint16(b[2:]), subscriptionID: binary.BigEndian.Uint32(b[4:]),
		after: binary.BigEndian.Uint64(b[8:]), digest: binary.BigEndian.Uint64(b[16:]),
		filter: names[:filterBytes], topic: names[filterBytes:],
	}
	switch {
	case n.number == 0, n.kind < noteSearch, n.kind > noteReleased, n.options.QoS() > 2,
		(n.kind >= noteSent) != (n.packetID > queueIDs),
		topicfilter.ValidateFilter(n.filter) != nil,
		n.kind != noteSearch && topicfilter.ValidateTopic(n.topic) != nil:
		return nil, errInvalidNote
	}
	return n, nil
}

// query selects the messages that the note stands for.
func (n *replayNote) query() mqttstate.RetainedQuery {
	if n.kind == noteSearch {
		return mqttstate.RetainedQuery{Filter: n.filter, From: n.topic}
	}
	return mqttstate.RetainedQuery{Filter: n.topic, From: n.topic}
}

// message applies the subscription's options to a stored message.
func (n *replayNote) message(stored *mqttstate.Retained, clientID string) (m convert.Message, wanted bool) {
	m = convert.FromState(&stored.Message, true, stored.Stored)
	m.QoS, m.Direct.SubscriptionID = min(m.QoS, n.options.QoS()), n.subscriptionID
	return m, stored.ClientID != clientID || !n.options.Has(packet.NoLocal)
}

func digestOf(m *convert.Message) uint64 {
	h := fnv.New64a()
	h.Write([]byte{m.QoS})
	h.Write(m.Properties)
	h.Write(m.Payload)
	return h.Sum64()
}
