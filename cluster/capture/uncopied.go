package capture

import (
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	pb "github.com/warrenmq/warren/proto"
)

// SkipCopied makes Read leave out the messages that another cluster has received, and all other state of their queues except
// the deduplication windows and publishing IDs of a queue that has had further messages. A queue without a position is read whole.
// Size does not change.
func (c *Capture) SkipCopied(positions map[queue.ID]queue.Position) { c.copied = positions }

// section is the part of a captured queue that a backup includes.
type section struct {
	*queue.Capture
	copied *queue.Position // nil selects everything
}

func (s section) hasQueued(seq uint64) bool { return s.copied == nil || seq >= s.copied.Next }

func (s section) hasScheduled(number uint64) bool {
	return s.copied == nil || number > s.copied.Scheduled
}

func (s section) hasDeadLetter(number uint64) bool {
	return s.copied == nil || number > s.copied.DeadLetter
}

// segments returns the segments that have a selected message.
func (s section) segments() []queue.Segment {
	first := slices.IndexFunc(s.Segments, func(segment queue.Segment) bool { return s.hasQueued(segment.Last) })
	if first < 0 {
		return nil
	}
	return s.Segments[first:]
}

// counts returns the numbers of selected messages.
func (s section) counts() (queued, scheduled, deadLetters uint64) {
	if s.copied == nil {
		return s.QueuedCount, s.ScheduledCount, s.DeadLetterCount
	}
	for _, segment := range s.segments() {
		queued += segment.Overlap(queue.Range{First: max(segment.First, s.copied.Next), Last: segment.Last})
	}
	for it := range s.QueuedInLog() {
		if s.hasQueued(it.Seq) {
			queued++
		}
	}
	for it := range s.Scheduled() {
		if s.hasScheduled(it.Number) {
			scheduled++
		}
	}
	for it := range s.DeadLetters() {
		if s.hasDeadLetter(it.Number) {
			deadLetters++
		}
	}
	return queued, scheduled, deadLetters
}

// encodePositions returns the positions of the listed queues.
func encodePositions(queues []queue.ID, positions map[queue.ID]queue.Position) (list []*pb.BackupPosition) {
	for _, id := range queues {
		if p, ok := positions[id]; ok {
			list = append(list, &pb.BackupPosition{Queue: uint64(id), Next: p.Next, Scheduled: p.Scheduled, DeadLetter: p.DeadLetter})
		}
	}
	return list
}

func decodePositions(list []*pb.BackupPosition) map[queue.ID]queue.Position {
	positions := make(map[queue.ID]queue.Position, len(list))
	for _, p := range list {
		positions[queue.ID(p.Queue)] = queue.Position{Next: p.Next, Scheduled: p.Scheduled, DeadLetter: p.DeadLetter}
	}
	return positions
}
