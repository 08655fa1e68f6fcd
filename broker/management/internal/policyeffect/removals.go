package policyeffect

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/plural"
)

// This file predicts what a queue's leader does with new limits, so it follows the rules of broker/leader/internal/tracker.

// Retention removes a stream's messages in parts. A part ends at the segment size, or at this number of log entries.
const (
	defaultSegmentBytes = 500_000_000
	maxSegmentEntries   = 256_000
)

// Backlog holds the figures of a queue that decide what a limit removes.
type Backlog struct {
	Ready, Unacked, Scheduled, DeadLetters uint64
	Bytes                                  uint64 // of the ready and the unacknowledged messages
	Consumers                              int
	OldestReady                            time.Time // zero if unknown
}

func (b *Backlog) averageBytes() float64 { return float64(b.Bytes) / float64(b.Ready+b.Unacked) }

// transition is the change of one queue's settings.
type transition struct {
	queue         *topology.Queue
	before, after queue.Settings
	fate          fate
}

func tighter(before, after queue.Limit) bool { return after.Set && (!before.Set || after.N < before.N) }

// threats returns the settings whose change can remove messages.
func (c *transition) threats() (list []*setting.Setting) {
	before, after := &c.before, &c.after
	add := func(s *setting.Setting, threatens bool) {
		if threatens {
			list = append(list, s)
		}
	}
	if after.Stream {
		finer := segmentBytes(after) < segmentBytes(before) // lets an existing limit remove more
		add(setting.MaxLengthBytes, tighter(before.MaxLengthBytes, after.MaxLengthBytes) || (finer && after.MaxLengthBytes.Set))
		add(setting.MaxAge, tighter(before.MaxAge, after.MaxAge) || (finer && after.MaxAge.Set))
		return list
	}
	if after.Overflow == queue.DropHead {
		begins := before.Overflow != queue.DropHead // a queue that rejects publishes can be above its limits
		add(setting.MaxLength, tighter(before.MaxLength, after.MaxLength) || (begins && after.MaxLength.Set))
		add(setting.MaxLengthBytes, tighter(before.MaxLengthBytes, after.MaxLengthBytes) || (begins && after.MaxLengthBytes.Set))
	}
	add(setting.MessageTTL, tighter(before.MessageTTL, after.MessageTTL))
	add(setting.DeadLetterExchange, before.DeadLetters && !after.DeadLetters)
	add(setting.DeadLetterStrategy, before.DeadLettersWait && !after.DeadLettersWait && after.DeadLetters)
	add(setting.Expires, tighter(before.Expires, after.Expires))
	routed, sameExchange := before.DeadLetters && after.DeadLetters, before.DeadLetterExchange == after.DeadLetterExchange
	add(setting.DeadLetterExchange, routed && !sameExchange)
	add(setting.DeadLetterKey, routed && sameExchange && (before.HasDeadLetterKey != after.HasDeadLetterKey || before.DeadLetterKey != after.DeadLetterKey))
	add(setting.DeliveryLimit, tighter(before.DeliveryLimit, after.DeliveryLimit))
	add(setting.Counting, after.DeliveryLimit.Set && after.Counting != before.Counting && after.Counting != queue.CountFailures)
	return list
}

// onlyLater reports whether a threat removes nothing at the time of the change.
func (c *transition) onlyLater(s *setting.Setting) bool {
	return s.Removes == setting.Requeued || s == setting.DeadLetterKey || (s == setting.DeadLetterExchange && c.after.DeadLetters)
}

func segmentBytes(s *queue.Settings) int64 {
	if s.SegmentBytes.Set {
		return s.SegmentBytes.N
	}
	return defaultSegmentBytes
}

// unknownRemovals stands for the removals of a queue without figures.
func (c *transition) unknownRemovals() []PolicyRemoval {
	s := c.threats()[0]
	f := c.fate
	if c.after.Stream || s == setting.DeadLetterStrategy || s == setting.Expires {
		f = discarded
	}
	return []PolicyRemoval{{
		Queue: c.queue.Name, Setting: s.Key, Later: c.onlyLater(s), DeadLettered: f.deadLettered,
		Detail: "The number of messages is unknown, because the queue's leader did not respond. Removed messages would be " + f.text,
	}}
}

