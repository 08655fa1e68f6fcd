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
			chunk, size, pinned, err := r.group.firstChunk(run)
			if err != nil {
				return err
			}
			rest := run.From(min(chunk.Next(), run.Next()))
			switch {
			case rest.First <= r.next:
				run = rest
				continue
			case chunk.Data == nil:
				err = r.group.assembleChunk(r.into, run, chunk, size)
			default:
				err = appendChunk(r.into, chunk, pinned)
			}
			if err != nil {
				return err
			}
			run, r.next, r.left = rest, rest.First, r.left-size-chunkOverhead
		}
	}
	return nil
}

// firstChunk finds the chunk that starts a run, and returns its size and the cached memory that it keeps alive.
//
// The log may return the chunk in pieces: its messages are not always adjacent in their entry, and a partial read of the entry has to guess
// their size. The chunk then has no data, because the caller must first reserve memory for it. See assembleChunk.
func (g *Group) firstChunk(run queue.StreamRun) (chunk queue.StreamChunk, size, pinned int, err error) {
	chunk, pinned, err = g.runPrefix(run.Ref, run.First, run.Count, maxChunkBytes)
	chunk.At, size = run.At, len(chunk.Data)
	for err == nil && chunk.Next() < run.Next() && size < maxChunkBytes {
		rest, room := run.From(chunk.Next()), maxChunkBytes-size
		var piece queue.StreamChunk
		piece, _, err = g.runPrefix(rest.Ref, rest.First, rest.Count, room)
		if len(piece.Data) > room {
			break
		}
		chunk.Data, chunk.Count, size, pinned = nil, chunk.Count+piece.Count, size+len(piece.Data), 0
	}
	return chunk, size, pinned, err
}

// assembleChunk appends a chunk that firstChunk has found in pieces. It reads them again, usually from the log's cache.
func (g *Group) assembleChunk(into *queue.StreamBuffer, run queue.StreamRun, chunk queue.StreamChunk, size int) error {
	data, err := into.Alloc(size)
	if err != nil {
		return err
	}
	chunk.Data = data[:0]
	for end := min(chunk.Next(), run.Next()); run.First < end; {
		piece, _, err := g.runPrefix(run.Ref, run.First, uint32(end-run.First), size-len(chunk.Data))
		if err != nil {
			return err
		}
		chunk.Data = append(chunk.Data, piece.Data...)
		run = run.From(min(piece.Next(), end))
	}
	into.Chunks = append(into.Chunks, chunk)
	return nil
}
