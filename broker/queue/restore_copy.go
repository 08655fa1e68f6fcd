package queue

import (
	"fmt"

	"github.com/warrenmq/warren/broker/queue/internal/tracking"
)

// StreamCopy turns a Restore into one step of copying a stream from another broker, which may still be appending to it. It requires level 4.
//
// Restore.Backup identifies the copy. The step covers the source's offsets from Restore.From up to, but not including, Restore.Next - 1.
// Unlike the restore of a backup, a copy is never unfinished: each step is atomic, the next one may follow at any time, and the stream
// accepts publishes in between. Messages keep their offsets until the stream has a message from elsewhere. From then on, they get later
// offsets, and Offsets and Publishers are ignored, because they could make consumers skip messages or drop a publisher's new ones.
type StreamCopy struct {
	// The source's stored offsets and publishing IDs that changed during the step. They replace the stream's values, except for the ID of
	// a publisher that has been declared on this stream.
	Offsets, Publishers []NamedValue
}

// NewCopyBuilder returns a builder for one step of a copy. SealCopy completes it.
func NewCopyBuilder(stream ID, copyID, from, nextSeq uint64) (*RestoreBuilder, error) {
	if nextSeq == 0 || from >= nextSeq-1 {
		return nil, fmt.Errorf("%w: a copy from offset %d with next sequence number %d", ErrMalformed, from, nextSeq)
	}
	return NewRestoreBuilder(Restore{Queue: stream, Backup: copyID, From: from, Next: nextSeq})
}

// SealCopy returns the step's only batch.
func (b *RestoreBuilder) SealCopy(c StreamCopy) ([]byte, error) {
	b.command.Copy = &c
	if !b.command.validCopy() {
		return nil, fmt.Errorf("%w: a copy needs ascending offsets within its range, and valid names", ErrMalformed)
	}
	return b.Seal(true), nil
}

func (c *Restore) validCopy() bool {
	valid, next := c.Next > 0 && c.From < c.Next-1, c.From+1
	for _, s := range c.Spans {
		valid = valid && s.Seq >= next && s.Due == 0 && s.Reason == 0
		next = s.Seq + uint64(s.Count)
	}
	for _, list := range [][]NamedValue{c.Copy.Offsets, c.Copy.Publishers} {
		for _, v := range list {
			valid = valid && tracking.ValidName(v.Name)
		}
	}
	return valid && next <= c.Next
}

func (s *State) copyStream(m moment, q *Queue, c *Restore) Answer {
	p := q.RestoreProgress()
	if !q.settings.Stream || (p.Backup != 0 && !p.Complete) {
		return Answer{Status: Stale}
	}
	if p.Backup != c.Backup {
		p = RestoreProgress{Backup: c.Backup, Complete: true, Numbered: true}
	}
	n, ok := c.count()
	switch {
	case ok && c.Next-1 <= p.Messages:
		return Answer{Status: Repeated}
	case !ok || c.From != p.Messages:
		return Answer{Status: Gap}
	}
	p.Messages, p.Copied, p.Numbered = c.Next-1, p.Copied+n, p.Numbered && q.next == c.From+1
	if n > 0 {
		p.copiedAt = m.at
	}
	return s.on(c.Queue, func(q *Queue) uint64 {
		q.restored = &p
		s.loadRestored(m, q, c, n)
		if p.Numbered {
			q.next = max(q.next, c.Next)
			q.copyTracking(c.Copy)
		}
		s.touch(q)
		return n
	})
}

func (q *Queue) copyTracking(c *StreamCopy) {
	for _, offset := range c.Offsets {
		if !q.needStream().offsets.Store(offset) {
			q.restored.DroppedOffsets++
		}
	}
	for _, publisher := range c.Publishers {
		q.importSequence(publisher)
	}
}
