package mqttstate

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

// A restored session must recognize the messages that it had received before the backup. It must also never reuse a
// stamp that the original session issued after the backup, because a queue that was not restored would drop the message.
// So the session gets a new producer ID that shares only its first half with the original. The exchanges from the
// backup are stamped with that half alone, and have restoredNumber set in their numbers.
const (
	sharedProducerBytes = 8
	restoredNumber      = 1 << 63
)

// Exchanges are the unfinished QoS 1 and 2 exchanges of a session in a backup.
type Exchanges struct {
	Producer   queue.ProducerID // as returned by RestoredStamp
	NextNumber uint64
	Inbound    []Inbound // numbered by RestoredStamp
	Released   []Delivery
	Pinned     []Pinned
}

// IsRestored reports whether the number of an inbound exchange comes from a backup.
func IsRestored(number uint64) bool { return number&restoredNumber != 0 }

// RestoredStamp returns the stamp that an inbound exchange has in a backup, and after any number of restores.
func RestoredStamp(producer queue.ProducerID, number uint64) queue.StoredStamp {
	clear(producer[sharedProducerBytes:])
	return queue.StoredStamp{Producer: producer, Number: number | restoredNumber}
}

// Exchanges copies the session's unfinished exchanges. It returns nil if there are none.
func (s *Session) Exchanges() *Exchanges {
	if len(s.Inbound)+len(s.Released)+len(s.Pinned) == 0 {
		return nil
	}
	x := &Exchanges{
		Producer: RestoredStamp(s.Producer, 0).Producer, NextNumber: s.NextNumber,
		Inbound: slices.Clone(s.Inbound), Released: slices.Clone(s.Released), Pinned: slices.Clone(s.Pinned),
	}
	for i := range x.Inbound {
		x.Inbound[i].Number |= restoredNumber
	}
	return x
}

// MoveOutbound assigns the outbound exchanges of one queue to another, and drops those of all other queues.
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

// Validate checks the limits of a session. The receiver may be nil.
func (x *Exchanges) Validate() error {
	switch {
	case x == nil:
	case max(len(x.Inbound), len(x.Released), len(x.Pinned)) > MaxInFlight:
		return fmt.Errorf("%w: a session has more than %d unfinished exchanges", ErrLimit, MaxInFlight)
	case x.NextNumber == 0 || x.NextNumber >= restoredNumber/2,
		slices.ContainsFunc(x.Inbound, func(in Inbound) bool { return in.PacketID == 0 || !IsRestored(in.Number) }),
		slices.ContainsFunc(x.Released, func(d Delivery) bool { return d.Seq == 0 }),
		slices.ContainsFunc(x.Pinned, func(p Pinned) bool { return p.Seq == 0 || p.QoS > 2 }):
		return fmt.Errorf("%w: an unfinished exchange has an invalid number or QoS", ErrInvalid)
	}
	return nil
}

// unknownTo reports whether s is neither the session that the exchanges came from nor a restored copy. The receiver may
// be nil.
func (x *Exchanges) unknownTo(s *Session) bool {
	return x != nil && RestoredStamp(s.Producer, 0) != RestoredStamp(x.Producer, 0)
}

// addTo gives the exchanges to a new session. The receiver may be nil.
func (x *Exchanges) addTo(s *Session) {
	if x == nil {
		return
	}
	Update{Receive: x.Inbound, Release: x.Released, Pin: x.Pinned}.editInFlight(s)
	copy(s.Producer[:sharedProducerBytes], x.Producer[:])
	s.NextNumber = x.NextNumber
}

// RestoresExchanges reports whether the batch has a RestoreSession with Exchanges.
func (b *Batch) RestoresExchanges() bool {
	return slices.ContainsFunc(b.Commands, func(c Command) bool { return kindOf(c) == kindRestoreExchanges })
}

func (c *coder) exchanges(v *Exchanges) {
	c.producer(&v.Producer)
	number(c, &v.NextNumber)
	list(c, &v.Inbound, (*coder).inbound)
	list(c, &v.Released, (*coder).delivery)
	list(c, &v.Pinned, (*coder).pinned)
}