// removals applies the threats to a backlog. Each sees only the messages that the earlier ones are known to leave.
func (c *transition) removals(b Backlog, now time.Time) (list []PolicyRemoval) {
	for _, s := range c.threats() {
		var r PolicyRemoval
		switch {
		case c.onlyLater(s):
		case s == setting.Expires:
			r = c.byExpiry(&b)
		case s.Limit == nil:
			r = pendingDeadLetters(&b)
		case b.Ready == 0:
		case c.after.Stream:
			r = c.byRetention(s, &b, now)
		case s == setting.MaxLength:
			r = c.byLength(&b)
		case s == setting.MaxLengthBytes:
			r = c.byBytes(&b)
		default:
			r = c.byTTL(&b, now)
		}
		if r.Detail == "" {
			continue
		}
		if r.Messages != nil {
			r.Estimated = r.Estimated || slices.ContainsFunc(list, func(earlier PolicyRemoval) bool { return earlier.Estimated || earlier.Messages == nil })
			r.Detail = amount(*r.Messages, r.Estimated) + " " + r.Detail
		}
		if r.Messages != nil && !r.Later {
			b.Bytes -= min(b.Bytes, uint64(b.averageBytes()*float64(*r.Messages)))
			b.Ready -= *r.Messages
		}
		r.Queue, r.Setting = c.queue.Name, s.Key
		list = append(list, r)
	}
	for _, s := range c.threats() {
		if r := c.later(s, &b); r.Detail != "" {
			r.Queue, r.Setting, r.Later = c.queue.Name, s.Key, true
			list = append(list, r)
		}
	}
	return list
}

// later returns what a threat does after the change to the messages that are left. It reports a dead-letter route even for an empty queue.
func (c *transition) later(s *setting.Setting, b *Backlog) PolicyRemoval {
	const overLimit = "above the limit, once unacknowledged messages are requeued or scheduled ones are due,"
	held, all := b.Unacked+b.Scheduled, b.Ready+b.Unacked+b.Scheduled
	switch {
	case s == setting.DeadLetterExchange, s == setting.DeadLetterKey:
		return PolicyRemoval{AtMost: new(all + b.DeadLetters), DeadLettered: c.fate.deadLettered, Detail: fmt.Sprintf(
			"The queue loses its present dead-letter route, and holds %s. Any that expires, is rejected or exceeds a limit would be %s",
			plural.Count(all+b.DeadLetters, "message"), c.fate.text)}
	case s == setting.DeadLetterStrategy:
		return PolicyRemoval{AtMost: &all, Detail: "Dead letters that no queue accepts would be discarded instead of kept"}
	case s.Removes == setting.Requeued && all > 0:
		return unknown(all, c.fate, fmt.Sprintf("that exceed the delivery limit of %d at a requeue, which may be their next one,", c.after.DeliveryLimit.N))
	case c.after.Stream && b.Scheduled > 0:
		return unknown(all, discarded, "in segments that exceed the limit once the scheduled messages are due")
	case c.after.Stream || held == 0:
	case s == setting.MessageTTL:
		return unknown(held, c.fate, fmt.Sprintf("that are unacknowledged or scheduled, and wait beyond the age of %v once they are ready,", duration(c.after.MessageTTL)))
	case s == setting.MaxLength && all > uint64(c.after.MaxLength.N):
		return unknown(all-uint64(c.after.MaxLength.N), c.fate, overLimit)
	case s == setting.MaxLengthBytes && (b.Scheduled > 0 || b.Bytes > uint64(c.after.MaxLengthBytes.N)): // Bytes lacks the scheduled messages
		return unknown(all, c.fate, overLimit)
	}
	return PolicyRemoval{}
}

// known returns a removal with a count. removals begins its Detail with that count.
func known(messages uint64, f fate, condition string) PolicyRemoval {
	return PolicyRemoval{Messages: &messages, DeadLettered: f.deadLettered, Detail: condition + " would be " + f.text}
}

