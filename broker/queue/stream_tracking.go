package queue

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/tracking"
)

// NamedValue is a consumer's Name with the Value of its stored offset, or a publisher's Name with its highest stored publishing ID.
type NamedValue = tracking.NamedValue

// MaxStoredOffsets is the number of consumer names for which one stream stores an offset. Further names are refused, and none is evicted.
const MaxStoredOffsets = tracking.MaxOffsets

// StoreOffsets stores the offsets of named consumers, in order. The latest store wins, even if it is lower or past the end of the stream.
// The state does not interpret the values. They stay until they or the stream are deleted, regardless of retention and forced recovery.
//
// Result.Count is the number of offsets stored. Result.Refused lists the indexes of the others: their name is empty or longer than
// MaxStreamName, or it is new and the stream already has MaxStoredOffsets. Result.Status is NoQueue if the group has no such stream.
type StoreOffsets struct {
	Queue   ID
	Offsets []NamedValue
}

// DeleteOffset deletes a consumer's stored offset. Result.Count is 1 if there was one.
type DeleteOffset struct {
	Queue ID
	Name  string
}

func (StoreOffsets) command() {}
func (DeleteOffset) command() {}

// Level returns the lowest level that supports the command.
func (StoreOffsets) Level() uint64 { return level.Fourth }

// Level returns the lowest level that supports the command.
func (DeleteOffset) Level() uint64 { return level.Fourth }

func (c StoreOffsets) stream() ID { return c.Queue }
func (c DeleteOffset) stream() ID { return c.Queue }

func (c StoreOffsets) appendTo(dst []byte) []byte {
	return tracking.AppendValues(appendTag(dst, tagStoreOffsets, c.Queue), c.Offsets)
}

func (c DeleteOffset) appendTo(dst []byte) []byte {
	return tracking.AppendName(appendTag(dst, tagDeleteOffset, c.Queue), c.Name)
}

func (c StoreOffsets) applyToStream(q *Queue, _ moment) Result {
	answer := Result{Status: Applied}
	for i, offset := range c.Offsets {
		if q.needStream().offsets.Store(offset) {
			answer.Count++
		} else {
			answer.Refused = append(answer.Refused, uint32(i))
		}
	}
	return answer
}

func (c DeleteOffset) applyToStream(q *Queue, _ moment) Result {
	if _, ok := q.Offset(c.Name); !ok {
		return Result{Status: Applied}
	}
	delete(q.stream.offsets, c.Name)
	return Result{Status: Applied, Count: 1}
}

// Offset returns a consumer's stored offset.
func (q *Queue) Offset(name string) (offset uint64, ok bool) {
	offset, ok = q.streamOrEmpty().offsets[name]
	return offset, ok
}

// OffsetCount returns the number of stored offsets.
func (q *Queue) OffsetCount() int { return len(q.streamOrEmpty().offsets) }

// Offsets lists the stored offsets, sorted by name.
func (q *Queue) Offsets() []NamedValue { return q.streamOrEmpty().offsets.Sorted() }

// Declaration is the latest declaration of a publisher reference: its Generation, and the Node and process Epoch of its publisher.
type Declaration = tracking.Declaration

// DeclarePublisher starts a new generation of a publisher reference, which fences the earlier ones. Result.Count is the new generation,
// or 0 if the command had no effect.
type DeclarePublisher struct {
	Queue     ID
	Reference string
	Node      string
	Epoch     uint64
	Replaces  uint64 // unless it is 0, the command has an effect only if this is the current generation
}

func (DeclarePublisher) command() {}

// Level returns the lowest level that supports the command.
func (DeclarePublisher) Level() uint64 { return level.Fourth }

func (c DeclarePublisher) stream() ID { return c.Queue }

func (c DeclarePublisher) appendTo(dst []byte) []byte {
	dst = tracking.AppendName(tracking.AppendName(appendTag(dst, tagDeclarePublisher, c.Queue), c.Reference), c.Node)
	return appendU64s(dst, c.Epoch, c.Replaces)
}

func (r *reader) declarePublisher(q ID) DeclarePublisher {
	return DeclarePublisher{
		Queue: q, Reference: tracking.ReadName(&r.Reader), Node: tracking.ReadName(&r.Reader), Epoch: r.Uint64(), Replaces: r.Uint64(),
	}
}

func (c DeclarePublisher) applyToStream(q *Queue, m moment) Result {
	current := q.Declaration(c.Reference).Generation
	if !tracking.ValidName(c.Reference) || (c.Replaces != 0 && c.Replaces != current) {
		return Result{Status: Applied}
	}
	// With the log index, a reference that was evicted does not repeat a generation.
	d := Declaration{Generation: max(current+1, m.index), Node: c.Node, Epoch: c.Epoch}
	q.needStream().publishers.Need(c.Reference).Declaration = d
	return Result{Status: Applied, Count: d.Generation}
}

