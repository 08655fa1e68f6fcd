package queue

import (
	"cmp"
	byRef "container/heap"
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/varint"
	"github.com/warrenmq/warren/internal/xmaps"
)

// ShareMessages makes Additions emit a message once, however many of the selected queues lack it. The caller must then be ready for shared
// pieces; see SharedPieceQueues. The result estimates how much smaller the additions are than the sum of Select's results.
//
// It may be called once, after the last Select. It has no effect below level 6, nor on streams, scheduled messages and dead letters.
func (r *Recording) ShareMessages() (saved uint64) {
	if r.level < level.Sixth || len(r.unsent) < 2 {
		return 0
	}
	sharing := make(map[*recordedQueue]bool)
	var furthest struct { // the run that reaches furthest into the log so far
		queue *recordedQueue
		index uint64
		end   uint32
	}
	for all := newLackingCursors(r.unsent); len(all) > 0; all.advance(all[0].nextRun()) {
		c := all[0]
		at, end := c.ref(), c.run.ordinal+c.run.count
		if at.Index == furthest.index && at.Ordinal < furthest.end {
			sharing[c.queue], sharing[furthest.queue] = true, true
			n := uint64(min(end, furthest.end) - at.Ordinal)
			saved += share(uint64(c.run.bytes), 0, n, uint64(c.run.count)) + storedMessageBytes*n
		}
		if at.Index != furthest.index || end > furthest.end {
			furthest.queue, furthest.index, furthest.end = c.queue, at.Index, end
		}
	}
	for _, q := range r.unsent {
		if sharing[q] {
			r.shared.queues = append(r.shared.queues, q)
		}
	}
	r.unsent = slices.DeleteFunc(r.unsent, func(q *recordedQueue) bool { return sharing[q] })
	r.shared.cursors = newLackingCursors(r.shared.queues)
	return saved
}

// lackingCursor visits the queued messages that a copy lacks, which are in log order. It unpacks no chunk, because many cursors are open
// at once.
type lackingCursor struct {
	queue    *recordedQueue
	chunks   listImage     // those after the current one
	packed   *packedCursor // nil in a recorded run
	recorded []run         // those after the current one

	run run    // its field live is not valid
	n   uint32 // the current message of the run
}

func (c *lackingCursor) ref() Ref { return Ref{Index: c.run.index, Ordinal: c.run.ordinal + c.n} }

func (c *lackingCursor) nextMessage() bool {
	c.n++
	return c.skipUnneeded() || c.nextRun()
}

// skipUnneeded moves to the first message from c.n that the copy lacks, and reports whether the run has one.
func (c *lackingCursor) skipUnneeded() bool {
	have := c.queue.copy.last[queuedList]
	for c.n < c.run.count && (c.run.first+uint64(c.n) <= have || (c.packed != nil && c.packed.settledAt(c.n))) {
		c.n++
	}
	return c.n < c.run.count
}

func (c *lackingCursor) nextRun() bool {
	for {
		switch {
		case c.packed != nil && c.packed.next():
			c.run = c.packed.run
		case len(c.chunks) > 0:
			c.packed, c.chunks = new(c.chunks[0].cursor()), c.chunks[1:]
			c.run = c.packed.run
		case len(c.recorded) > 0:
			c.packed, c.run, c.recorded = nil, c.recorded[0], c.recorded[1:]
		default:
			return false
		}
		if c.n = 0; c.skipUnneeded() {
			return true
		}
	}
}

// lackingCursors is a heap, ordered by the place of each cursor's message in the log.
type lackingCursors []*lackingCursor

// newLackingCursors leaves out streams, whose segment files share nothing, and queues that may yet become streams.
func newLackingCursors(queues []*recordedQueue) (h lackingCursors) {
	for _, q := range queues {
		if s := q.start.settings; s.Stream || *s == (Settings{}) {
			continue
		}
		if c := (&lackingCursor{queue: q, chunks: q.start.queued.after(q.copy.last[queuedList]), recorded: q.runs}); c.nextRun() {
			h = append(h, c)
		}
	}
	byRef.Init(&h)
	return h
}

// advance restores the order after the first cursor has moved, or removes that cursor if it has no more messages.
func (h *lackingCursors) advance(more bool) {
	if more {
		byRef.Fix(h, 0)
	} else {
		byRef.Pop(h)
	}
}

