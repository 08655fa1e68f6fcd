package queue

import (
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/broker/level"
)

// addShared is addMessages for queued messages that other queues use too, so its spans need not be adjacent in their section. It requires
// level 6, and a queue that is not a stream.
//
//	the step addMessages with its kind, then for each span: the number of messages to skip before it uv
type addShared struct {
	addMessages
	starts []uint32 // the index of each span's first message, counted from mirror.first
}

// end returns the index after the last message.
func (c *addShared) end() uint32 { return c.starts[len(c.starts)-1] + c.spans[len(c.spans)-1].count }

func (c *addShared) append(dst []byte) []byte {
	dst = c.addMessages.append(append(dst, stepAddShared))
	end := uint32(0)
	for i, start := range c.starts {
		dst, end = binary.AppendUvarint(dst, uint64(start-end)), start+c.spans[i].count
	}
	return dst
}

func (r *reader) addShared() *addShared {
	kind := r.Byte()
	c := &addShared{addMessages: *r.addMessages()}
	end := uint64(0)
	for _, span := range c.spans {
		start := end + uint64(r.Uvarint32())
		c.starts, end = append(c.starts, uint32(start)), start+uint64(span.count)
	}
	if kind != stepAddMessages || c.kind != queuedList || len(c.spans) == 0 || end > maxPieceOrdinals {
		r.Fail()
	}
	return c
}

func (c *addShared) applyTo(q *Queue, s *State, m moment, command *mirror) Status {
	have := q.lastNumbers()[queuedList]
	switch {
	case have < c.after:
		return Gap
	case have >= c.through:
		return Applied
	case q.settings.Stream, uint64(command.section) >= uint64(len(command.messages.Sections)):
		return Stale
	}
	section := &command.messages.Sections[command.section]
	first := section.First + command.first
	if _, targeted := slices.BinarySearch(section.Queues, q.id); !targeted || section.SubBatches ||
		uint64(command.first)+uint64(c.end()) > uint64(section.Count) || !q.list.endsBefore(m.index, first+c.starts[0]) {
		return Stale
	}
	part := *section // one span at a time, so that a queue does not decode the messages of the others
	for i, start := range c.starts {
		part.First, part.Count = first+start, c.spans[i].count
		s.load.open(command.messages.batch, &part)
		one := addMessages{kind: queuedList, spans: c.spans[i : i+1]}
		one.load(q, m, s.load.read(), 0, have)
	}
	s.load.open(nil, nil) // drop the reference to the batch, so that its memory can be freed
	s.awaitRemovals(q, true)
	q.next = c.through + 1
	return Applied
}

// A shared piece adds messages to several queues:
//
//	level u8, stepAddShared u8, messages uv, queues uv, the source's ID of each queue uv, each queue's addShared, the encoded messages

// SharedPieceQueues returns the source's IDs of the queues in an untrusted piece, which MirrorBuilder.AddShared must then take. It returns
// nil for any other piece. Only Recording.ShareMessages leads to shared pieces.
func SharedPieceQueues(piece []byte) []ID {
	r := newReader(piece[:min(len(piece), maxStepBytes)])
	_, queues := r.sharedHead()
	return queues
}

func (r *reader) sharedHead() (messages uint32, queues []ID) {
	if r.Byte() != level.Sixth || r.Byte() != stepAddShared {
		return 0, nil
	}
	messages = r.Uvarint32()
	const leastQueueBytes = 12 // an ID and the smallest step
	for n := r.Count(leastQueueBytes); n > 0 && !r.Failed(); n-- {
		queues = append(queues, ID(r.Uvarint()))
	}
	if r.Failed() || messages > maxPieceOrdinals {
		return 0, nil
	}
	return messages, queues
}

// AddShared is like Add for a shared piece. It takes the copy of each queue that SharedPieceQueues lists, or 0 if that copy is in another
// group. The batch gets one command for each of the others, in order, and each message that they need once.
func (b *MirrorBuilder) AddShared(to []ID, piece []byte) error {
	head := piece[:min(len(piece), maxStepBytes)]
	r := newReader(head)
	messages, sources := r.sharedHead()
	if len(sources) == 0 || len(sources) != len(to) || len(piece) > MaxBatchBytes/2 {
		return malformed("head of a shared piece")
	}
	var (
		queues []ID
		steps  []*addShared
		opened = make([]int32, messages+1) // by message: the spans that begin, less those that have ended
	)
	for _, id := range to {
		kind, step := r.Byte(), r.addShared()
		if kind != stepAddShared || r.Failed() || step.end() > messages {
			return malformed("step of a shared piece")
		}
		if id == 0 {
			continue
		}
		queues, steps = append(queues, id), append(steps, step)
		for i, start := range step.starts {
			opened[start]++
			opened[start+step.spans[i].count]--
		}
	}
	if n := len(queues); n == 0 || len(slices.Compact(slices.Sorted(slices.Values(queues)))) < n {
		return malformed("queues of a shared piece")
	}
	size := len(head) - r.Len()
	places, err := b.addUsed(queues, opened[:messages], piece[size:])
	if err != nil {
		return err
	}
	for i, step := range steps {
		section, first := b.lastSection(), places[step.starts[0]]
		for n, start := range step.starts {
			step.starts[n] = places[start] - first
		}
		b.commands = append(b.commands, mirror{queue: queues[i], section: section, first: first, step: step})
	}
	b.stepBytes += size + len(steps)*(commandBytes+8)
	return nil
}

// addUsed adds the messages that are in any span to one section, and returns their indexes there.
func (b *MirrorBuilder) addUsed(to []ID, opened []int32, encoded []byte) (places []uint32, err error) {
	places = make([]uint32, len(opened))
	spans := int32(0)
	for i, change := range opened {
		var m Message
		if m, encoded, err = b.readMessage(encoded); err != nil {
			return nil, err
		}
		if m.IsSubBatch() {
			return nil, malformed("sub-batch in a shared piece")
		}
		if spans += change; spans > 0 {
			b.messages.Add(to, &m)
			places[i] = b.messages.sections[b.lastSection()].count - 1
		}
	}
	if len(encoded) > 0 {
		return nil, malformed("bytes after the messages of a piece")
	}
	return places, nil
}
