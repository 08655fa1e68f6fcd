package queue

import "github.com/warrenmq/warren/broker/queue/internal/tracking"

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
	}
}
