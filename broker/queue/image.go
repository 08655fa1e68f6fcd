package queue

import (
	"iter"
	"maps"
	"slices"
	"sort"

	"github.com/warrenmq/warren/broker/queue/internal/archive"
	"github.com/warrenmq/warren/broker/queue/internal/restoring"
)

// listKind names one of a queue's three sequences of numbers.
type listKind uint8

const (
	queuedList listKind = iota
	scheduledList
	deadList
	listKinds
)

func (k listKind) String() string {
	return [...]string{"messages", "scheduled messages", "dead letters"}[k]
}

// lastNumbers has the last number that a queue has assigned in each list.
type lastNumbers [listKinds]uint64

func (q *Queue) lastNumbers() lastNumbers { return lastNumbers{q.next - 1, q.LastScheduled(), q.died} }

func rangeSize(r Range) uint64 { return r.Last - r.First + 1 }

// queueImage is an immutable copy of a queue, for a Capture or the start of a Recording. A cutImage has the rest of its state.
type queueImage struct {
	settings    *Settings
	last        lastNumbers
	first       uint64 // see Queue.First
	mark, bytes uint64
	presettled  Range

	// Only a Recording sets these fields.
	lost    [listKinds][]Range
	trimmed uint64 // the number of a stream's messages that retention has removed; 0 below level 6

	segments     []archive.File
	queued, dead listImage
	schedule     *schedule // nil if no message was ever scheduled

	// These kinds of state are sent only if they have changed.
	countsChanged, duesChanged, offsetsChanged bool
	modified                                   modifications // also copied for dead letters
	offsets                                    []NamedValue
}

// image copies the queue. It takes one step per chunk, page and segment, and encodes only the chunks that have changed. With cache, the
// queue keeps those encodings for the next image, which is worth their memory only if images are frequent.
func (q *Queue) image(since uint64, cache bool) queueImage {
	im := queueImage{
		settings: q.settings, last: q.lastNumbers(), first: q.First(), mark: q.mark, bytes: q.bytes,
		queued: q.list.image(cache), dead: q.dead.image(cache),
		countsChanged:  changedAfter(q.countsChanged, since),
		offsetsChanged: q.settings.Stream && changedAfter(q.streamOrEmpty().offsetsChanged, since),
	}
	if q.stream != nil {
		im.segments = slices.Clone(q.stream.archive.Files())
	}
	if q.schedule != nil {
		im.schedule, im.duesChanged = q.schedule.freeze(), changedAfter(q.schedule.duesChanged, since)
	}
	if im.countsChanged || q.dead.messages > 0 {
		im.modified.bySeq = maps.Clone(q.modified.bySeq)
	}
	if q.stream != nil && changedAfter(q.stream.offsetsChanged, since) {
		im.offsets = q.Offsets()
	}
	return im
}

// memory estimates the bytes that the image does not share with its queue.
func (im *queueImage) memory() int {
	index := 8*(len(im.queued)+len(im.dead)) + 48*len(im.schedule.pageList()) + 160*len(im.segments)
	return index + 32*(len(im.modified.bySeq)+len(im.offsets))
}

// pageList returns the pages. The receiver may be nil.
func (s *schedule) pageList() []schedulePage {
	if s == nil {
		return nil
	}
	return s.pages
}

// listImage is an immutable copy of a list.
type listImage []*packed

func (l *list) image(cache bool) listImage {
	im := make(listImage, len(l.chunks))
	for n, c := range l.chunks {
		im[n] = c.encoded()
		if cache && c.packed == nil {
			c.image = im[n]
		}
	}
	return im
}

// after returns the chunks that have numbers above the given one.
func (im listImage) after(number uint64) listImage {
	return im[sort.Search(len(im), func(i int) bool { return im[i].tail.last() > number }):]
}

// runs yields each run with its per-message data, which may be nil.
func (im listImage) runs() iter.Seq2[*run, *extra] {
	return func(yield func(*run, *extra) bool) {
		for _, p := range im {
			var c chunk
			c.runs, c.extras = p.decode()
			for i := range c.runs {
				if !yield(&c.runs[i], c.extra(i)) {
					return
				}
			}
		}
	}
}

