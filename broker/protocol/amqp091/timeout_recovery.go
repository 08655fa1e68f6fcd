package amqp091

import (
	"context"
	"slices"
)

// Many clients ignore basic.cancel and recover only from a closed channel, which is how RabbitMQ 4.2 reports a consumer timeout. They would
// stay idle forever. The broker therefore closes the channel unless the client reacts to the cancel: it consumes or polls the queue again,
// cancels the consumer itself, or closes the channel. A late acknowledgement is no reaction, and neither is cancel-ok, because libraries
// send both without the application knowing of the cancel.

// These times are in milliseconds.
const (
	// reactionTime is how long a client has to react once it has settled every delivery that preceded the cancel.
	reactionTime = 10_000
	// minBusyTime applies until then, because a single-threaded client sees the cancel only after those deliveries. Each of them may take
	// one more consumer timeout, and at least this long. The wait must end, because a job can hang.
	minBusyTime = 15_000
)

// timedOutConsumer is a consumer that a timeout has canceled, and whose client has not reacted yet.
type timedOutConsumer struct {
	ch         *channel
	tag, queue string
	temporary  bool  // the queue is exclusive or auto-delete, so its replacement may have another name
	timeout    int64 // in milliseconds
	at         int64 // time of the cancel, on conn.clock
}

// timedOutConsumers lists a connection's timed-out consumers, oldest first. Only the reader goroutine uses it.
//
// An entry stays until it is due even if its channel has closed. Otherwise, that worker's return on a new channel would count as the
// reaction of another worker of the same queue.
type timedOutConsumers []timedOutConsumer

// add records a consumer that has just been sent basic.cancel.
func (l *timedOutConsumers) add(k *consumer) {
	ch, now := k.ch, k.ch.c.clock()
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	for _, each := range ch.c.channels { // a single-threaded client also works through its other channels first
		each.tagAtTimeout = each.tag
	}
	*l = append(*l, timedOutConsumer{
		ch: ch, tag: k.Tag, queue: k.Queue.Name, temporary: k.Queue.Exclusive || k.Queue.AutoDelete, timeout: k.timeout, at: now,
	})
	ch.c.setAckTimer(now, now+reactionTime)
}

// removeFirst removes the oldest entry that matches, and reports whether there was one.
func (l *timedOutConsumers) removeFirst(match func(timedOutConsumer) bool) bool {
	i := slices.IndexFunc(*l, match)
	if i >= 0 {
		*l = slices.Delete(*l, i, i+1)
	}
	return i >= 0
}

// replace removes the one entry that the new consumer k most likely replaces.
func (l *timedOutConsumers) replace(k *consumer) {
	for _, match := range [...]func(timedOutConsumer) bool{
		func(t timedOutConsumer) bool { return t.ch == k.ch && (t.queue == k.Queue.Name || t.tag == k.Tag) },
		func(t timedOutConsumer) bool { return t.queue == k.Queue.Name && !t.channelIsOpen() },
		func(t timedOutConsumer) bool { return t.queue == k.Queue.Name },
		func(t timedOutConsumer) bool {
			return t.ch == k.ch && t.temporary && (k.Queue.Exclusive || k.Queue.AutoDelete)
		},
	} {
		if l.removeFirst(match) {
			return
		}
	}
}

func (t timedOutConsumer) channelIsOpen() bool {
	return !t.ch.closing && t.ch.c.channels[t.ch.id] == t.ch
}

// due returns when the client's time to react ends. The caller must hold the outbox lock.
func (t timedOutConsumer) due() int64 {
	since := max(t.at, t.ch.c.lateSettle)
	if !t.channelIsOpen() {
		return since + reactionTime + max(t.timeout, minBusyTime)
	}
	for _, ch := range t.ch.c.channels {
		for oldest := range ch.unacked.All() {
			if oldest.Tag <= ch.tagAtTimeout {
				return since + max(t.timeout, minBusyTime)
			}
			break
		}
	}
	return since + reactionTime
}

// noteLateSettlement records that the client has settled a delivery that preceded a timeout's cancel. The caller must hold the outbox lock.
func (ch *channel) noteLateSettlement() {
	now := ch.c.clock()
	ch.c.lateSettle = now
	ch.c.setAckTimer(now, now+reactionTime)
}

// closeIgnored closes the channels whose client has not reacted in time, and sets the timer for the remaining entries.
func (l *timedOutConsumers) closeIgnored(ctx context.Context, c *conn, now int64) {
	var ignored []timedOutConsumer
	c.out.mu.Lock()
	*l = slices.DeleteFunc(*l, func(t timedOutConsumer) bool {
		due := t.due()
		if due <= now && t.channelIsOpen() {
			ignored = append(ignored, t)
			due = now + reactionTime
		}
		if due > now {
			c.setAckTimer(now, due)
		}
		return due <= now
	})
	c.out.mu.Unlock()
	for _, t := range ignored {
		if t.channelIsOpen() {
			t.ch.session.Logger().Warn("channel closed: the client did not consume again after a consumer timeout", "consumer", t.tag, "queue", t.queue)
			t.ch.blameless = true
			c.fail(ctx, t.ch.id, t.ch.timeoutError(t.timeout))
		}
	}
}
