package queue

import (
	"iter"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/queue/internal/adjacent"
)

// deduplicationSteps yields the state at the cut that covers the queue's messages.
func (q *recordedQueue) deduplicationSteps(yield func(mirrorStep) bool) {
	cut := &q.cut
	covering := func(step mirrorStep) bool { return yield(&covering{cut.last, step}) }
	acceptance := &setAcceptance{duplicates: cut.duplicates, restored: cut.restored}
	for i := range cut.windows {
		w := &cut.windows[i]
		acceptance.exchanges = append(acceptance.exchanges, w.exchange)
		for step := range w.stepsFrom(q.copy.windows[w.exchange]) {
			if !covering(step) {
				return
			}
		}
	}
	if !inPieces(slices.Values(cut.producers), func(p *producer) int { return 40 + 10*len(p.numbers) },
		func(part []producer, _ bool) bool { return len(part) == 0 || covering(&setProducers{part}) }) {
		return
	}
	if cut.kept > 0 && !covering(&keepProducers{cut.kept}) {
		return
	}
	if len(cut.publishers) > 0 && !covering(&setPublishers{cut.publishers}) {
		return
	}
	if len(cut.windows) > 0 || len(q.copy.windows) > 0 || cut.duplicates > 0 || cut.restored != nil {
		covering(acceptance)
	}
}

// stepsFrom yields the steps that make a copy of the window equal to it. They replace the copy, unless the window has the copy's newest
// entry and the copy is long enough to have all earlier ones.
func (w *window) stepsFrom(p windowPosition) iter.Seq[*extendWindow] {
	return func(yield func(*extendWindow) bool) {
		have := uint32(0) // how many of the window's entries the copy has
		for n := w.len(); p.entries > 0 && n > 0 && have == 0; n-- {
			if [entryBytes]byte(w.entry(w.first+n-1)) == p.newest {
				have = n
			}
		}
		if have > p.entries {
			have = 0
		}
		if have == w.len() && have == p.entries {
			return
		}
		for more := true; more; more = have < w.len() {
			step := &extendWindow{exchange: w.exchange, settings: w.settings}
			if have > 0 {
				step.after = w.entry(w.first + have - 1)
			}
			for ; have < w.len() && len(step.entries) < pieceBytes; have++ {
				step.entries = append(step.entries, w.entry(w.first+have)...)
			}
			if step.length = have; !yield(step) {
				return
			}
		}
	}
}

// inPieces passes the items to flush in parts of about pieceBytes. Only the last part can be empty. It returns false if flush does.
func inPieces[T any](items iter.Seq[T], size func(*T) int, flush func(part []T, last bool) bool) bool {
	var part []T
	bytes := 0
	for item := range items {
		if bytes >= pieceBytes {
			if !flush(part, false) {
				return false
			}
			part, bytes = part[:0], 0
		}
		part = append(part, item)
		bytes += size(&part[len(part)-1])
	}
	return flush(part, true)
}

// Removals emits the state that makes the selected copies drop or change messages, or a consumer skip them: each queue's deduplication
// state at the cut, and then the rest as of the start. The pieces are safe to apply only after the additions of all groups. That includes
// the deduplication state, because a message that it covers may have moved on to another group. A piece is valid only until emit returns.
func (r *Recording) Removals(emit func(id ID, piece []byte) error) error {
	return r.emitSteps(emit, (*recordedQueue).deduplicationSteps, (*recordedQueue).removalSteps)
}

// EarlyRemovals replaces Additions and Removals for copies that have no space. It emits the removals of the messages that the copies
// already have. A message that has moved to another queue can then be in neither copy. With streamsOnly, it emits only retention.
func (r *Recording) EarlyRemovals(streamsOnly bool, emit func(id ID, piece []byte) error) error {
	return r.emitSteps(emit, func(q *recordedQueue, yield func(mirrorStep) bool) {
		im, last := &q.start, q.copy.last
		switch n := last[queuedList]; {
		case !q.removes:
		case im.settings.Stream:
			yield(&trimStream{first: min(im.first, n+1), mark: min(im.mark, n), checked: Range{First: n + 1, Last: n}})
		case !streamsOnly:
			im.keepSteps(last, yield)
		}
	})
}

func (r *Recording) emitSteps(emit func(id ID, piece []byte) error, kinds ...func(*recordedQueue, func(mirrorStep) bool)) (err error) {
	var piece []byte
	for _, q := range r.selected {
		yield := func(step mirrorStep) bool {
			piece = appendPiece(piece[:0], step)
			err = emit(q.id, piece)
			return err == nil
		}
		for _, steps := range kinds {
			if steps(q, yield); err != nil {
				return err
			}
		}
	}
	return nil
}

func (q *recordedQueue) removalSteps(yield func(mirrorStep) bool) {
	im := &q.start
	if !q.removes || (im.offsetsChanged && !yield(&setOffsets{im.offsets})) {
		return
	}
	if !im.settings.Stream {
		if im.queueSteps(yield) && q.handover != nil {
			yield(q.handover)
		}
	} else if yield(im.trimStep(q.copy.first)) && im.trimmed > 0 {
		yield(&countTrimmed{first: im.first, messages: im.trimmed})
	}
}