// eachMessage calls visit for each message until visit returns false. It passes the message's number, and a temporary chunk whose only run
// contains the message.
func (im listImage) eachMessage(visit func(c *chunk, number uint64) bool) {
	if len(im) == 0 {
		return
	}
	c := chunk{runs: make([]run, 1), extras: make([]*extra, 1)}
	for r, x := range im.runs() {
		c.runs[0], c.extras[0] = *r, x
		for number := r.first; number <= r.last(); number++ {
			if number = c.nextIn(0, number); !visit(&c, number) {
				return
			}
		}
	}
}

// deadLetters yields the pending dead letters with numbers above the given one.
func (im *queueImage) deadLetters(after uint64) iter.Seq[DeadLetter] {
	return func(yield func(DeadLetter) bool) {
		q := Queue{settings: im.settings, modified: im.modified}
		im.dead.after(after).eachMessage(func(c *chunk, number uint64) bool { return number <= after || yield(q.deadLetterAt(c, 0, number)) })
	}
}

// liveRanges yields ascending ranges, possibly adjacent, with the numbers of all messages. It decodes only the chunks that have gaps.
func (im listImage) liveRanges() iter.Seq[Range] {
	return func(yield func(Range) bool) {
		for n, c := range im {
			if all := (Range{First: c.first, Last: c.tail.last()}); rangeSize(all) == c.messages {
				if !yield(all) {
					return
				}
				continue
			}
			for r, x := range im[n : n+1].runs() {
				for first := r.first; first <= r.last(); {
					part := r.intactPart(x, first)
					if first = part.Next(); !yield(Range{First: part.First, Last: first - 1}) {
						return
					}
				}
			}
		}
	}
}

// liveRanges is like listImage.liveRanges. The receiver may be nil.
func (s *schedule) liveRanges(yield func(Range) bool) {
	for _, p := range s.pageList() {
		if all := (Range{First: p.records[0].number, Last: p.last().number}); rangeSize(all) == uint64(len(p.records)) {
			if !yield(all) {
				return
			}
			continue
		}
		for i := range p.records {
			if number := p.records[i].number; !yield(Range{First: number, Last: number}) {
				return
			}
		}
	}
}

// after yields the records with numbers above the given one. The receiver may be nil.
func (s *schedule) after(number uint64) iter.Seq[*scheduledRecord] {
	return func(yield func(*scheduledRecord) bool) {
		if s == nil {
			return
		}
		for page, i := s.seek(number + 1); page < len(s.pages); page, i = page+1, 0 {
			for records := s.pages[page].records; i < len(records); i++ {
				if !yield(&records[i]) {
					return
				}
			}
		}
	}
}

// cutImage is an immutable copy of the state that says which messages a queue has accepted, for a Capture or the cut of a Recording.
type cutImage struct {
	last       lastNumbers
	windows    []window // without their maps
	duplicates uint64
	restored   *restoring.Record
	producers  []producer   // those that have changed, least recently used first
	kept       uint64       // the number of all producers, if their group has a WindowLimit
	publishers []NamedValue // nil unless one has changed
}

func (q *Queue) cutImage(since uint64) cutImage {
	im := cutImage{last: q.lastNumbers(), duplicates: q.Duplicates()}
	if q.restored != nil {
		im.restored = new(*q.restored)
	}
	if q.windows != nil && !q.unconfigured() { // a queue without settings records IDs only in case deduplication turns out to be enabled
		for _, w := range q.windows.list {
			copied := *w
			copied.blocks, copied.newest = slices.Clone(w.blocks), nil
			im.windows = append(im.windows, copied)
		}
	}
	if q.producers != nil {
		if since == 0 {
			im.producers = make([]producer, 0, len(q.producers.byID))
		}
		for e := q.producers.order.Back(); e != nil && changedAfter(e.Value.(*producer).changed, since); e = e.Prev() {
			p := *e.Value.(*producer)
			p.numbers = slices.Clone(p.numbers)
			im.producers = append(im.producers, p)
		}
		slices.Reverse(im.producers)
	}
	if q.stream != nil && changedAfter(q.stream.publishersChanged, since) {
		im.publishers = q.stream.publishers.ByUse()
	}
	return im
}

func (im *cutImage) memory() int {
	bytes := 24 * len(im.publishers)
	for i := range im.windows {
		bytes += 96 + 24*len(im.windows[i].blocks)
	}
	for i := range im.producers {
		bytes += 64 + 8*len(im.producers[i].numbers)
	}
	return bytes
}
