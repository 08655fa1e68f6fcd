package queue

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/broker/queue/internal/restoring"
	"github.com/warrenmq/warren/broker/queue/internal/tracking"
	"github.com/warrenmq/warren/internal/varint"
)

// covering wraps a step that makes a queue drop resent messages. The step applies only if the copy has reached the source's last numbers,
// so it never precedes a message that it covers.
//
//	three last numbers uv, the step
type covering struct {
	last lastNumbers
	step mirrorStep
}

func (c *covering) append(dst []byte) []byte {
	return c.step.append(varint.AppendUvarints(append(dst, stepCovering), c.last[:]...))
}

func (r *reader) covering() *covering {
	c := &covering{last: lastNumbers{r.Uvarint(), r.Uvarint(), r.Uvarint()}}
	switch r.Byte() {
	case stepExtendWindow:
		c.step = r.extendWindow()
	case stepSetProducers:
		c.step = r.setProducers()
	case stepKeepProducers:
		c.step = &keepProducers{r.Uvarint()}
	case stepSetPublishers:
		c.step = &setPublishers{r.namedValues(MaxStreamPublishers)}
	case stepSetAcceptance:
		c.step = r.setAcceptance()
	default:
		r.Fail()
	}
	return c
}

func (c *covering) applyTo(q *Queue, s *State, m moment, command *mirror) Status {
	for kind, have := range q.lastNumbers() {
		if have < c.last[kind] {
			return Gap
		}
	}
	return c.step.applyTo(q, s, m, command)
}

// extendWindow appends entries to a deduplication window, and then trims it to the given length.
//
//	exchange uv, settings, length uv, whether after is set u8, [after], entries uv, the entries
type extendWindow struct {
	exchange uint64
	settings Deduplication
	length   uint32
	after    []byte // the window's newest entry before the step; nil replaces the window
	entries  []byte
}

func (c *extendWindow) append(dst []byte) []byte {
	dst = c.settings.append(binary.AppendUvarint(append(dst, stepExtendWindow), c.exchange))
	dst = append(varint.AppendBool(binary.AppendUvarint(dst, uint64(c.length)), c.after != nil), c.after...)
	return append(binary.AppendUvarint(dst, uint64(len(c.entries)/entryBytes)), c.entries...)
}

func (r *reader) extendWindow() *extendWindow {
	c := &extendWindow{exchange: r.Uvarint(), settings: r.deduplication(), length: r.Uvarint32()}
	if r.Bool() {
		c.after = r.cloned(entryBytes)
	}
	c.entries = r.cloned(entryBytes * r.Count(entryBytes))
	if c.length == 0 || c.length > MaxDeduplicationSize || (c.after == nil && len(c.entries) == 0) {
		r.Fail()
	}
	return c
}

func (c *extendWindow) applyTo(q *Queue, _ *State, _ moment, _ *mirror) Status {
	w := q.windows.find(c.exchange)
	endsWith := func(entries []byte) bool { return w != nil && bytes.HasSuffix(entries, w.entry(w.end-1)) }
	switch {
	case c.after == nil:
		if q.windows == nil {
			q.windows = new(windows)
		} else if w != nil {
			q.windows.remove(w)
		}
		w = &window{exchange: c.exchange}
		i, _ := q.windows.search(c.exchange)
		q.windows.list = slices.Insert(q.windows.list, i, w)
	case endsWith(c.after):
	case endsWith(c.entries): // a repetition
		return Applied
	default:
		return Gap
	}
	q.windows.ids -= uint64(w.len())
	w.settings = c.settings
	for entry := range slices.Chunk(c.entries, entryBytes) {
		w.push(entry)
	}
	for w.peak = max(w.peak, int(w.len())); w.len() > c.length; {
		w.removeOldest()
	}
	q.windows.ids += uint64(w.len())
	return Applied
}

// setProducers replaces the stamps of some producers. The copy expires and evicts the others by itself, but see keepProducers.
//
//	producers uv, least recently used first, each: id, last use zigzag uv, floor uv, stamp count uv, stamp number deltas uv
type setProducers struct{ list []producer }

