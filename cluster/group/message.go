package group

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/objectcache"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/log"
)

// Message reads a message from its log entry or its segment file.
//
// Message, AppendTime and Encoded never wait for the object store. While they fetch an offloaded message, their error has a method
// Wait(context.Context), after which the caller can read again.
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

// AppendTime reads the append time of a message from its segment file.
func (g *Group) AppendTime(ref queue.Ref) (time.Time, error) {
	entry, _, err := g.archivedEntry(ref)
	return time.Unix(0, entry.At), err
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
		return entry, 0, fmt.Errorf("group %d segment %d: %w", g.id, number, retryLater(err))
	}
	return entry, seq, nil
}

// retryLater wraps an error in leader.ErrAwaitsRepair.
func retryLater(err error) error {
	if _, fetching := errors.AsType[*objectcache.Pending](err); fetching || errors.Is(err, objectcache.ErrUnavailable) {
		return awaitsStore{err}
	}
	return fmt.Errorf("%w: %w", leader.ErrAwaitsRepair, err)
}

// awaitsStore matches leader.ErrAwaitsRepair without its text, because nothing is corrupt.
type awaitsStore struct{ error }

func (e awaitsStore) Unwrap() []error { return []error{e.error, leader.ErrAwaitsRepair} }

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

// messageFraming is about how many bytes a message takes in a batch besides its payload, exchange and routing key.
const messageFraming = 12

// readBatch calls read with either the whole batch of an entry or its parts. read returns how many of the batch's bytes it has used.
//
// If reading parts fails for any reason, read is called again with the whole batch. Only that read reports corruption and awaits a repair.
func (g *Group) readBatch(index uint64, read func(whole []byte, parts *log.Parts) (used int, err error)) (fromDisk bool, err error) {
	whole, parts, fromDisk, err := g.entries.OpenPayload(index)
	used, size := 0, len(whole)
	if parts != nil {
		size = parts.Size()
	}
	if err == nil {
		used, err = read(whole, parts)
	}
	if err == nil {
		if fromDisk {
			g.entries.Consumed(index, used, size)
		}
		return fromDisk, nil
	}
	whole, fromDisk, err = g.payload(index)
	if err != nil {
		return false, fmt.Errorf("group %d: %w", g.id, err)
	}
	_, err = read(whole, nil)
	return fromDisk, err
}

// logMessage reads a message from its log entry.
func (g *Group) logMessage(ref queue.Ref) (m queue.Message, fromDisk bool, err error) {
	fromDisk, err = g.readBatch(ref.Index, func(whole []byte, parts *log.Parts) (used int, err error) {
		if parts != nil {
			m, err = g.reader.ReadPart(parts, ref.Ordinal)
		} else {
			m, err = g.reader.Read(whole, ref.Ordinal)
			m.SetEntrySize(len(whole))
		}
		return m.PayloadSize()/m.Ordinals() + len(m.Exchange) + len(m.RoutingKey) + messageFraming, err
	})
	return m, fromDisk, err
}

// logEncoded reads an encoded message from its log entry.
func (g *Group) logEncoded(ref queue.Ref) (encoded []byte, err error) {
	_, err = g.readBatch(ref.Index, func(whole []byte, parts *log.Parts) (used int, err error) {
		if parts != nil {
			encoded, err = queue.EncodedPart(parts, ref.Ordinal)
		} else {
			encoded, err = queue.EncodedMessage(whole, ref.Ordinal)
		}
		return len(encoded), err
	})
	return encoded, err
}

// readRun appends one chunk with a prefix of a run. The run has count messages that were appended at the given time. Its first message is
// at ref and has the sequence number first. If that message is inside a sub-batch, the chunk starts at the sub-batch's first record. The
// chunk has at least one entry, and more only up to maxBytes. readRun returns how many of the count messages the chunk covers.
func (g *Group) readRun(ref queue.Ref, first uint64, count uint32, at int64, into *queue.StreamBuffer, maxBytes int) (uint32, error) {
	chunk, pinned, err := g.runPrefix(ref, first, count, maxBytes)
	if err != nil {
		return 0, err
	}
	chunk.At = at
	if err := appendChunk(into, chunk, pinned); err != nil {
		return 0, err
	}
	return min(count, uint32(chunk.Next()-first)), nil
}

// runPrefix returns the chunk that readRun appends, without its time, and the size of the cached buffer that it points into.
func (g *Group) runPrefix(ref queue.Ref, first uint64, count uint32, maxBytes int) (chunk queue.StreamChunk, pinned int, err error) {
	_, err = g.readBatch(ref.Index, func(whole []byte, parts *log.Parts) (used int, err error) {
		if parts != nil {
			chunk, pinned, err = queue.ReadChunkPart(parts, ref.Ordinal, first, count, maxBytes)
		} else {
			chunk, err = queue.ReadChunk(whole, ref.Ordinal, first, count, maxBytes)
			pinned = len(whole)
		}
		return len(chunk.Data) + 4*int(chunk.Count), err
	})
	if err != nil {
		return chunk, 0, fmt.Errorf("read entry %d: %w", ref.Index, err)
	}
	return chunk, pinned, nil
}

// appendChunk adds a chunk that points into a cached buffer of the given size. It copies a chunk that is a small part of that buffer, so
// that the reader does not keep the rest in memory.
func appendChunk(into *queue.StreamBuffer, chunk queue.StreamChunk, pinned int) error {
	if pinned > 2*len(chunk.Data) {
		data, err := into.Alloc(len(chunk.Data))
		if err != nil {
			return err
		}
		copy(data, chunk.Data)
		chunk.Data = data
	} else if err := into.Retain(pinned); err != nil {
		return err
	}
	into.Chunks = append(into.Chunks, chunk)
	return nil
}
