package group

import "github.com/warrenmq/warren/broker/queue"

const (
	// maxChunkBytes is the size at which a run is split into chunks, unless it is one entry. Segment files have the same limit.
	maxChunkBytes = 1 << 20
	// maxRereadBytes is the size of the largest run that is read from its start to find the chunk that holds a message. In a larger one, such
	// as a transaction's, a reader's first chunk starts at its position.
	maxRereadBytes = 4 * maxChunkBytes
)

// readWholeRuns appends one chunk for each run. See queue.StreamBuffer.Whole.
func (r *streamRead) readWholeRuns(runs []queue.StreamRun) error {
	for _, run := range runs {
		for run.Count > 0 {
			if r.appended() && min(int(run.Bytes), maxChunkBytes) >= r.left {
				r.left = 0
				return nil
			}
			chunk, pinned, err := r.group.firstChunk(run)
			if err != nil {
				return err
			}
			run = run.From(min(chunk.Next(), run.Next()))
			if run.First <= r.next {
				continue
			}
			if err := appendChunk(r.into, chunk, pinned); err != nil {
				return err
			}
			r.next, r.left = run.First, r.left-len(chunk.Data)-chunkOverhead
		}
	}
	return nil
}

// firstChunk reads a run up to maxChunkBytes, and returns the memory that the chunk keeps alive. The log may return the run in pieces: its
// messages are not always adjacent in their entry, and a partial read of the entry has to guess their size.
func (g *Group) firstChunk(run queue.StreamRun) (chunk queue.StreamChunk, pinned int, err error) {
	chunk, pinned, err = g.runPrefix(run.Ref, run.First, run.Count, maxChunkBytes)
	for err == nil && chunk.Next() < run.Next() && len(chunk.Data) < maxChunkBytes {
		rest, room := run.From(chunk.Next()), maxChunkBytes-len(chunk.Data)
		var piece queue.StreamChunk
		piece, _, err = g.runPrefix(rest.Ref, rest.First, rest.Count, room)
		if len(piece.Data) > room {
			break
		}
		chunk.Data = append(chunk.Data, piece.Data...) // the first piece has no spare capacity, so the log's cache is not overwritten
		chunk.Count, pinned = chunk.Count+piece.Count, cap(chunk.Data)
	}
	chunk.At = run.At
	return chunk, pinned, err
}
