package amqp10

import (
	"github.com/warrenmq/warren/broker/core/unacked"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire10"
)

// maxKeptControlBytes is the maximum capacity of a frame buffer kept for reuse between writes.
const maxKeptControlBytes = 4 << 10

// controlFrames holds the frames that are exempt from the client's session window. They are written ahead of any queued transfers.
type controlFrames struct {
	encoded []byte
	counted int // encoded bytes already counted as pending by the writer
	// Ranges of delivery IDs that need a disposition. The dispositions are written after the already encoded frames.
	accepted, released []queue.Range
}

func (s *session) sendFrame(p wire10.Performative) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sendFrameLocked(p)
}

func (s *session) sendFrameLocked(p wire10.Performative) {
	if !s.ended {
		s.encodeOutcomesLocked()
		s.control.encoded = wire10.AppendFrame(s.control.encoded, s.channel, p)
		s.scheduleLocked()
	}
}

// scheduleLocked schedules the session for writing. It also counts new control frames as pending output. If a client has too much pending
// output, the server stops reading from that client.
func (s *session) scheduleLocked() {
	added := len(s.control.encoded) - s.control.counted
	if added > 0 || !s.scheduled {
		s.scheduled, s.control.counted = true, len(s.control.encoded)
		s.c.writer.Send(output{session: s, follows: s.otherOutcomesLocked()}, added+outputBytes)
	}
}

// appendControlLocked moves the control frames to dst.
func (s *session) appendControlLocked(dst []byte) []byte {
	s.encodeOutcomesLocked()
	c := &s.control
	dst = append(dst, c.encoded...)
	c.encoded, c.counted = c.encoded[:0], 0
	if cap(c.encoded) > maxKeptControlBytes {
		c.encoded = nil
	}
	return dst
}

// sendOutcomeLocked settles a delivery that the client has sent.
func (s *session) sendOutcomeLocked(id uint32, state wire10.DeliveryState) {
	if s.ended {
		return
	}
	switch state := state.(type) {
	case wire10.Accepted:
		s.control.accepted = unacked.AppendSeq(s.control.accepted, uint64(id))
	case wire10.Released:
		s.control.released = unacked.AppendSeq(s.control.released, uint64(id))
	case wire10.Rejected:
		s.encodeDispositionLocked(wire10.Receiver, id, id, wire10.Rejected{Error: s.c.fit(state.Error)})
	default:
		s.encodeDispositionLocked(wire10.Receiver, id, id, state)
	}
	s.scheduleLocked()
	s.outcomes++
	s.c.outcomes.Add(1) // only now, because every counted outcome must already have its turn in the writer's queue
}

// otherOutcomesLocked returns the number of outcomes that the connection's other sessions have ever queued. Each message and each turn
// records it. A message waits for a turn whose number is at least its own, so that a reply cannot overtake the outcome of its request.
func (s *session) otherOutcomesLocked() uint64 { return s.c.outcomes.Load() - s.outcomes }

func (s *session) encodeOutcomesLocked() {
	c := &s.control
	for _, r := range unacked.Normalize(c.accepted) {
		s.encodeDispositionLocked(wire10.Receiver, uint32(r.First), uint32(r.Last), wire10.Accepted{})
	}
	for _, r := range unacked.Normalize(c.released) {
		s.encodeDispositionLocked(wire10.Receiver, uint32(r.First), uint32(r.Last), wire10.Released{})
	}
	c.accepted, c.released = c.accepted[:0], c.released[:0]
}

func (s *session) encodeDispositionLocked(role wire10.Role, first, last uint32, state wire10.DeliveryState) {
	d := wire10.Disposition{Role: role, First: first, Settled: true, State: state}
	if last != first {
		d.Last = wire10.Some(last)
	}
	b, mark := wire10.BeginFrame(s.control.encoded, wire10.FrameAMQP, s.channel)
	s.control.encoded = wire10.EndFrame(d.Append(b), mark)
}

// appendFlowLocked fills in the session fields of f and appends the encoded frame to dst. It renews the session window unless the
// connection is congested.
func (s *session) appendFlowLocked(dst []byte, f *wire10.Flow) []byte {
	if !s.c.congested.Load() {
		s.incomingWindow = incomingWindow
	}
	f.NextIncomingID, f.IncomingWindow = wire10.Some(s.nextIncomingID), s.incomingWindow
	f.NextOutgoingID, f.OutgoingWindow = s.nextOutgoingID, outgoingWindow
	dst, mark := wire10.BeginFrame(dst, wire10.FrameAMQP, s.channel)
	return wire10.EndFrame(f.Append(dst), mark)
}

func (s *session) sendSessionFlowLocked() {
	s.control.encoded = s.appendFlowLocked(s.control.encoded, &wire10.Flow{})
	s.scheduleLocked()
}

// linkFlow holds the link-level fields of a flow frame.
type linkFlow struct {
	deliveryCount, credit uint32
	available             wire10.Optional[uint32]
	drain                 bool
	properties            wire10.Map
}

func (l *link) appendFlowLocked(dst []byte, f *linkFlow) []byte {
	return l.s.appendFlowLocked(dst, &wire10.Flow{
		Handle: wire10.Some(l.handle), DeliveryCount: wire10.Some(f.deliveryCount), LinkCredit: wire10.Some(f.credit),
		Available: f.available, Drain: f.drain, Properties: f.properties,
	})
}

// sendFlowNowLocked sends a flow ahead of the queued transfers.
func (l *link) sendFlowNowLocked(f linkFlow) {
	s := l.s
	s.encodeOutcomesLocked()
	s.control.encoded = l.appendFlowLocked(s.control.encoded, &f)
	s.scheduleLocked()
}
