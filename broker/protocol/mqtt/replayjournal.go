package mqtt

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/fnv"
	"math"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topicfilter"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
)

// journal stores the notes of a durable session's replay with the session's flows, so that the next connection continues the replay. Before
// messages are sent, a single commit advances their search and records their packet IDs. After a node failure, an unacknowledged message is
// therefore either found by the resumed search or resent with its packet ID.
type journal struct {
	box *outbox

	turn        chan struct{} // holds a value while a commit is in progress
	unconfirmed bool          // the outcome of the last commit is unknown; only the commit in progress uses it

	// Guarded by outbox.mu.
	lastNumber uint64
	byPacketID map[uint16]*replayNote
	changed    map[*replayNote]bool // uncommitted changes; false stands for a removal
	releasing  []uint16             // packet IDs that get their PUBREL after the next commit
	scheduled  bool                 // a task is about to commit
}

// put adds or updates a note with the next commit.
func (j *journal) put(n *replayNote) {
	if n.number == 0 {
		n.number = j.lastNumber + 1
	}
	j.index(n)
	xmaps.Put(&j.changed, n, true)
}

func (j *journal) index(n *replayNote) {
	j.lastNumber = max(j.lastNumber, n.number)
	if n.packetID != 0 {
		xmaps.Put(&j.byPacketID, n.packetID, n)
	}
}

// remove deletes a note in the background. It does nothing for a note that is not in the journal.
func (j *journal) remove(n *replayNote) {
	delete(j.byPacketID, n.packetID)
	if len(j.byPacketID) == 0 {
		j.byPacketID = nil
	}
	delete(j.changed, n)
	if n.stored {
		xmaps.Put(&j.changed, n, false)
		j.schedule()
	}
}

// release records in the background that a QoS 2 message must not be resent, and then sends its PUBREL.
func (j *journal) release(n *replayNote) {
	n.kind = noteReleased
	j.put(n)
	j.releasing = append(j.releasing, n.packetID)
	j.schedule()
}

func (j *journal) schedule() {
	if j.scheduled || j.box.closed {
		return
	}
	j.scheduled = true
	j.box.conn.spawn(func(ctx context.Context) {
		err := j.commit(ctx)
		if ctx.Err() == nil {
			j.box.conn.stopOnError(err)
		}
	})
}

// commit returns when all earlier changes are committed. The caller must not hold outbox.mu.
func (j *journal) commit(ctx context.Context) error {
	if !wait.Send(ctx, j.turn, struct{}{}) {
		return ctx.Err()
	}
	defer func() { <-j.turn }()
	b := j.box
	b.mu.Lock()
	needed := len(j.changed) > 0 || j.unconfirmed
	j.scheduled = false
	if !needed {
		j.changed = nil
	}
	b.mu.Unlock()
	if !needed {
		return nil
	}
	if err := b.conn.flows.moveIfPossible(ctx); err != nil {
		return err
	}
	change, releasing := j.takeChanges()
	err := b.conn.flows.applyInGroup(ctx, change)
	j.unconfirmed = err != nil
	if err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.closed {
		for _, id := range releasing {
			b.sendPubrel(id)
		}
	}
	return nil
}

func (j *journal) takeChanges() (change queue.FlowChange, releasing []uint16) {
	j.box.mu.Lock()
	defer j.box.mu.Unlock()
	change.Action = queue.FlowUpdate
	for n, keep := range j.changed {
		flow := mqttstate.ReplayNote{Number: n.number, Data: n.encode()}.Flow()
		if keep {
			change.Add = append(change.Add, flow)
		} else {
			change.Remove = append(change.Remove, flow.FlowKey)
		}
		n.stored = keep
	}
	releasing = j.releasing
	j.changed, j.releasing = nil, nil
	return change, releasing
}

// restoreReplay loads the notes of a resumed session. Call it after the session's subscriptions are restored.
func (b *outbox) restoreReplay(notes []mqttstate.ReplayNote) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, stored := range notes {
		n, err := decodeNote(stored)
		if err != nil {
			return err
		}
		r := b.ensureReplay()
		r.journal.index(n)
		switch {
		case n.kind == noteReleased:
			b.addFlight(n.packetID, flight{seq: n.after, qos: 2, step: released})
		case n.kind == noteSent:
			r.resends = append(r.resends, n)
		case b.subs.find("", n.filter) == nil: // the previous connection ended right after UNSUBSCRIBE
			r.journal.remove(n)
		default:
			r.searches = append(r.searches, &search{replayNote: *n, journaled: true})
		}
	}
	return nil
}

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
