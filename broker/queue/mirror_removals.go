package queue

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/queue/internal/tracking"
	"github.com/warrenmq/warren/internal/varint"
	"github.com/warrenmq/warren/internal/xmaps"
)

// keepLive removes the messages of one list with the numbers (after, through], except for those that are live in the source.
//
//	list u8, after uv, through uv as a delta, ranges uv, each as in appendRangeAfter
type keepLive struct {
	kind           listKind
	after, through uint64
	live           []Range
}

func (c *keepLive) append(dst []byte) []byte {
	return appendAscending(varint.AppendUvarints(append(dst, stepKeepLive, byte(c.kind)), c.after, c.through-c.after), c.after, c.live)
}

func (r *reader) keepLive() *keepLive {
	c := &keepLive{kind: r.listKind(), after: r.numberAfter(0)}
	c.through = r.numberAfter(c.after)
	if c.live = r.ascending(c.after); len(c.live) > 0 && c.live[len(c.live)-1].Last > c.through {
		r.Fail()
	}
	return c
}

// countIn counts the messages of one list in r. For a range that starts at the head, it visits only the messages after the range.
func (q *Queue) countIn(kind listKind, r Range) uint64 {
	l := &q.list
	switch {
	case kind == scheduledList && q.schedule == nil:
		return 0
	case kind == scheduledList:
		return q.schedule.count(r)
	case kind == deadList:
		l = &q.dead
	}
	if r.First <= 1 && len(l.chunks) > 0 && r.Last >= l.chunks[len(l.chunks)/2].last() {
		return l.messages - l.live(Range{First: r.Last + 1, Last: highest})
	}
	return l.live(r)
}

func (c *keepLive) applyTo(q *Queue, s *State, m moment, _ *mirror) Status {
	if q.lastNumbers()[c.kind] < c.through {
		return Gap
	}
	if q.settings.Stream && c.kind == queuedList { // the source had no settings yet, so it has removed nothing
		return Applied
	}
	var gone []Range
	kept, expected := q.countIn(c.kind, Range{First: c.after + 1, Last: c.through}), uint64(0)
	for r := range between(c.live, c.through) {
		r.First = max(r.First, c.after+1)
		if r.First > r.Last {
			continue
		}
		if n := q.countIn(c.kind, r); n > 0 {
			gone, kept = append(gone, r), kept-n
		}
	}
	for _, r := range c.live {
		expected += rangeSize(r)
	}
	if kept != expected {
		return Stale
	}
	switch c.kind {
	case queuedList:
		var total removed
		for _, r := range gone {
			q.remove(m, r, CountSettledOnPrimary, &total)
		}
		q.subtractBytes(total.bytes)
		s.trimPresettled(q.id)
	case scheduledList:
		q.removeScheduled(m, gone, CountSettledOnPrimary)
	default:
		q.removeDeadLetters(m, gone, DeadLetterOnPrimary)
	}
	return Applied
}

// trimStream applies the source's retention. The copy has its own segments and removes each as a whole, so it may keep older messages. It
// also keeps messages that the source has lost; see losses. A former source may start later than its new source, so only a range is checked.
//
//	first uv, mark uv, checked.First uv, checked.Last uv, messages uv
type trimStream struct {
	first, mark uint64
	checked     Range
	messages    uint64 // the source's messages in checked
}

func (c *trimStream) append(dst []byte) []byte {
	return varint.AppendUvarints(append(dst, stepTrimStream), c.first, c.mark, c.checked.First, c.checked.Last, c.messages)
}

func (r *reader) trimStream() *trimStream {
	c := &trimStream{first: r.numberAfter(0), mark: r.Uvarint(), checked: Range{First: r.numberAfter(0), Last: r.numberAfter(0)}}
	if c.messages = r.Uvarint(); c.first == 0 || c.first > c.checked.Last+1 {
		r.Fail()
	}
	return c
}

