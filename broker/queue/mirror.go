package queue

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/xmaps"
)

// mirror applies one piece of a Recording to the copy of a queue in a frozen group, or of a moving queue. It keeps the source's numbers,
// bypasses limits and deduplication, and is safe to repeat. Result.Status is:
//
//   - Applied if the copy now has the piece;
//   - Gap if the copy lacks an earlier piece;
//   - Stale if the copy cannot be brought in line with its source, or the entry has no valid Mirroring command;
//   - NoQueue if the queue does not exist or has no settings.
//
// In a control batch, these fields follow the queue ID:
//
//	section u32, index of the first message in that section u32, the step
type mirror struct {
	queue          ID
	section, first uint32
	step           mirrorStep

	messages Carried
}

// mirrorStep is a change to a copy. Its encoding starts with a kind u8, and is the same in a piece and in the log.
type mirrorStep interface {
	append(dst []byte) []byte
	// applyTo changes nothing unless it returns Applied.
	applyTo(q *Queue, s *State, m moment, c *mirror) Status
}

const (
	stepAddMessages = iota + 1
	stepCovering
	stepExtendWindow
	stepSetProducers
	stepSetPublishers
	stepSetAcceptance
	stepKeepLive
	stepTrimStream
	stepSetValues
	stepSetModifications
	stepSetDelivery
	stepSetOffsets
	stepCountTrimmed
	stepAddShared
	stepHandover
	stepProvenHandover
	stepKeepProducers
)

// maxMirroredNumber leaves room for the numbers that a copy assigns after a promotion.
const maxMirroredNumber = MaxRestoredSeq

func (mirror) command() {}

// Level returns the lowest level that supports the command.
func (c mirror) Level() uint64 { return stepLevel(c.step) }

func stepLevel(step mirrorStep) uint64 {
	if h, ok := step.(*handover); ok && h.holds != "" {
		return level.Seventh
	}
	switch step := step.(type) {
	case *covering:
		return stepLevel(step.step)
	case *keepProducers:
		return level.Seventh
	case *countTrimmed, *addShared, *handover:
		return level.Sixth
	}
	return level.Fifth
}

func (c mirror) carry(m Carried) Command { c.messages = m; return c }
func (c mirror) carried() Carried        { return c.messages }

func (c mirror) append(dst []byte) []byte {
	le := binary.LittleEndian
	return c.step.append(le.AppendUint32(le.AppendUint32(appendTag(dst, tagMirror, c.queue), c.section), c.first))
}

func (r *reader) mirror(q ID) mirror {
	return mirror{queue: q, section: r.Uint32(), first: r.Uint32(), step: r.mirrorStep()}
}

// mirrorStep decodes a step, which does not retain the input.
func (r *reader) mirrorStep() mirrorStep {
	switch r.Byte() {
	case stepAddMessages:
		return r.addMessages()
	case stepAddShared:
		return r.addShared()
	case stepHandover:
		return r.handover(false)
	case stepProvenHandover:
		return r.handover(true)
	case stepCovering:
		return r.covering()
	case stepKeepLive:
		return r.keepLive()
	case stepTrimStream:
		return r.trimStream()
	case stepSetValues:
		return r.setValues()
	case stepSetModifications:
		return r.setModifications()
	case stepSetDelivery:
		return r.setDelivery()
	case stepSetOffsets:
		return &setOffsets{r.namedValues(MaxStoredOffsets)}
	case stepCountTrimmed:
		return &countTrimmed{first: r.numberAfter(0), messages: r.numberAfter(0)}
	}
	r.Fail()
	return nil
}

// numberAfter reads a number that is encoded as its distance from an earlier one.
func (r *reader) numberAfter(earlier uint64) uint64 {
	distance := r.Uvarint()
	if earlier > maxMirroredNumber || distance > maxMirroredNumber-earlier {
		r.Fail()
		return earlier
	}
	return earlier + distance
}

// rangeAfter reads a nonempty range above the given number, as written by appendRangeAfter.
func (r *reader) rangeAfter(earlier uint64) Range {
	first := r.numberAfter(earlier + 1)
	return Range{First: first, Last: r.numberAfter(first)}
}

func appendRangeAfter(dst []byte, earlier uint64, r Range) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, r.First-earlier-1), r.Last-r.First)
}

func (r *reader) listKind() listKind {
	kind := listKind(r.Byte())
	if kind >= listKinds {
		r.Fail()
		return queuedList
	}
	return kind
}

func (s *State) applyMirror(m moment, c mirror) Result {
	s.level = max(s.level, c.Level())
	s.openLedgers()
	if !s.freeze.Frozen && !m.copying {
		return Result{Status: Stale}
	}
	if q := s.queues[c.queue]; q == nil || q.unconfigured() {
		return Result{Status: NoQueue}
	}
	m.level, m.accounting = s.level, &accounting{enabled: true} // without observers, because the source has reported each event
	var status Status
	s.on(c.queue, func(q *Queue) uint64 {
		if status = c.step.applyTo(q, s, m, &c); status == Applied {
			q.sealed = false // a former source may have begun a deletion that never reached the definitions
			s.touch(q)
		}
		return 0
	})
	return Result{Status: status}
}

// A piece is the level u8 that defines its encoding, a step, and the encoded messages of that step.
func appendPiece(dst []byte, step mirrorStep) []byte {
	return step.append(append(dst, byte(stepLevel(step))))
}

