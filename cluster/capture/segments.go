package capture

import (
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
)

// segmentReadBytes is the size of one read from a segment file.
const segmentReadBytes = 1 << 20

// segmentReader turns the segment files of streams into backup records.
type segmentReader struct {
	read    func(s queue.Segment, from uint64, into *queue.StreamBuffer, maxBytes int) error
	space   []byte // reused by every read
	buffer  queue.StreamBuffer
	message backup.Message
}

// write emits the messages of a segment. Those up to mark may have been delivered.
func (r *segmentReader) write(s queue.Segment, mark uint64, emit func(backup.Record) error) error {
	if r.space == nil {
		r.space = make([]byte, 2*segmentReadBytes) // a read ends with a whole block, so it can exceed the requested size
	}
	for next := s.First; next <= s.Last; {
		r.buffer.Reuse(r.space)
		if err := r.read(s, next, &r.buffer, segmentReadBytes); err != nil {
			return fmt.Errorf("stream segment %d: %w", s.Number, err)
		}
		if len(r.buffer.Chunks) == 0 {
			return fmt.Errorf("stream segment %d has no message at offset %d", s.Number, next-1)
		}
		for i := range r.buffer.Chunks {
			chunk := &r.buffer.Chunks[i]
			next = s.Next(next)
			if chunk.First != next {
				return fmt.Errorf("stream segment %d continues at offset %d instead of %d", s.Number, chunk.First-1, next-1)
			}
			if err := r.writeChunk(chunk, mark, emit); err != nil {
				return err
			}
			next = chunk.Next()
		}
	}
	return nil
}

func (r *segmentReader) writeChunk(chunk *queue.StreamChunk, mark uint64, emit func(backup.Record) error) error {
	var cursor queue.StreamCursor
	for cursor.Reset(chunk); cursor.Advance(); {
		r.message = backup.Message{
			Message: cursor.Message(&r.message.Message),
			State:   backup.Queued, Seq: cursor.Seq, Enqueued: time.Unix(0, chunk.At), Delivered: cursor.Seq <= mark,
		}
		if err := emit(&r.message); err != nil {
			return err
		}
	}
	if err := cursor.Err(); err != nil {
		return fmt.Errorf("stream chunk at offset %d: %w", chunk.First-1, err)
	}
	return nil
}