func unknown(atMost uint64, f fate, condition string) PolicyRemoval {
	return PolicyRemoval{
		AtMost: &atMost, DeadLettered: f.deadLettered,
		Detail: fmt.Sprintf("An unknown number of messages (at most %d) %s would be %s", atMost, condition, f.text),
	}
}

func (c *transition) byLength(b *Backlog) PolicyRemoval {
	limit := uint64(c.after.MaxLength.N)
	if b.Ready <= limit {
		return PolicyRemoval{}
	}
	return known(b.Ready-limit, c.fate, fmt.Sprintf("above the limit of %d", limit))
}

// byBytes assumes that all messages have the same size.
func (c *transition) byBytes(b *Backlog) PolicyRemoval {
	limit := uint64(c.after.MaxLengthBytes.N)
	if b.Bytes <= limit {
		return PolicyRemoval{}
	}
	condition := fmt.Sprintf("above the limit of %d bytes", limit)
	kept := uint64(float64(limit) / b.averageBytes())
	if kept >= b.Ready { // the unacknowledged messages, which do not count, may or may not hold the excess
		return unknown(b.Ready, c.fate, condition)
	}
	r := known(b.Ready-kept, c.fate, condition)
	r.Estimated = true
	return r
}

// byTTL knows only the age of the oldest message.
func (c *transition) byTTL(b *Backlog, now time.Time) PolicyRemoval {
	ttl := duration(c.after.MessageTTL)
	switch {
	case ttl == 0:
		return known(b.Ready, c.fate, "without time to live")
	case b.OldestReady.IsZero() || now.Sub(b.OldestReady) >= ttl:
		r := unknown(b.Ready, c.fate, fmt.Sprintf("older than %v", ttl))
		r.Detail += ". The others follow unless they are consumed in time"
		return r
	}
	r := known(b.Ready, c.fate, fmt.Sprintf("still unconsumed at the age of %v", ttl))
	r.Later, r.Estimated = true, b.Consumers > 0
	return r
}

// byExpiry also reports an empty queue, because its bindings go with it, and one with consumers, which can leave. A new expiry restarts the queue's timer.
func (c *transition) byExpiry(b *Backlog) PolicyRemoval {
	return PolicyRemoval{
		Later: true, Messages: new(b.Ready + b.Unacked + b.Scheduled + b.DeadLetters),
		Detail: fmt.Sprintf("would be discarded with the queue, which is deleted if it has no consumers and stays unused for %v", duration(c.after.Expires)),
	}
}

func pendingDeadLetters(b *Backlog) PolicyRemoval {
	if b.DeadLetters == 0 {
		return PolicyRemoval{}
	}
	return unknown(b.DeadLetters, discarded, "that wait for their dead-letter target")
}

// byRetention estimates whole segments. The newest one always stays.
func (c *transition) byRetention(s *setting.Setting, b *Backlog, now time.Time) PolicyRemoval {
	segment, manyEntries := uint64(segmentBytes(&c.after)), b.Ready > maxSegmentEntries
	if b.Bytes <= segment && !manyEntries {
		return PolicyRemoval{}
	}
	if s == setting.MaxAge {
		age := duration(c.after.MaxAge)
		r := unknown(b.Ready, discarded, fmt.Sprintf("in segments older than %v", age))
		r.Later = !b.OldestReady.IsZero() && now.Sub(b.OldestReady) < age
		return r
	}
	limit := uint64(max(c.after.MaxLengthBytes.N, 1))
	if b.Bytes <= limit {
		return PolicyRemoval{}
	}
	condition := fmt.Sprintf("in segments above the limit of %d bytes", limit)
	perSegment := max(1, math.Ceil(float64(segment)/b.averageBytes()))
	if manyEntries && perSegment > maxSegmentEntries { // a segment may end at its number of entries, which the figures lack
		return unknown(b.Ready, discarded, condition)
	}
	if b.Bytes-limit < segment {
		return PolicyRemoval{}
	}
	segments := max(1, math.Floor(float64(b.Bytes-limit)/b.averageBytes()/perSegment))
	r := known(min(uint64(segments*perSegment), b.Ready), discarded, condition)
	r.Estimated = true
	return r
}

func duration(milliseconds queue.Limit) time.Duration {
	return time.Duration(min(milliseconds.N, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}
