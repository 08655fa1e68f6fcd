package group

import (
	"fmt"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
)

// readRun appends one chunk with a prefix of a run. The run has count messages that were appended at the given time. Its first message is
// at ref and has the sequence number first. If that message is inside a sub-batch, the chunk starts at the sub-batch's first record. The
// chunk has at least one entry, and more only up to maxBytes. readRun returns how many of the count messages the chunk covers.
func (g *Group) readRun(ref queue.Ref, first uint64, count uint32, at int64, into *queue.StreamBuffer, maxBytes int) (uint32, error) {
	var chunk queue.StreamChunk
	var pinned int
	_, err := g.readBatch(ref.Index, func(whole []byte, parts *log.Parts) (used int, err error) {
		if parts != nil {
			chunk, pinned, err = queue.ReadChunkPart(parts, ref.Ordinal, first, count, maxBytes)
		} else {
			chunk, err = queue.ReadChunk(whole, ref.Ordinal, first, count, maxBytes)
			pinned = len(whole)
		}
		return len(chunk.Data) + 4*int(chunk.Count), err
	})
	if err != nil {
		return 0, fmt.Errorf("read entry %d: %w", ref.Index, err)
	}
	chunk.At = at
	if err := appendChunk(into, chunk, pinned); err != nil {
		return 0, err
	}
	return min(count, uint32(chunk.Next()-first)), nil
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