const (
	// mirrorBatchBytes is the size at which a MirrorBuilder is full.
	mirrorBatchBytes = 1 << 20
	// maxPiecesPerSection limits the commands that share a section, because each of them decodes it.
	maxPiecesPerSection = 8
	// maxPieceOrdinals limits the messages of a piece. A small sub-batch can have many records, and each takes space in a batch.
	maxPieceOrdinals = 1 << 18
	// maxStepBytes limits a piece without its messages. The largest steps are a stream's offsets and publishing IDs.
	maxStepBytes = 4 << 20
)

// MirrorBuilder gathers the pieces of a Recording, for any queues of one group, in one batch. The zero value is ready to use.
type MirrorBuilder struct {
	// Readdress, if set, returns a message's extensions with the queue IDs of the copy's cluster. It must not modify its argument.
	Readdress func(Extensions) Extensions
	// History becomes Mirroring.History.
	History string

	commands  []Command
	stepBytes int
	messages  Builder
	pieces    map[ID]int // the pieces with messages for one queue
	crowded   bool
	strings   MessageReader
}

// Add checks an untrusted piece and copies it into the batch, which must not be full. After an error, the builder must not be used.
func (b *MirrorBuilder) Add(to ID, piece []byte) error {
	if len(piece) > 0 && piece[0] > level.Seventh {
		return fmt.Errorf("%w: a piece of level %d", ErrVersion, piece[0])
	}
	head := piece[:min(len(piece), maxStepBytes)]
	r := newReader(head)
	written := uint64(r.Byte())
	c := mirror{queue: to, step: r.mirrorStep()}
	if _, shared := c.step.(*addShared); shared || written != c.Level() || to == 0 || len(piece) > MaxBatchBytes/2 {
		return malformed("head of a piece")
	}
	size := len(head) - r.Len()
	add, _ := c.step.(*addMessages)
	switch {
	case r.Failed():
		return malformed("piece")
	case add != nil && len(add.spans) > 0:
		if err := b.addMessages(&c, add, piece[size:]); err != nil {
			return err
		}
	case size < len(piece):
		return malformed("bytes after a piece")
	}
	b.commands, b.stepBytes = append(b.commands, c), b.stepBytes+commandBytes+8+size
	return nil
}

func (b *MirrorBuilder) addMessages(c *mirror, step *addMessages, encoded []byte) (err error) {
	to, ordinals := []ID{c.queue}, uint32(0)
	for _, span := range step.spans {
		for left := int(span.count); left > 0; {
			var m Message
			if m, encoded, err = b.readMessage(encoded); err != nil {
				return err
			}
			if left -= m.Ordinals(); left < 0 || (m.IsSubBatch() && step.kind != queuedList) {
				return malformed("message that does not fit its place in a piece")
			}
			b.messages.Add(to, &m)
		}
		ordinals += span.count
	}
	if len(encoded) > 0 {
		return malformed("bytes after the messages of a piece")
	}
	c.section = b.lastSection()
	c.first = b.messages.sections[c.section].count - ordinals
	xmaps.Put(&b.pieces, c.queue, b.pieces[c.queue]+1)
	b.crowded = b.crowded || b.pieces[c.queue] >= maxPiecesPerSection
	return nil
}

// lastSection returns the section of the last message. Builder keeps consecutive messages for the same queues in one section.
func (b *MirrorBuilder) lastSection() uint32 { return b.messages.placed[b.messages.Len()-1].section }

// readMessage checks and readdresses the first of a piece's messages.
func (b *MirrorBuilder) readMessage(encoded []byte) (m Message, rest []byte, err error) {
	var raw rawMessage
	if !raw.parse(encoded) {
		return m, nil, malformed("message of a piece")
	}
	m = b.strings.withStrings(&raw)
	if b.Readdress != nil && len(m.Extensions) > 0 {
		m.Extensions = b.Readdress(m.Extensions)
	}
	if err := m.Validate(); err != nil {
		return m, nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if len(m.Blind) > maxPieceOrdinals {
		return m, nil, malformed("BCC keys of a message in a piece")
	}
	return m, encoded[raw.end:], nil
}

// Bytes returns the approximate size of the batch.
func (b *MirrorBuilder) Bytes() int { return b.stepBytes + b.messages.Bytes() }

// Full reports whether the batch must be sealed before the next piece.
func (b *MirrorBuilder) Full() bool { return b.crowded || b.Bytes() >= mirrorBatchBytes }

// Seal returns the batch, and starts a new one. The batch has a Mirroring command for the epoch, and then one command for each piece.
// If Mirroring is Applied, the status of a piece is Applied, Gap if an earlier piece is missing, NoQueue if the queue does not exist or has
// no settings, or Stale if the copy cannot be brought in line with its source.
func (b *MirrorBuilder) Seal(epoch uint64) []byte {
	var messages []byte
	if b.messages.Len() > 0 {
		messages = b.messages.SealCarried()
	}
	batch := EncodeMixed(messages, slices.Insert(b.commands, 0, Command(Mirroring{Epoch: epoch, History: b.History}))...)
	b.commands, b.stepBytes, b.pieces, b.crowded = nil, 0, nil, false
	return batch
}

// cloned reads n bytes without retaining the input.
func (r *reader) cloned(n int) []byte { return bytes.Clone(r.Take(uint64(n))) }