// trimStep returns the removals of a stream whose copy starts at the given sequence number.
func (im *queueImage) trimStep(copyFirst uint64) *trimStream {
	step := &trimStream{first: im.first, mark: im.mark, checked: Range{First: max(im.first, copyFirst), Last: im.last[queuedList]}}
	for i := range im.segments {
		step.messages += im.segments[i].Overlap(step.checked)
	}
	for r := range im.queued.liveRanges() {
		if r.First = max(r.First, step.checked.First); r.First <= r.Last {
			step.messages += rangeSize(r)
		}
	}
	return step
}

// queueSteps returns false if yield does.
func (im *queueImage) queueSteps(yield func(mirrorStep) bool) bool {
	if !im.keepSteps(im.last, yield) {
		return false
	}
	if im.countsChanged && im.last[queuedList] > 0 && (!im.countSteps(yield) || !im.modificationSteps(yield)) {
		return false
	}
	if im.duesChanged && !im.dueSteps(yield) {
		return false
	}
	return im.last[queuedList] == 0 || yield(&setDelivery{last: im.last[queuedList], mark: im.mark, bytes: im.bytes, presettled: im.presettled})
}

// keepSteps yields the steps that remove the settled messages up to the given numbers.
func (im *queueImage) keepSteps(upTo lastNumbers, yield func(mirrorStep) bool) bool {
	live := [listKinds]iter.Seq[Range]{im.queued.liveRanges(), im.schedule.liveRanges, im.dead.liveRanges()}
	for kind := range listKinds {
		if !keepSteps(kind, min(im.last[kind], upTo[kind]), live[kind], im.lost[kind], yield) {
			return false
		}
	}
	return true
}

// keepSteps covers the numbers of one list up to last. No step covers a lost message, so the copy keeps it if it has it.
func keepSteps(kind listKind, last uint64, live iter.Seq[Range], lost []Range, yield func(mirrorStep) bool) bool {
	step := &keepLive{kind: kind}
	flush := func(through uint64) bool {
		step.through = through
		more := through <= step.after || yield(step)
		step.after, step.live = max(step.after, through), step.live[:0]
		return more
	}
	skipLost := func(upTo uint64) bool {
		for ; len(lost) > 0 && lost[0].First <= upTo; lost = lost[1:] {
			if !flush(lost[0].First - 1) {
				return false
			}
			step.after = lost[0].Last
		}
		return true
	}
	merged := adjacent.Merge(live, func(a *Range, b Range) bool {
		if a.Last+1 != b.First {
			return false
		}
		a.Last = b.Last
		return true
	})
	for r := range without(merged, lost) {
		if r.Last = min(r.Last, last); r.First > last {
			break
		}
		if !skipLost(r.First) {
			return false
		}
		if step.live = append(step.live, r); 8*len(step.live) >= pieceBytes && !flush(r.Last) {
			return false
		}
	}
	return skipLost(last) && flush(last)
}

// valueSteps yields the values of single messages as ranges of equal values.
func valueSteps(kind listKind, values iter.Seq[rangeValue], yield func(mirrorStep) bool) bool {
	merged := adjacent.Merge(values, func(a *rangeValue, b rangeValue) bool {
		if a.Last+1 != b.First || a.value != b.value {
			return false
		}
		a.Last = b.Last
		return true
	})
	return inPieces(merged, func(*rangeValue) int { return 16 }, func(part []rangeValue, _ bool) bool {
		return len(part) == 0 || yield(&setValues{kind, part})
	})
}

// countSteps yields the counts that are not 0. Counts never decrease, so the copy has no others.
func (im *queueImage) countSteps(yield func(mirrorStep) bool) bool {
	return valueSteps(queuedList, func(yield func(rangeValue) bool) {
		for n := range im.queued {
			if !im.queued[n].counted {
				continue
			}
			for r, x := range im.queued[n : n+1].runs() {
				for seq := r.first; x != nil && seq <= r.last(); seq++ {
					o := uint32(seq - x.base)
					counts := uint64(x.detail().failed.get(o))<<32 | uint64(x.returned.get(o))
					if counts != 0 && !x.settledAt(o) && !yield(rangeValue{Range{First: seq, Last: seq}, counts}) {
						return
					}
				}
			}
		}
	}, yield)
}

func (im *queueImage) dueSteps(yield func(mirrorStep) bool) bool {
	return valueSteps(scheduledList, func(yield func(rangeValue) bool) {
		for r := range im.schedule.after(0) {
			if !yield(rangeValue{Range{First: r.number, Last: r.number}, uint64(r.tag.due())}) {
				return
			}
		}
	}, yield)
}

func (im *queueImage) modificationSteps(yield func(mirrorStep) bool) bool {
	live := func(yield func(modifiedMessage) bool) {
		for _, seq := range slices.Sorted(maps.Keys(im.modified.bySeq)) {
			if d := im.modified.bySeq[seq]; !d.dead && !yield(modifiedMessage{seq, d}) {
				return
			}
		}
	}
	after := uint64(0)
	return inPieces(live, func(m *modifiedMessage) int { return 16 + len(m.Annotations) }, func(part []modifiedMessage, final bool) bool {
		step := &setModifications{after: after, through: im.last[queuedList], list: part}
		if !final {
			step.through = part[len(part)-1].seq
		}
		after = step.through
		return yield(step)
	})
}