func (h lackingCursors) Len() int      { return len(h) }
func (h lackingCursors) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *lackingCursors) Push(x any)   { *h = append(*h, x.(*lackingCursor)) }

func (h lackingCursors) Less(i, j int) bool {
	a, b := h[i].ref(), h[j].ref()
	return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Ordinal, b.Ordinal)) < 0
}

func (h *lackingCursors) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// sharedAdditions emits the queued messages of the queues that share any, in log order. All copies thus pass a message in the same piece,
// and a later round finds none that only some of them have.
type sharedAdditions struct {
	queues  []*recordedQueue
	cursors lackingCursors
}

// write emits about share bytes. Once no message is left, it returns the queues, which may still lack other additions.
func (s *sharedAdditions) write(share uint64, log *logReader, emit func(ID, []byte) error) (finished []*recordedQueue, err error) {
	var p sharedDraft
	for sent := uint64(0); len(s.cursors) > 0 && (sent == 0 || sent < share); {
		ref := s.cursors[0].ref()
		m, err := log.read(ref)
		if err != nil {
			return nil, err
		}
		if len(p.messages)+4*int(p.count)+p.stepBytes+m.PayloadSize() > pieceBytes {
			if err := p.flush(emit); err != nil {
				return nil, err
			}
		}
		p.addMessage(&m)
		sent += uint64(m.PayloadSize()) + spanBytes
		for len(s.cursors) > 0 && s.cursors[0].ref() == ref && p.stepBytes < maxStepBytes/2 { // further queues get the message again
			p.addToQueue(s.cursors[0])
			s.cursors.advance(s.cursors[0].nextMessage())
		}
	}
	if err := p.flush(emit); err != nil || len(s.cursors) > 0 {
		return nil, err
	}
	for _, q := range s.queues {
		q.copy.messages, q.copy.bytes = q.lacking()
	}
	finished, s.queues = s.queues, nil
	return finished, nil
}

// sharedDraft is a shared piece under construction.
type sharedDraft struct {
	queues    []*recordedQueue
	steps     map[*recordedQueue]*addShared
	stepBytes int

	messages []byte
	count    uint32
	owner    Owner // of the last message
	newOwner bool  // whether it differs from that of the message before
}

// sharedStepBytes is the most that a queue takes in a shared piece without its spans.
const sharedStepBytes = 48

func (p *sharedDraft) addMessage(m *Message) {
	owner := m.Extensions.Owner()
	p.messages, p.count = appendMessage(p.messages, messageFlags(m), m), p.count+1
	p.owner, p.newOwner = owner, owner != p.owner
}

// addToQueue gives the last message to the cursor's queue.
func (p *sharedDraft) addToQueue(c *lackingCursor) {
	step := p.steps[c.queue]
	if step == nil {
		step = &addShared{addMessages: addMessages{kind: queuedList, after: c.queue.copy.last[queuedList]}}
		xmaps.Put(&p.steps, c.queue, step)
		p.queues, p.stepBytes = append(p.queues, c.queue), p.stepBytes+sharedStepBytes
	}
	span, n := mirrorSpan{first: c.run.first + uint64(c.n), count: 1, at: c.run.at}, len(step.spans)
	if n > 0 && !p.newOwner && step.end() == p.count-1 && step.spans[n-1].continuesWith(span) {
		step.spans[n-1].count++
	} else {
		step.spans, step.starts, p.stepBytes = append(step.spans, span), append(step.starts, p.count-1), p.stepBytes+spanBytes
	}
	step.through = span.first
}

// flush emits the piece, unless it is empty, and advances the positions of its copies.
func (p *sharedDraft) flush(emit func(ID, []byte) error) error {
	if p.count == 0 {
		return nil
	}
	piece := append(make([]byte, 0, p.stepBytes+len(p.messages)), level.Sixth, stepAddShared)
	piece = varint.AppendUvarints(piece, uint64(p.count), uint64(len(p.queues)))
	for _, q := range p.queues {
		piece = binary.AppendUvarint(piece, uint64(q.id))
	}
	for _, q := range p.queues {
		piece, q.copy.last[queuedList] = p.steps[q].append(piece), p.steps[q].through
	}
	piece, first := append(piece, p.messages...), p.queues[0].id
	*p = sharedDraft{messages: p.messages[:0]}
	return emit(first, piece)
}
