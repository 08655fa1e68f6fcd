package queue

import (
	"iter"
	"maps"
	"slices"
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
func (r *Recording) Removals(emit func(id ID, piece []byte) error) (err error) {
	var piece []byte
	for _, q := range r.selected {
		yield := func(step mirrorStep) bool {
			piece = appendPiece(piece[:0], step)
			err = emit(q.id, piece)
			return err == nil
		}
		if q.deduplicationSteps(yield); err == nil {
			q.removalSteps(yield)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (q *recordedQueue) removalSteps(yield func(mirrorStep) bool) {
	im := &q.start
	if !q.removes || (im.offsetsChanged && !yield(&setOffsets{im.offsets})) {
		return
	}
	if im.settings.Stream {
		yield(im.trimStep(q.copy.first))
	} else {
		im.queueSteps(yield)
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

func (im *queueImage) queueSteps(yield func(mirrorStep) bool) {
	live := [listKinds]iter.Seq[Range]{im.queued.liveRanges(), im.schedule.liveRanges, im.dead.liveRanges()}
	for kind := range listKinds {
		if im.last[kind] > 0 && !keepSteps(kind, im.last[kind], live[kind], yield) {
			return
		}
	}
	if im.countsChanged && im.last[queuedList] > 0 && (!im.countSteps(yield) || !im.modificationSteps(yield)) {
		return
	}
	if im.duesChanged && !im.dueSteps(yield) {
		return
	}
	if im.last[queuedList] > 0 {
		yield(&setDelivery{last: im.last[queuedList], mark: im.mark, bytes: im.bytes, presettled: im.presettled})
	}
}

func keepSteps(kind listKind, last uint64, live iter.Seq[Range], yield func(mirrorStep) bool) bool {
	merged := mergeAdjacent(live, func(a *Range, b Range) bool {
		if a.Last+1 != b.First {
			return false
		}
		a.Last = b.Last
		return true
	})
	after := uint64(0)
	return inPieces(merged, func(*Range) int { return 8 }, func(part []Range, final bool) bool {
		step := &keepLive{kind: kind, after: after, through: last, live: part}
		if !final {
			step.through = part[len(part)-1].Last
		}
		after = step.through
		return yield(step)
	})
}

// mergeAdjacent yields the items, except those that merge has added to their predecessor.
func mergeAdjacent[T any](items iter.Seq[T], merge func(into *T, next T) bool) iter.Seq[T] {
	return func(yield func(T) bool) {
		var current T
		started := false
		for item := range items {
			if started && merge(&current, item) {
				continue
			}
			if started && !yield(current) {
				return
			}
			current, started = item, true
		}
		if started {
			yield(current)
		}
	}
}

// valueSteps yields the values of single messages as ranges of equal values.
func valueSteps(kind listKind, values iter.Seq[rangeValue], yield func(mirrorStep) bool) bool {
	merged := mergeAdjacent(values, func(a *rangeValue, b rangeValue) bool {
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