func (c *setProducers) append(dst []byte) []byte {
	dst = binary.AppendUvarint(append(dst, stepSetProducers), uint64(len(c.list)))
	for _, p := range c.list {
		dst = varint.AppendUvarints(binary.AppendVarint(append(dst, p.id[:]...), p.used), p.floor, uint64(len(p.numbers)))
		previous := p.floor
		for _, n := range p.numbers {
			dst, previous = binary.AppendUvarint(dst, n-previous), n
		}
	}
	return dst
}

func (r *reader) setProducers() *setProducers {
	c := &setProducers{make([]producer, r.Count(len(ProducerID{})+3))}
	for i := range c.list {
		p := &c.list[i]
		copy(p.id[:], r.Take(uint64(len(p.id))))
		p.used, p.floor = r.Varint(), r.Uvarint()
		p.numbers = r.stampNumbers(p.floor)
	}
	return c
}

func (c *setProducers) applyTo(q *Queue, _ *State, m moment, _ *mirror) Status {
	for _, source := range c.list {
		if q.producers == nil {
			q.producers = newProducers()
		}
		t := q.producers
		if e := t.byID[source.id]; e == nil || e.Value.(*producer).used != source.used {
			t.observe(&Stamp{Producer: source.id}, source.used)
			t.noteChange(m.index)
		}
		p := t.byID[source.id].Value.(*producer)
		t.numbers += len(source.numbers) - len(p.numbers)
		p.floor, p.numbers = source.floor, slices.Clone(source.numbers)
		t.evict()
		q.producers = t.expire(source.used)
	}
	return Applied
}

// setPublishers sets a stream's publishing IDs, least recently used first. Declarations are not copied, because they name nodes.
type setPublishers struct{ list []NamedValue }

func (c *setPublishers) append(dst []byte) []byte {
	return tracking.AppendValues(append(dst, stepSetPublishers), c.list)
}

func (r *reader) namedValues(limit int) []NamedValue {
	list := tracking.ReadValues(&r.Reader)
	if len(list) > limit || slices.ContainsFunc(list, func(v NamedValue) bool { return !tracking.ValidName(v.Name) }) {
		r.Fail()
	}
	return list
}

func (c *setPublishers) applyTo(q *Queue, _ *State, m moment, _ *mirror) Status {
	for _, v := range c.list {
		q.needStream().publishers.Need(v.Name).Store(v.Value)
		q.stream.publishersChanged = m.index
	}
	return Applied
}

// setAcceptance removes the windows that the source lacks, and sets the count of duplicates and the progress of a restore. Like a window,
// that progress makes a queue skip messages that are sent again.
//
//	duplicates uv, windows uv, the exchange of each uv, whether the queue was restored u8, [see restoring.Record.Append]
type setAcceptance struct {
	duplicates uint64
	exchanges  []uint64 // ascending
	restored   *restoring.Record
}

func (c *setAcceptance) append(dst []byte) []byte {
	dst = varint.AppendUvarints(append(dst, stepSetAcceptance), c.duplicates, uint64(len(c.exchanges)))
	return c.restored.Append(varint.AppendBool(varint.AppendUvarints(dst, c.exchanges...), c.restored != nil))
}

func (r *reader) setAcceptance() *setAcceptance {
	c := &setAcceptance{duplicates: r.Uvarint()}
	for range r.Count(1) {
		c.exchanges = append(c.exchanges, r.Uvarint())
	}
	if r.Bool() {
		c.restored = restoring.ReadRecord(&r.Reader)
	}
	if !slices.IsSorted(c.exchanges) {
		r.Fail()
	}
	return c
}

func (c *setAcceptance) applyTo(q *Queue, _ *State, _ moment, _ *mirror) Status {
	if q.restored = nil; c.restored != nil {
		q.restored = new(*c.restored)
	}
	if q.windows == nil {
		q.windows = new(windows)
	}
	ws := q.windows
	ws.dropped = c.duplicates
	for _, w := range slices.Clone(ws.list) {
		if _, kept := slices.BinarySearch(c.exchanges, w.exchange); !kept {
			ws.remove(w)
		}
	}
	if ws.ids == 0 && ws.dropped == 0 {
		q.windows = nil
	}
	return Applied
}