func (c *trimStream) applyTo(q *Queue, s *State, m moment, _ *mirror) Status {
	switch {
	case q.next <= c.checked.Last:
		return Gap
	case !q.settings.Stream, c.messages > 0 && q.MessagesFrom(c.checked.First)-q.MessagesFrom(c.checked.Last+1) < c.messages:
		return Stale
	}
	if q.mark = c.mark; q.First() < c.first {
		s.purge(m, q, Purge{Through: c.first - 1})
	}
	return Applied
}

// countTrimmed adds the messages that retention removed before they were copied to a stream's ledger. State.RemovedBetween needs them to
// tell how many messages a consumer has missed. The step needs level 6.
//
//	first uv, messages uv
type countTrimmed struct {
	first    uint64 // where the source starts
	messages uint64 // all that the source's retention has removed
}

func (c *countTrimmed) append(dst []byte) []byte {
	return varint.AppendUvarints(append(dst, stepCountTrimmed), c.first, c.messages)
}

func (c *countTrimmed) applyTo(q *Queue, _ *State, m moment, _ *mirror) Status {
	if !q.settings.Stream {
		return Stale
	}
	known := q.Messages() - q.MessagesFrom(c.first) // these are counted when their segment goes
	if q.counts != nil {
		known += q.counts[DiscardedRetention]
	}
	if c.messages > known {
		q.account(m, CountStored, c.messages-known)
		q.account(m, DiscardedRetention, c.messages-known)
	}
	return Applied
}

// setValues sets the counts of queued messages, or the due times of scheduled ones. The high half of a count's value is details.failed,
// and the low half is the number of requeues.
//
//	list u8, ranges uv, each: numbers as in appendRangeAfter, value uv
type setValues struct {
	kind   listKind
	values []rangeValue
}

type rangeValue struct {
	Range
	value uint64
}

func (c *setValues) append(dst []byte) []byte {
	dst = binary.AppendUvarint(append(dst, stepSetValues, byte(c.kind)), uint64(len(c.values)))
	last := uint64(0)
	for _, v := range c.values {
		dst, last = binary.AppendUvarint(appendRangeAfter(dst, last, v.Range), v.value), v.Last
	}
	return dst
}

func (r *reader) setValues() *setValues {
	c := &setValues{kind: r.listKind(), values: make([]rangeValue, r.Count(3))}
	last := uint64(0)
	for i := range c.values {
		c.values[i] = rangeValue{r.rangeAfter(last), r.Uvarint()}
		if last = c.values[i].Last; c.kind == deadList || (c.kind == scheduledList && c.values[i].value > MaxDue) {
			r.Fail()
		}
	}
	return c
}

func (c *setValues) applyTo(q *Queue, _ *State, m moment, _ *mirror) Status {
	for _, v := range c.values {
		if c.kind == queuedList {
			q.runsIn(v.Range, func(c *chunk, i int, first, last uint64) {
				c.setCounts(i, first, last, uint32(v.value), uint32(v.value>>32))
			})
			q.countsChanged = m.index
		} else if r := q.schedule.find(v.First); r != nil && (v.First < v.Last || r.tag.due() != int64(v.value)) {
			q.schedule.setDue(v.Range, int64(v.value))
			q.schedule.duesChanged = m.index
		}
	}
	return Applied
}

// setCounts sets the counts of the messages [first, last] within run i.
func (c *chunk) setCounts(i int, first, last uint64, returned, failed uint32) {
	x := c.needExtra(i)
	size := uint32(c.runs[i].last()-x.base) + 1
	from, to := uint32(first-x.base), uint32(last-x.base)+1
	x.returned = fillColumn(x.returned, size, from, to, returned)
	if failed > 0 && x.details == nil {
		x.details = &details{}
	}
	if failed > 0 || x.detail().failed != nil {
		x.details.failed = fillColumn(x.details.failed, size, from, to, failed)
	}
	c.shareExtra(i)
}

// setModifications replaces the modifications of the queued messages with the numbers (after, through].
//
//	after uv, through uv as a delta, count uv, each: seq uv as the gap after the previous one, then as in a snapshot
type setModifications struct {
	after, through uint64
	list           []modifiedMessage
}

