package core

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/stats"
)

// This file reports the messages that retention removes before a connected consumer has read them. The consumer's reader counts them when
// it reads across the gap, because only a replica knows which sequence numbers were messages.

// Overtaken is called by the reader of a stream when retention has removed the consumer's next messages. A consumer that asked for the
// oldest message misses nothing at its start. Offset 0 usually has that meaning too.
func (w *watchedSubscription) Overtaken(messages uint64, atStart bool) {
	start := w.k.start
	fromOldest := start.From == leader.FromFirst || (start.From == leader.FromSeq && start.Seq <= 1 && !w.k.resumed)
	if !atStart || !fromOldest {
		w.k.countMissed(messages)
	}
	w.Sink.Overtaken(messages, atStart)
}

// nextSeq returns the sequence number that a stream consumer reads next, or 0.
func (w *watchedSubscription) nextSeq() uint64 {
	if w.k.Type == stats.Stream {
		return w.NextSeq()
	}
	return 0
}

// checkStart moves the reader back to the requested offset if the stream no longer has it, so that the next read counts the gap. A single
// active consumer that never reads from there misses nothing. Offset 0 usually means "from the oldest message".
func (k *StreamSubscription) checkStart(ctx context.Context, asked leader.Start) (err error) {
	if asked.From == leader.FromSeq && asked.Seq > 1 && asked.Seq < k.reader.Position() {
		if k.listed.StreamName == "" {
			k.listed.StreamName = k.nameResumingAt(ctx, asked.Seq)
		}
		err = k.Rewind(ctx, asked.Seq)
	}
	k.next.Store(k.reader.Position())
	return err
}

// nameResumingAt returns the only name whose stored offset directly precedes seq, or "". Some clients query their offset on another
// connection, and subscribe without their name.
func (k *StreamSubscription) nameResumingAt(ctx context.Context, seq uint64) (name string) {
	c := k.listed.session.c
	stored, err := c.cfg.Streams.Tracking.Tracking(ctx, k.Queue.ID)
	if err != nil {
		c.Logger().Debug("cannot find the name of a stream consumer that has missed messages", "stream", k.Queue.Name, "error", err)
		return ""
	}
	for _, o := range stored.Offsets {
		switch {
		case leader.ResumeSeq(o.Value) != seq:
		case name != "":
			return ""
		default:
			name = o.Name
		}
	}
	return name
}

// noteRead records the position after a read, and the messages that the read has skipped.
func (k *StreamSubscription) noteRead(removed uint64) {
	k.next.Store(k.reader.Position())
	k.listed.countMissed(removed)
}

// countMissed counts the messages of a stream that were removed before the consumer had read them.
func (k *Subscriber) countMissed(messages uint64) {
	if messages == 0 {
		return
	}
	c := k.session.c
	c.countRefusal(refusal.Key{Kind: refusal.Delivery, Reason: refusal.Retention, Queue: k.Queue.Name, Name: k.StreamName}, messages, "")
	c.b.missedMessages.Log(c.Logger(),
		"stream consumer missed messages that were removed before it read them; consume faster or keep more of the stream",
		"stream", k.Queue.Name, "name", k.StreamName, "consumer", k.Tag, "messages", messages)
}
