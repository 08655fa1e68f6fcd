package mqttstate

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

// Queues detect duplicates by stamp: a producer ID and a number. A session restored from a backup uses two kinds of stamps.
//
// New messages use a new producer ID. With the original ID, they could repeat a stamp issued after the backup, and a surviving queue would
// drop them as duplicates. The new ID keeps the first half (sharedProducerBytes) of the original.
//
// QoS flows that were unfinished at the backup must keep their stamps across restores, so that a retransmission is recognized. Their stamps
// therefore use only the unchanged first half of the ID, and have the restoredNumber bit set in their number.
const (
	sharedProducerBytes = 8
	restoredNumber      = 1 << 63
)

// Exchanges holds a backed-up session's unfinished QoS 1 and 2 flows. The type is unrelated to AMQP exchanges.
type Exchanges struct {
	Producer   queue.ProducerID // as returned by RestoredStamp
	NextNumber uint64
	Inbound    []Inbound // numbered by RestoredStamp
	Released   []Delivery
	Pinned     []Pinned
	Replay     []ReplayNote
}

// IsRestored reports whether an inbound QoS flow was restored from a backup, given its deduplication number.
func IsRestored(number uint64) bool { return number&restoredNumber != 0 }

// RestoredStamp returns the deduplication stamp under which an inbound QoS flow is backed up. Restores do not change the result.
func RestoredStamp(producer queue.ProducerID, number uint64) queue.StoredStamp {
	clear(producer[sharedProducerBytes:])
	return queue.StoredStamp{Producer: producer, Number: number | restoredNumber}
}

// Exchanges returns a copy of the session's unfinished QoS flows, or nil if there are none.
func (s *Session) Exchanges() *Exchanges {
	if len(s.Inbound)+len(s.Released)+len(s.Pinned)+len(s.Replay) == 0 {
		return nil
	}
	x := &Exchanges{
		Producer: RestoredStamp(s.Producer, 0).Producer, NextNumber: s.NextNumber,
		Inbound: slices.Clone(s.Inbound), Released: slices.Clone(s.Released), Pinned: slices.Clone(s.Pinned), Replay: slices.Clone(s.Replay),
	}
	for i := range x.Inbound {
		x.Inbound[i].Number |= restoredNumber
	}
	return x
}

// MoveOutbound changes the queue ID of the outbound QoS flows from "from" to "to". It drops the flows that refer to any other queue.
func (x *Exchanges) MoveOutbound(from, to queue.ID) {
	x.Released = slices.DeleteFunc(x.Released, func(d Delivery) bool { return d.Queue != from })
	x.Pinned = slices.DeleteFunc(x.Pinned, func(p Pinned) bool { return p.Queue != from })
	for i := range x.Released {
		x.Released[i].Queue = to
	}
	for i := range x.Pinned {
		x.Pinned[i].Queue = to
	}
}

// Validate checks x against the per-session limits. x may be nil.
func (x *Exchanges) Validate() error {
	switch {
	case x == nil:
	case max(len(x.Inbound), len(x.Released), len(x.Pinned), len(x.Replay)) > MaxInFlight:
		return fmt.Errorf("%w: a session has more than %d unfinished exchanges", ErrLimit, MaxInFlight)
	case x.NextNumber == 0 || x.NextNumber >= restoredNumber/2,
		slices.ContainsFunc(x.Inbound, func(in Inbound) bool { return in.PacketID == 0 || !IsRestored(in.Number) }),
		slices.ContainsFunc(x.Released, func(d Delivery) bool { return d.Seq == 0 }),
		slices.ContainsFunc(x.Pinned, func(p Pinned) bool { return p.Seq == 0 || p.QoS > 2 }):
		return fmt.Errorf("%w: an unfinished exchange has an invalid number or QoS", ErrInvalid)
	}
	return nil
}

// unknownTo reports whether s is unrelated to x: neither the session that was backed up nor a restored copy of it. x may be nil.
func (x *Exchanges) unknownTo(s *Session) bool {
	return x != nil && RestoredStamp(s.Producer, 0) != RestoredStamp(x.Producer, 0)
}

// addTo adds the QoS flows in x to a new session. x may be nil.
func (x *Exchanges) addTo(s *Session) {
	if x == nil {
		return
	}
	Update{Receive: x.Inbound, Release: x.Released, Pin: x.Pinned}.editInFlight(s)
	copy(s.Producer[:sharedProducerBytes], x.Producer[:])
	s.NextNumber, s.Replay = x.NextNumber, slices.Clone(x.Replay)
}

// RestoresExchanges reports whether the batch restores a session that has unfinished QoS flows.
func (b *Batch) RestoresExchanges() bool {
	return slices.ContainsFunc(b.Commands, func(c Command) bool { return kindOf(c) == kindRestoreExchanges })
}

func (c *coder) exchanges(v *Exchanges) {
	c.producer(&v.Producer)
	number(c, &v.NextNumber)
	list(c, &v.Inbound, (*coder).inbound)
	list(c, &v.Released, (*coder).delivery)
	list(c, &v.Pinned, (*coder).pinned)
	list(c, &v.Replay, (*coder).replayNote)
}