type modifiedMessage struct {
	seq uint64
	*Modification
}

func (c *setModifications) append(dst []byte) []byte {
	dst = varint.AppendUvarints(append(dst, stepSetModifications), c.after, c.through-c.after, uint64(len(c.list)))
	last := c.after
	for _, d := range c.list {
		dst, last = d.Annotations.appendTo(varint.AppendUvarints(dst, d.seq-last-1, uint64(d.NotBefore), uint64(d.Uncounted))), d.seq
	}
	return dst
}

func (r *reader) setModifications() *setModifications {
	c := &setModifications{after: r.numberAfter(0)}
	c.through = r.numberAfter(c.after)
	last := c.after
	for n := r.Count(4); n > 0 && !r.Failed(); n-- {
		last = r.numberAfter(last + 1)
		d := &Modification{NotBefore: r.notBefore(r.Uvarint()), Uncounted: r.Uvarint32(), Annotations: r.annotations()}
		c.list = append(c.list, modifiedMessage{last, d})
	}
	if last > c.through {
		r.Fail()
	}
	return c
}

func (c *setModifications) applyTo(q *Queue, _ *State, m moment, _ *mirror) Status {
	q.modified.settle(Range{First: c.after + 1, Last: c.through}, false)
	for _, source := range c.list {
		if _, live := q.Lookup(source.seq); !live || q.settings.Stream {
			continue
		}
		d := *source.Modification
		if q.modified.bytes+len(d.Annotations) > MaxQueueAnnotationBytes { // as in Modify; possible only if the source is at the limit too
			d.Annotations = nil
		}
		q.modified.set(source.seq, &d)
	}
	q.countsChanged = m.index
	return Applied
}

// setDelivery sets what a queue's next leader must know of earlier deliveries. It also corrects the estimated size of the messages, if
// the copy has none after last.
//
//	last uv, mark uv, bytes uv, presettled.First uv (0: none), presettled.Last uv
type setDelivery struct {
	last, mark, bytes uint64
	presettled        Range
}

func (c *setDelivery) append(dst []byte) []byte {
	return varint.AppendUvarints(append(dst, stepSetDelivery), c.last, c.mark, c.bytes, c.presettled.First, c.presettled.Last)
}

func (r *reader) setDelivery() *setDelivery {
	c := &setDelivery{last: r.numberAfter(0), mark: r.Uvarint(), bytes: r.numberAfter(0)}
	c.presettled = Range{First: r.Uvarint(), Last: r.Uvarint()}
	if c.presettled.First > c.presettled.Last || c.presettled.Last > c.last {
		r.Fail()
	}
	return c
}

func (c *setDelivery) applyTo(q *Queue, s *State, _ moment, _ *mirror) Status {
	if q.next <= c.last {
		return Gap
	}
	q.mark, q.heldMessages, q.heldBytes = c.mark, 0, 0
	if q.next == c.last+1 && q.messages > 0 && !q.settings.Stream {
		q.bytes = c.bytes
	}
	s.awaitRemovals(q, q.next > c.last+1)
	delete(s.presettled, q.id)
	if c.presettled.First > 0 && !q.settings.Stream { // no leader has term 0, so the next one removes the messages
		xmaps.Put(&s.presettled, q.id, presettledRange{Range: c.presettled})
		s.trimPresettled(q.id)
	}
	return Applied
}

// setOffsets replaces all stored offsets of a stream.
type setOffsets struct{ list []NamedValue }

func (c *setOffsets) append(dst []byte) []byte {
	return tracking.AppendValues(append(dst, stepSetOffsets), c.list)
}

func (c *setOffsets) applyTo(q *Queue, _ *State, m moment, _ *mirror) Status {
	stream := q.needStream()
	stream.offsets, stream.offsetsChanged = nil, m.index
	for _, offset := range c.list {
		stream.offsets.Store(offset) // cannot fail, because the decoder has checked the names and their number
	}
	return Applied
}
