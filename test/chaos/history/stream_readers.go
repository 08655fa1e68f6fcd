package history

import (
	"fmt"
	"time"
)

// highWater records when a rising offset reached each value.
type highWater []struct {
	at     time.Duration
	offset int64
}

func (h *highWater) raise(e Event) {
	if e.Offset > h.before(e.At+1) {
		*h = append(*h, highWater{{e.At, e.Offset}}...)
	}
}

// before returns the highest offset before time t, or -1.
func (h highWater) before(t time.Duration) int64 {
	for i := len(h) - 1; i >= 0; i-- {
		if h[i].at < t {
			return h[i].offset
		}
	}
	return -1
}

// checkSubscriptions checks that each subscription starts where it asked to, and then reads consecutive offsets.
func (s *stream) checkSubscriptions() (found []Violation) {
	subscribed, next := map[int]Event{}, map[int]int64{}
	unread := map[string]int64{} // for each reader, the offset after the highest one that it has read
	var read highWater
	for _, e := range s.events {
		if e.Type == StreamSubscribe {
			subscribed[e.Subscription] = e
		}
		if e.Type != StreamRead {
			continue
		}
		problem := ""
		if want, started := next[e.Subscription]; started {
			problem = s.checkStep(e, want)
		} else {
			sub := subscribed[e.Subscription]
			problem = s.checkStart(sub, e, unread[e.Queue], read.before(sub.Since))
		}
		if problem != "" {
			found = append(found, violation(StreamOffset, e, "%s, subscription %d from %q through n%d, read offset %d %s",
				e.Queue, e.Subscription, subscribed[e.Subscription].From, e.Node, e.Offset, problem))
		}
		next[e.Subscription], unread[e.Queue] = e.Offset+1, max(unread[e.Queue], e.Offset+1)
		read.raise(e)
	}
	return found
}

// checkStep describes the problem if a read should have had the offset want. Only a filter or retention explains a higher offset.
func (s *stream) checkStep(e Event, want int64) (problem string) {
	if e.Offset == want || (e.Offset > want && (e.Queue == s.Filtered || s.mayStartAt(e))) {
		return ""
	}
	return fmt.Sprintf("instead of %d", want)
}

// mayStartAt reports whether enough later messages had been sent for retention to remove all messages before the one that was read.
func (s *stream) mayStartAt(e Event) bool {
	last := s.ledger.messages[messageID{e.Client, e.Seq + s.Keeps - 1}]
	return s.Keeps > 0 && last != nil && last.sent <= e.At
}

// checkStart describes the problem with a subscription's first read. known is the highest offset that any reader had read before it.
func (s *stream) checkStart(sub, e Event, unread, known int64) (problem string) {
	switch sub.From {
	case FromFirst:
		return s.checkStep(e, 0)
	case FromOffset:
		return s.checkStep(e, sub.Offset)
	case FromStored:
		return s.checkStep(e, min(e.Offset, unread))
	case FromTime:
		return s.checkTime(sub.Timestamp, e.Offset)
	case FromNext:
		if e.Offset <= known {
			return fmt.Sprintf("although offset %d existed before it subscribed", known)
		}
		if skipped, ok := s.content[e.Offset-1]; ok && s.ledger.messages[skipped.message()].sent > sub.At {
			return fmt.Sprintf("and skipped %s, which was sent after it had subscribed", skipped.message())
		}
		return ""
	}
	return "without having subscribed"
}

// checkTime compares a start at a time with the nearest known timestamps on both sides of it.
func (s *stream) checkTime(from, start int64) (problem string) {
	if t := s.content[start].Timestamp; t != 0 && t < from {
		return fmt.Sprintf("with the time %d, which is before %d", t, from)
	}
	for offset := start - 1; offset >= 0; offset-- {
		switch t := s.content[offset].Timestamp; {
		case t >= from:
			return fmt.Sprintf("and skipped offset %d, whose time %d is not before %d", offset, t, from)
		case t != 0:
			return ""
		}
	}
	return ""
}

// checkGroup finds single active consumers that read after their successor has begun to. It checks only fault-free periods, because a fault
// can delay a chunk that was sent in time.
func (s *stream) checkGroup(healthy periods) (found []Violation) {
	var newest Event // the first read of the newest activation
	seen := map[int]bool{}
	for _, e := range s.events {
		switch {
		case e.Type != StreamRead || e.Queue != s.Group:
		case !seen[e.Subscription]:
			seen[e.Subscription], newest = true, e
		case e.Subscription != newest.Subscription && healthy.cover(newest.At, e.At):
			found = append(found, violation(TwoActive, e, "%s read offset %d through n%d after the member on n%d took over", e.Queue, e.Offset, e.Node, newest.Node))
		}
	}
	return found
}

// checkStoredOffsets checks that a query returns an offset that its reader has stored. The pinned reader's offset must never go back.
//
// The offset of a reader that changes nodes may go back, because a store through its previous node can be applied late. That repeats
// messages, but skips none.
func (s *stream) checkStoredOffsets() (found []Violation) {
	type store struct {
		reader string
		offset int64
	}
	stored := map[store]bool{}
	var observed highWater
	var last int64
	for _, e := range s.events {
		switch {
		case e.Type == StreamStore:
			stored[store{e.Queue, e.Offset}] = true
		case e.Type == StreamAudit:
			last = e.Offset + int64(e.Count) - 1
		case e.Type != StreamQuery:
		case e.Offset != -1 && !stored[store{e.Queue, e.Offset}]:
			found = append(found, violation(WrongTracking, e, "n%d reports offset %d for %s, which never stored it", e.Node, e.Offset, e.Queue))
		case e.Queue == s.Pinned && e.Offset < observed.before(e.Since):
			found = append(found, violation(WrongTracking, e, "n%d reports offset %d for %s, after %d was reported",
				e.Node, e.Offset, e.Queue, observed.before(e.Since)))
		case e.Final && e.Offset < last:
			found = append(found, violation(Stuck, e, "the stored offset of %s stays at %d, and the stream ends at %d", e.Queue, e.Offset, last))
		case e.Queue == s.Pinned:
			observed.raise(e)
		}
	}
	return found
}
