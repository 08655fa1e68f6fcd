package group

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
)

// Message reads a message from its log entry or its segment file.
func (g *Group) Message(ref queue.Ref) (m queue.Message, fromDisk bool, err error) {
	if _, archived := ref.Segment(); !archived {
		m, fromDisk, err = g.logMessage(ref)
		if err != nil {
			err = g.retryIfArchived(ref, err)
		}
		return m, fromDisk, err
	}
	entry, seq, err := g.archivedEntry(ref)
	if err != nil {
		return m, false, err
	}
	m, err = queue.DecodeMessage(entry.Encoded)
	m.SetPosition(uint16(seq - entry.First))
	m.SetEntrySize(entry.BlockSize)
	return m, entry.FromDisk, err
}

// Encoded reads an encoded message from its log entry or its segment file.
func (g *Group) Encoded(ref queue.Ref) ([]byte, error) {
	if _, archived := ref.Segment(); !archived {
		encoded, err := g.logEncoded(ref)
		if err != nil {
			err = g.retryIfArchived(ref, err)
		}
		return encoded, err
	}
	entry, _, err := g.archivedEntry(ref)
	return entry.Encoded, err
}

// archivedEntry reads the entry at a segment's Ref. Every error wraps leader.ErrAwaitsRepair, so that the engine looks the message up again
// later. By then the file has been fetched, or the state no longer lists it.
func (g *Group) archivedEntry(ref queue.Ref) (entry streamfile.Entry, seq uint64, err error) {
	number, _ := ref.Segment()
	g.fsm.mu.Lock()
	segment, listed := g.fsm.state.Segment(number)
	g.fsm.mu.Unlock()
	seq, err = segment.First+uint64(ref.Ordinal), raft.ErrLogNotFound
	if listed {
		entry, err = g.archive.Entry(&segment, seq)
	}
	if err != nil {
		return entry, 0, fmt.Errorf("group %d segment %d: %w: %w", g.id, number, leader.ErrAwaitsRepair, err)
	}
	return entry, seq, nil
}

// retryIfArchived wraps a failed read of the log in leader.ErrAwaitsRepair if the message may have moved to a segment file since the caller
// looked it up. The archiver runs beside the engine, and compaction may then remove the message from the log at any time.
func (g *Group) retryIfArchived(ref queue.Ref, err error) error {
	moved := false
	g.Locked(func(s *queue.State) {
		moved = s.LastSegment() > 0
		s.LiveEntries(ref.Index, ref.Index, func(_ uint64, ordinals []uint32) bool {
			moved = moved && !slices.Contains(ordinals, ref.Ordinal)
			return false
		})
	})
	if moved {
		return fmt.Errorf("%w: %w", leader.ErrAwaitsRepair, err)
	}
	return err
}
