package history

import (
	"maps"
	"math"
	"slices"
	"time"
)

const (
	// readDelay is the maximum time that a delivery waits in a socket buffer before the client records it. Within this time, two consumers
	// can record their deliveries in the wrong order.
	readDelay = 2 * time.Second
	// clockResolution is the tolerance for time comparisons, needed because the broker rounds timestamps.
	clockResolution = 10 * time.Millisecond
)

// checkOrigins finds deliveries without a matching publish, and messages that expired before their TTL.
func checkOrigins(events []Event, l *Ledger) (found []Violation) {
	for _, e := range events {
		m := l.messages[e.message()]
		switch {
		case e.Type == Corrupt:
			found = append(found, violation(Unexpected, e, "%s delivered a corrupt body: %s", e.Queue, e.Detail))
		case e.Type != Deliver:
		case m == nil || !slices.Contains(m.queues, e.Queue):
			found = append(found, violation(Unexpected, e, "%s delivered %s, which was not published to it", e.Queue, e.message()))
		case e.At+clockResolution < m.sent+l.rules[e.Queue].Delay:
			found = append(found, violation(ExpiredEarly, e, "%s reached %s after %s, and its TTL is %s", e.message(), e.Queue, seconds(e.At-m.sent), l.rules[e.Queue].Delay))
		}
	}
	return found
}

// checkDuplicates finds repeated deliveries that lack the redelivered flag, and any repeated delivery from a NoAck queue.
//
// Two unflagged deliveries of a message are always a violation. A single unflagged delivery may arrive up to readDelay after a flagged one,
// because a redelivery to another consumer can overtake the original delivery. In an untimed history, it may arrive any time later.
//
// The original can be much later if its node is paused just before writing it to the socket. Any delay is therefore accepted if the message
// was published before that node's pause and redelivered during the pause.
//
// A delivery that a revert may have erased from a majority of disks does not count, because the queue cannot know of it.
func checkDuplicates(events []Event, l *Ledger) (found []Violation) {
	type seen struct {
		first     Event
		unflagged bool
	}
	copies := map[copyID]*seen{}
	pausedAt, resumedAt := map[int]time.Duration{}, map[int]time.Duration{}
	disks := newDisks()
	for _, e := range events {
		switch disks.apply(e); e.Type {
		case DisksReverted:
			maps.DeleteFunc(copies, func(c copyID, s *seen) bool {
				erasedAfter, _ := disks.erasedAfter(c.queue)
				return s.first.At >= erasedAfter
			})
		case Paused:
			pausedAt[e.Node], resumedAt[e.Node] = e.At, math.MaxInt64
		case Resuming:
			resumedAt[e.Node] = e.At
		case Heal: // a node that loses power is paused and then killed, so it has no Resuming event
			for node, at := range resumedAt {
				resumedAt[node] = min(at, e.At)
			}
		}
		if r := l.rules[e.Queue]; e.Type != Deliver || r.DeadLetters || r.AtLeastOnce || r.ExactlyOnce || r.Flow {
			continue
		}
		s, m := copies[e.copy()], l.messages[e.message()]
		if s == nil {
			copies[e.copy()] = &seen{first: e, unflagged: !e.Redelivered}
			continue
		}
		if l.rules[e.Queue].NoAck {
			found = append(found, violation(Duplicate, e, "%s delivered %s twice without acknowledgements", e.Queue, e.message()))
			continue
		}
		if e.Redelivered || m == nil || l.mayBeForwarded(e, m) {
			continue
		}
		overtaken := e.At-s.first.At <= readDelay || isUntimed(events)
		if pausedAt[e.Node] <= s.first.At && s.first.At < resumedAt[e.Node] {
			overtaken = m.sent <= pausedAt[e.Node]
		}
		if s.unflagged || !overtaken || e.Subscription == s.first.Subscription {
			found = append(found, violation(Duplicate, e, "%s delivered %s through n%d without the redelivered flag, %s after delivering it through n%d",
				e.Queue, e.message(), e.Node, seconds(e.At-s.first.At), s.first.Node))
		}
		s.unflagged = true
	}
	return found
}

// checkOrder finds confirmed messages that a subscription received out of publish order. It skips messages with the redelivered flag,
// because they may have been requeued behind later messages. The exception is the first delivery of a message to the first subscription of
// a Deferred queue. No earlier consumer can have requeued that message, so it is checked even if it has the flag.
func checkOrder(events []Event, l *Ledger) (found []Violation) {
	type flow struct {
		subscription int
		client       string
	}
	highest := map[flow]int{}
	firstSubscription := map[string]int{}
	seen := map[copyID]bool{}
	for _, e := range events {
		rules, m := l.rules[e.Queue], l.messages[e.message()]
		if e.Type != Deliver || !rules.Ordered || m == nil || l.mayBeForwarded(e, m) {
			continue
		}
		if _, ok := firstSubscription[e.Queue]; !ok {
			firstSubscription[e.Queue] = e.Subscription
		}
		f := flow{e.Subscription, e.Client}
		neverRequeued := !e.Redelivered || (rules.Deferred && !seen[e.copy()] && firstSubscription[e.Queue] == e.Subscription)
		if m.confirmed && neverRequeued && e.Seq < highest[f] {
			found = append(found, violation(Reordered, e, "%s delivered %s after #%d", e.Queue, e.message(), highest[f]))
		}
		highest[f], seen[e.copy()] = max(highest[f], e.Seq), true
	}
	return found
}

// checkStreams checks the readers of stream queues. Each reader must get consecutive offsets from 0, even across reconnects. Only a
// filtered reader may skip offsets. All readers must get the same message at a given offset.
func checkStreams(events []Event, l *Ledger) (found []Violation) {
	type position struct {
		stream string
		offset int64
	}
	next := map[string]int64{}
	content := map[position]messageID{}
	for _, e := range events {
		stream := l.rules[e.Queue].Stream
		if e.Type != Deliver || stream == "" {
			continue
		}
		if e.Offset < next[e.Queue] || (e.Offset > next[e.Queue] && !l.rules[e.Queue].Filtered) {
			found = append(found, violation(StreamOffset, e, "%s got offset %d instead of %d", e.Queue, e.Offset, next[e.Queue]))
		}
		next[e.Queue] = e.Offset + 1
		p := position{stream, e.Offset}
		if other, ok := content[p]; ok && other != e.message() {
			found = append(found, violation(StreamOffset, e, "%s got %s at offset %d, where %s was read before", e.Queue, e.message(), e.Offset, other))
		}
		content[p] = e.message()
	}
	return found
}

// checkSingleActive finds single-active-consumer queues whose deliveries alternate between consumers. It checks only fault-free periods,
// because repeated failovers look like two active consumers.
func checkSingleActive(events []Event, l *Ledger) (found []Violation) {
	var healthy bool
	var since time.Duration
	turns := map[string][]int{}
	for _, e := range events {
		switch m := l.messages[e.message()]; {
		case e.Type == Fault:
			healthy = false
		case e.Type == Recovered:
			healthy, since = true, e.At
			clear(turns)
		case e.Type == Deliver && healthy && l.rules[e.Queue].SingleActive && m != nil && m.sent > since:
			earlier := turns[e.Queue]
			if len(earlier) > 0 && earlier[len(earlier)-1] == e.Subscription {
				continue
			}
			if slices.Contains(earlier, e.Subscription) {
				found = append(found, violation(TwoActive, e, "%s alternates between consumers: %s went back to the consumer on n%d", e.Queue, e.message(), e.Node))
			}
			turns[e.Queue] = append(earlier, e.Subscription)
		}
	}
	return found
}
