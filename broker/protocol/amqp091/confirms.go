package amqp091

import (
	"slices"

	"github.com/warrenmq/warren/broker/wire"
)

// span is a range of tags, both ends included.
type span struct{ first, last uint64 }

// addTag adds a tag to spans. Consecutive tags form one span.
func addTag(spans []span, tag uint64) []span {
	if n := len(spans); n > 0 && spans[n-1].last+1 == tag {
		spans[n-1].last = tag
		return spans
	}
	return append(spans, span{tag, tag})
}

// outcomes are confirms that have not been sent.
type outcomes struct{ acks, nacks []span }

func (o *outcomes) empty() bool { return len(o.acks) == 0 && len(o.nacks) == 0 }

// confirmSelect turns on publisher confirms.
func (ch *channel) confirmSelect(m *wire.ConfirmSelect) error {
	if ch.tx != nil {
		return protocolError(wire.PreconditionFailed, "cannot switch from tx to confirm mode")
	}
	ch.setMode(func(m *mode) { m.confirms = true })
	return ch.respond(nil, m.NoWait, &wire.ConfirmSelectOk{})
}

// Confirmed queues the outcomes of publishes for the writer.
func (ch *channel) Confirmed(tags []uint64, err error) {
	o := ch.out
	o.mu.Lock()
	defer o.unlockAndWake()
	if o.ended || ch.shut {
		return
	}
	if ch.outcomes.empty() {
		o.confirming = append(o.confirming, ch)
	}
	spans := &ch.outcomes.acks
	if err != nil {
		spans = &ch.outcomes.nacks
	}
	for _, tag := range tags {
		*spans = addTag(*spans, tag)
	}
}

// confirmWindow turns outcomes into basic.ack and basic.nack. A confirm has
// "multiple" set only if it covers no tag that is open or was confirmed before, because clients that
// reorder confirms must not take a nack for an ack. Only the writer uses it.
type confirmWindow struct {
	next  uint64 // every tag below is confirmed
	ahead []span // confirmed above next; sorted and not adjacent
}

// append appends the frames for o.
func (w *confirmWindow) append(dst []byte, channel uint16, o *outcomes) []byte {
	for _, s := range merge(o.nacks) {
		dst = w.appendSpan(dst, s, func(dst []byte, tag uint64, multiple bool) []byte {
			return wire.AppendNack(dst, channel, tag, multiple)
		})
	}
	for _, s := range merge(o.acks) {
		dst = w.appendSpan(dst, s, func(dst []byte, tag uint64, multiple bool) []byte {
			return wire.AppendAck(dst, channel, tag, multiple)
		})
	}
	return dst
}

// merge sorts spans and merges adjacent ones.
func merge(spans []span) []span {
	if len(spans) < 2 {
		return spans
	}
	slices.SortFunc(spans, func(a, b span) int {
		if a.first < b.first {
			return -1
		}
		return 1
	})
	out := spans[:1]
	for _, s := range spans[1:] {
		if last := &out[len(out)-1]; last.last+1 == s.first {
			last.last = s.last
			continue
		}
		out = append(out, s)
	}
	return out
}

func (w *confirmWindow) appendSpan(dst []byte, s span, frame func([]byte, uint64, bool) []byte) []byte {
	if s.first != w.next {
		for tag := s.first; tag <= s.last; tag++ {
			dst = frame(dst, tag, false)
		}
		w.insert(s)
		return dst
	}
	dst = frame(dst, s.last, s.last > s.first)
	w.next = s.last + 1
	if len(w.ahead) > 0 && w.ahead[0].first == w.next {
		w.next = w.ahead[0].last + 1
		w.ahead = slices.Delete(w.ahead, 0, 1)
	}
	return dst
}

// insert adds s, which overlaps nothing in ahead.
func (w *confirmWindow) insert(s span) {
	i, _ := slices.BinarySearchFunc(w.ahead, s.first, func(t span, first uint64) int {
		if t.first < first {
			return -1
		}
		return 1
	})
	before := i > 0 && w.ahead[i-1].last+1 == s.first
	after := i < len(w.ahead) && w.ahead[i].first == s.last+1
	switch {
	case before && after:
		w.ahead[i-1].last = w.ahead[i].last
		w.ahead = slices.Delete(w.ahead, i, i+1)
	case before:
		w.ahead[i-1].last = s.last
	case after:
		w.ahead[i].first = s.first
	default:
		w.ahead = slices.Insert(w.ahead, i, s)
	}
}
