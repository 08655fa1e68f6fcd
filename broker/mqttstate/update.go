package mqttstate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/topicfilter"
)

func (u Update) apply(c *change) (Result, error) {
	s, err := c.fenced(u.Key, u.Generation)
	if err != nil {
		for _, sub := range u.Leave { // the connection may have declared a shared queue after losing its session, so delete any that has no members
			if c.Members(u.VHost, sub.Name, sub.Filter) == 0 {
				c.deleteQueue(u.VHost, ShareQueueName(sub.Name, sub.Filter))
			}
		}
		return Result{}, err
	}
	if err := u.validateShares(c.level); err != nil {
		return Result{}, err
	}
	if max(len(s.Released)+len(u.Release), len(s.Pinned)+len(u.Pin)) > MaxInFlight || len(s.Shares)+len(u.Join) > MaxShares {
		if err := u.checkLimits(s.Clone()); err != nil {
			return Result{}, err
		}
	}
	if len(u.Join)+len(u.Leave) > 0 {
		shares := u.editShares(slices.Clone(s.Shares))
		if shareBytes(shares) > maxShareBytes {
			return Result{}, fmt.Errorf("%w: the shared subscriptions of client %q exceed %d bytes; unsubscribe from some", ErrLimit, u.ClientID, maxShareBytes)
		}
		c.setShares(s, shares)
	}
	u.editInFlight(s)
	s.HasQueue = s.HasQueue || u.HasQueue
	if u.DropWill {
		c.dropWill(s)
	}
	return Result{}, nil
}

func shareBytes(shares []Share) (bytes int) {
	for _, sub := range shares {
		bytes += len(sub.Name) + len(sub.Filter)
	}
	return bytes
}

func (u Update) validateShares(clusterLevel uint64) error {
	for _, sub := range u.Join {
		if err := CheckTopicLength(len(sub.Filter), clusterLevel); err != nil {
			return fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		if name, _, err := topicfilter.Parse("$share/" + sub.Name + "/" + sub.Filter); err != nil || name != sub.Name {
			return fmt.Errorf("%w: shared subscription %.300q with filter %.300q", ErrInvalid, sub.Name, sub.Filter)
		}
	}
	return nil
}

// checkLimits tests whether u would exceed a session's limits by applying it to s, which must be a copy. Inbound needs no check: it has one
// entry per 16-bit packet ID, so it cannot exceed MaxInFlight.
func (u Update) checkLimits(s *Session) error {
	u.editInFlight(s)
	if max(len(s.Released), len(s.Pinned)) > MaxInFlight {
		return fmt.Errorf("%w: client %q has more than %d unacknowledged messages", ErrLimit, u.ClientID, MaxInFlight)
	}
	if len(u.editShares(s.Shares)) > MaxShares {
		return fmt.Errorf("%w: client %q has more than %d shared subscriptions; unsubscribe from some", ErrLimit, u.ClientID, MaxShares)
	}
	return nil
}

func (u Update) editInFlight(s *Session) {
	for _, id := range u.Forget {
		s.Inbound = removeSorted(s.Inbound, Inbound{PacketID: id}, byPacketID)
	}
	for _, in := range u.Receive {
		s.Inbound = putSorted(s.Inbound, in, byPacketID)
		s.NextNumber = max(s.NextNumber, in.Number+1)
	}
	for _, d := range u.Complete {
		s.Released = removeSorted(s.Released, d, Delivery.compare)
		s.Pinned = removeSorted(s.Pinned, Pinned{Delivery: d}, byDelivery)
	}
	if floor := u.CompleteBelow; floor.Queue != 0 {
		below := func(d Delivery) bool { return d.Queue != floor.Queue || d.Seq < floor.Seq }
		s.Released = slices.DeleteFunc(s.Released, below)
		s.Pinned = slices.DeleteFunc(s.Pinned, func(p Pinned) bool { return below(p.Delivery) })
	}
	for _, p := range u.Pin {
		s.Pinned = putSorted(s.Pinned, p, byDelivery)
	}
	for _, d := range u.Release {
		s.Released = putSorted(s.Released, d, Delivery.compare)
	}
}

func (u Update) editShares(shares []Share) []Share {
	for _, sub := range u.Leave {
		shares = removeSorted(shares, sub, Share.compare)
	}
	for _, sub := range u.Join {
		shares = putSorted(shares, sub, Share.compare)
	}
	return shares
}

func byPacketID(a, b Inbound) int { return cmp.Compare(a.PacketID, b.PacketID) }

func byDelivery(a, b Pinned) int { return a.compare(b.Delivery) }

func putSorted[T any](list []T, v T, compare func(a, b T) int) []T {
	i, found := slices.BinarySearchFunc(list, v, compare)
	if found {
		list[i] = v
		return list
	}
	return slices.Insert(list, i, v)
}

func removeSorted[T any](list []T, v T, compare func(a, b T) int) []T {
	i, found := slices.BinarySearchFunc(list, v, compare)
	switch {
	case !found:
		return list
	case len(list) == 1:
		return nil // free the backing array while the session is idle
	case i == 0:
		return list[1:] // the usual case, since messages complete in order
	}
	return slices.Delete(list, i, i+1)
}
