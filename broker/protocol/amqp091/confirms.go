package amqp091

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/broker/core/unacked"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// span is a range of tags, both ends included.
type span = queue.Range

// outcomes are confirms that have not been sent.
type outcomes struct{ acks, nacks []span }

// confirms is a group of one channel's outcomes that are written together, at the position where the first of them was queued. Nothing
// may overtake a confirm, because some RPC clients drop a reply that precedes the confirm of its request.
//
// Later outcomes join the group even if deliveries were queued meanwhile, so a busy connection still gets few frames. A response on the
// same channel seals the group, because a confirm must follow its message's basic.return.
type confirms struct {
	ch       *channel
	position int // the number of items that precede the group
	outcomes outcomes
}

// sealConfirms makes the channel's next outcome start a new group. The caller must hold the outbox lock.
func (ch *channel) sealConfirms() { ch.openConfirms = 0 }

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
	if ch.openConfirms == 0 {
		o.confirms = append(o.confirms, confirms{ch: ch, position: len(o.items)})
		ch.openConfirms = len(o.confirms)
	}
	group := &o.confirms[ch.openConfirms-1].outcomes
	spans := &group.acks
	if err != nil {
		spans = &group.nacks
	}
	for _, tag := range tags {
		*spans = unacked.AppendSeq(*spans, tag)
	}
}

// confirmWindow turns publish outcomes into basic.ack and basic.nack frames. Only the writer goroutine uses it.
//
// It sets "multiple" only for consecutive tags that start at the lowest unconfirmed tag and have the same outcome. The range stops before
// any tag that was already confirmed out of order. If a multiple ack covered a tag that had been nacked, a client that buffers out-of-order
// confirms could overwrite the nack.
type confirmWindow struct {
	next  uint64 // the lowest tag that is not confirmed yet
	ahead []span // confirmed ranges above w.next; sorted and nonadjacent
}

// append encodes the publish outcomes in o as basic.nack and basic.ack frames, and appends them to dst.
func (w *confirmWindow) append(dst []byte, channel uint16, o *outcomes) []byte {
	for _, s := range unacked.Normalize(o.nacks) {
		dst = w.appendSpan(dst, s, func(dst []byte, tag uint64, multiple bool) []byte {
			return wire.AppendNack(dst, channel, tag, multiple)
		})
	}
	for _, s := range unacked.Normalize(o.acks) {
		dst = w.appendSpan(dst, s, func(dst []byte, tag uint64, multiple bool) []byte {
			return wire.AppendAck(dst, channel, tag, multiple)
		})
	}
	return dst
}

func (w *confirmWindow) appendSpan(dst []byte, s span, frame func([]byte, uint64, bool) []byte) []byte {
	if s.First != w.next {
		for tag := s.First; tag <= s.Last; tag++ {
			dst = frame(dst, tag, false)
		}
		w.insert(s)
		return dst
	}
	dst = frame(dst, s.Last, s.Last > s.First)
	w.next = s.Last + 1
	if len(w.ahead) > 0 && w.ahead[0].First == w.next {
		w.next = w.ahead[0].Last + 1
		w.ahead = slices.Delete(w.ahead, 0, 1)
	}
	return dst
}

// insert adds s, which must not overlap any range in w.ahead.
func (w *confirmWindow) insert(s span) {
	i, _ := slices.BinarySearchFunc(w.ahead, s.First, func(t span, first uint64) int { return cmp.Compare(t.First, first) })
	before := i > 0 && w.ahead[i-1].Last+1 == s.First
	after := i < len(w.ahead) && w.ahead[i].First == s.Last+1
	switch {
	case before && after:
		w.ahead[i-1].Last = w.ahead[i].Last
		w.ahead = slices.Delete(w.ahead, i, i+1)
	case before:
		w.ahead[i-1].Last = s.Last
	case after:
		w.ahead[i].First = s.First
	default:
		w.ahead = slices.Insert(w.ahead, i, s)
	}
}