// Declaration returns the latest declaration of a publisher reference.
func (q *Queue) Declaration(reference string) Declaration {
	return q.streamOrEmpty().publishers.Get(reference).Declaration
}

// MaxStreamPublishers is the number of named publishers that one stream remembers. A further one evicts the publisher that has been idle
// longest. The stream refuses the evicted publisher's entries until it is declared again, and may then store a resend twice.
const MaxStreamPublishers = tracking.MaxPublishers

// Sequence returns the highest publishing ID that is stored for a named publisher.
func (q *Queue) Sequence(reference string) (id uint64, ok bool) {
	r := q.streamOrEmpty().publishers.Get(reference)
	return r.Value, r.Stored
}

// importSequence sets a publishing ID from a backup or another broker. It skips a declared publisher, which may already be numbering new
// messages from the ID that it has queried. A higher ID would drop those messages as duplicates.
func (q *Queue) importSequence(publisher NamedValue) {
	if q.Declaration(publisher.Name).Generation == 0 {
		q.needStream().publishers.Need(publisher.Name).Store(publisher.Value)
		q.stream.publishersChanged = q.changed
	}
}

// Publishers lists the named publishers with their highest stored publishing IDs, sorted by name.
func (q *Queue) Publishers() []NamedValue {
	list := q.streamOrEmpty().publishers.ByUse()
	slices.SortFunc(list, func(a, b NamedValue) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// incoming steps through the published messages of a section. A sub-batch is one step, so that it is stored, dropped or refused whole.
type incoming struct {
	ordinals uint32 // how many ordinals the current message has
	size     uint32 // body size
	entry    StreamEntry

	load    *load
	batch   publishBatch
	entries bool // whether the section has named publishers or sub-batches
}

func (in *incoming) open(l *load) {
	in.load = l
	if l.section.Sequenced || l.section.SubBatches {
		var err error
		in.batch, err = openPublish(l.batch)
		in.entries = err == nil // an error is not expected: leaders check batches with Verify before proposing them
	}
}

// read moves to the message that starts at index i of the section. Unless the section has stream entries, load.read must have run.
func (in *incoming) read(i uint32) {
	s := in.load.section
	if !in.entries {
		in.ordinals, in.size = 1, in.load.sizes.get(i)
		return
	}
	m, _ := in.batch.message(s.First + i) // an unreadable message counts as an empty one, as in load.read
	m.Extensions.StreamEntry(&in.entry)
	in.ordinals, in.size = in.batch.sameMessage(s, i), uint32(len(m.Body))
	if m.flags&(hasPassed|hasDied|hasHops) != 0 { // dropping a moved or dead-lettered copy as a duplicate would lose the only one
		in.entry.Publisher = nil
	}
}

// sameMessage returns the number of ordinals from index i of a section that refer to one message. Only a sub-batch has more than 1.
func (p *publishBatch) sameMessage(s *Section, i uint32) uint32 {
	n := uint32(1)
	for s.SubBatches && i+n < s.Count && p.offset(s.First+i+n) == p.offset(s.First+i) {
		n++
	}
	return n
}

// verdict is a queue's decision about one published message.
type verdict uint8

const (
	store verdict = iota
	dropDuplicate
	refuseFull  // the queue has no room, or accepts no messages at present
	refuseEntry // the stream has fenced the publisher or lacks its previous entry, or a sub-batch is for another type of queue
)

// checkEntry applies the rules for stream entries. It also returns the record of the entry's publisher, if the stream has one.
func (q *Queue) checkEntry(in *incoming) (verdict, *tracking.Publisher) {
	e := &in.entry
	switch {
	case e.Records > 0 && !q.mayBeStream():
		return refuseEntry, nil
	case !q.tracksPublisher(e):
		return store, nil
	}
	var publisher *tracking.Publisher
	if q.stream != nil {
		publisher = q.stream.publishers.Use(e.Publisher)
	}
	var generation uint64
	if publisher != nil {
		generation = publisher.Generation
	}
	switch stored := publisher != nil && publisher.Stored; {
	case e.Generation != generation:
		return refuseEntry, publisher
	case stored && e.ID <= publisher.Value:
		return dropDuplicate, publisher
	case e.HasPrevious && (!stored || e.Previous > publisher.Value):
		return refuseEntry, publisher
	}
	return store, publisher
}

func (q *Queue) tracksPublisher(e *StreamEntry) bool { return len(e.Publisher) > 0 && q.mayBeStream() }

// recordEntry makes the ID of a confirmed entry its publisher's highest one. The publisher argument comes from checkEntry.
func (q *Queue) recordEntry(e *StreamEntry, publisher *tracking.Publisher) {
	switch {
	case publisher != nil:
		publisher.Store(e.ID)
	case q.tracksPublisher(e):
		q.needStream().publishers.Need(string(e.Publisher)).Store(e.ID)
	default:
		return
	}
	q.stream.publishersChanged = q.changed
}
