package log

import "slices"

// step is one record that a compacted segment keeps for a group: a span, release, truncate or drop.
type step struct {
	kind        kind
	first, last uint64 // last is set only for a span
}

// mergedSteps lists the spans and control records that a compacted segment keeps for one group. It omits records that cancel each other
// out. Replaying the list must have the same effect as replaying the source segments, whatever older segments precede them.
type mergedSteps []step

func (p *mergedSteps) add(e event) {
	switch e.kind {
	case kindEntry, kindSpan:
		p.span(e.first, e.last)
	case kindRelease:
		p.release(e.first)
	case kindTruncate:
		p.truncate(e.first)
	case kindDrop:
		*p = mergedSteps{{kind: kindDrop}}
	}
}

// tail returns the last step, and the span that new entries may extend, or nil. A span can be extended if it is the last step, or if the
// only step after it is a release that does not reach past the span's end.
func (p mergedSteps) tail() (last, span *step) {
	n := len(p)
	if n == 0 {
		return nil, nil
	}
	last = &p[n-1]
	switch {
	case last.kind == kindSpan:
		span = last
	case last.kind == kindRelease && n > 1 && p[n-2].kind == kindSpan && last.first <= p[n-2].last:
		span = &p[n-2]
	}
	return last, span
}

func (p *mergedSteps) span(first, last uint64) {
	if _, s := p.tail(); s != nil && s.last+1 == first {
		s.last = last
		return
	}
	*p = append(*p, step{kindSpan, first, last})
}

func (p *mergedSteps) release(index uint64) {
	if last, _ := p.tail(); last != nil && last.kind == kindRelease {
		last.first = max(last.first, index) // merge with the previous release, whose index may be higher if an earlier compaction created it
		return
	}
	*p = append(*p, step{kind: kindRelease, first: index})
}

func (p *mergedSteps) truncate(index uint64) {
	for {
		last, s := p.tail()
		switch {
		case last == nil:
		case last.kind == kindDrop: // nothing is left to truncate
			return
		case last.kind == kindTruncate:
			last.first = min(last.first, index)
			return
		case s == nil, last.kind == kindRelease && last.first >= index:
		case index > s.last:
			return
		case index > s.first:
			s.last = index - 1
			return
		default: // the whole span is truncated
			at := len(*p) - 1
			if s != last {
				at--
			}
			*p = slices.Delete(*p, at, at+1)
			continue
		}
		*p = append(*p, step{kind: kindTruncate, first: index})
		return
	}
}

// head simplifies the steps for the oldest segment of the log. It removes leading drop and truncate steps, because there is no older data
// for them to void. It also merges the released spans before the first surviving entry (firstLeft) into one release step.
func (p *mergedSteps) head(released, firstLeft uint64) {
	for len(*p) > 0 && ((*p)[0].kind == kindDrop || (*p)[0].kind == kindTruncate) {
		*p = (*p)[1:]
	}
	for i := 0; i < len(*p); i++ {
		s := &(*p)[i]
		if s.kind == kindRelease {
			continue
		}
		if s.kind != kindSpan || s.first > min(released, firstLeft-1) {
			break
		}
		to := min(s.last, released, firstLeft-1)
		if to < s.last {
			s.first = to + 1
			*p = slices.Insert(*p, i, step{kind: kindRelease, first: to})
			break
		}
		*s = step{kind: kindRelease, first: to}
	}
	for len(*p) > 1 && (*p)[0].kind == kindRelease && (*p)[1].kind == kindRelease {
		(*p)[1].first = max((*p)[0].first, (*p)[1].first)
		*p = (*p)[1:]
	}
}

// survivors returns the entries of step i, except for entries truncated by a later step. The input slice must be sorted.
func (p mergedSteps) survivors(i int, all []survivor) []survivor {
	s := p[i]
	last := s.last
	for _, later := range p[i+1:] {
		if later.kind == kindTruncate && later.first <= last {
			last = later.first - 1
		}
	}
	from, _ := slices.BinarySearchFunc(all, s.first, func(c survivor, index uint64) int { return comparePair(c.pair, index) })
	to, there := slices.BinarySearchFunc(all, last, func(c survivor, index uint64) int { return comparePair(c.pair, index) })
	if there {
		to++
	}
	return all[from:max(from, to)]
}
