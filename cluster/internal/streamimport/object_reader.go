package streamimport

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/wait"
)

// readAttempts is the number of requests for one range. A store may close a transfer while the cluster makes the restore wait.
const readAttempts = 3

// objectReader reads the verified messages of one object, a block at a time.
type objectReader struct {
	read  streamfile.ReadFunc
	close func()
	index *streamfile.Index

	block   []byte // the latest one, which several reads may need
	blockAt int64
	space   []byte // for converted messages
	buffer  queue.StreamBuffer
	message backup.Message
}

// openObject reads an object's index. No allocation for a block or the index is larger than the listed object.
func openObject(ctx context.Context, store objectstore.Store, o *object) (r *objectReader, err error) {
	if uint64(o.size) != o.Size {
		return nil, fmt.Errorf("%w: the object has %d bytes instead of %d", streamfile.ErrCorrupt, o.size, o.Size)
	}
	read, done := streamfile.ScanObject(ctx, store, o.key(), o.size)
	r = &objectReader{close: done, space: make([]byte, 128<<10)}
	r.read = func(p []byte, offset int64) (err error) {
		for attempt := 1; ; attempt++ {
			if err = read(p, offset); !isOutage(ctx, err) || attempt == readAttempts || !wait.Sleep(ctx, time.Second) {
				return err
			}
		}
	}
	if r.index, err = streamfile.ReadIndex(o.ID, r.read); err != nil {
		done()
		return nil, err
	}
	return r, nil
}

// Load implements streamfile.Source.
func (r *objectReader) Load(offset, size int64, _ *queue.StreamBuffer) ([]byte, error) {
	if offset == r.blockAt && size == int64(len(r.block)) {
		return r.block, nil
	}
	if r.blockAt = 0; size > int64(cap(r.block)) {
		r.block = make([]byte, size)
	}
	r.block = r.block[:size]
	if err := r.read(r.block, offset); err != nil {
		return nil, err
	}
	r.blockAt = offset
	return r.block, nil
}

// Corrupt implements streamfile.Source.
func (r *objectReader) Corrupt(_ streamfile.Block, err error) error { return err }

// errStop ends objectReader.each without an error.
var errStop = errors.New("stop reading")

// each passes the messages from sequence number next to last to emit, which must not keep them. It returns the sequence number that follows
// the last one that was passed, even after an error.
func (r *objectReader) each(next, last uint64, emit func(*backup.Message) error) (uint64, error) {
	for next <= last {
		r.buffer.Reuse(r.space)
		if err := r.index.Copy(r).Read(next, &r.buffer, 0); err != nil {
			return next, err
		}
		if len(r.buffer.Chunks) == 0 {
			return next, fmt.Errorf("%w: a block has no message", streamfile.ErrCorrupt)
		}
		for i := range r.buffer.Chunks {
			if err := r.emitChunk(&r.buffer.Chunks[i], &next, last, emit); err == errStop {
				return next, nil
			} else if err != nil {
				return next, err
			}
		}
	}
	return next, nil
}

func (r *objectReader) emitChunk(chunk *queue.StreamChunk, next *uint64, last uint64, emit func(*backup.Message) error) error {
	var cursor queue.StreamCursor
	for cursor.Reset(chunk); cursor.Advance(); {
		if cursor.Seq > last {
			return errStop
		}
		r.message = backup.Message{
			Message: cursor.Message(&r.message.Message), State: backup.Queued, Seq: cursor.Seq, Enqueued: time.Unix(0, chunk.At),
		}
		if err := emit(&r.message); err != nil {
			return err
		}
		if *next = cursor.Seq + uint64(r.message.Ordinals()); *next > last {
			return errStop
		}
	}
	if err := cursor.Err(); err != nil {
		return fmt.Errorf("%w: %w", streamfile.ErrCorrupt, err)
	}
	if *next != chunk.Next() {
		return fmt.Errorf("%w: a chunk has the wrong number of messages", streamfile.ErrCorrupt)
	}
	return nil
}
