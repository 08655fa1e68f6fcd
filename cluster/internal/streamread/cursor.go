package streamread

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/objectcache"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// The pause after a read has failed on all replicas doubles from minRetryPause to maxRetryPause.
	minRetryPause = 10 * time.Millisecond
	maxRetryPause = 500 * time.Millisecond
	// warnAtAttempt is the number of failures, which take about 5 s, after which a read logs a warning.
	warnAtAttempt = 15
)

// Cursor is one reader's position in a stream. Only Position, Committed and Close may be called concurrently with other methods.
type Cursor struct {
	w        *watch
	position atomic.Uint64
	sizes    remoteSizes

	closing sync.Once
	closed  chan struct{}
	cause   error // set before closed is closed

	memory readMemory

	// Stalled, if set, is called before Read waits for a reachable replica, or waits long for the object store. It must free all
	// memory that this Read has reserved.
	Stalled func()
}

// Position returns the sequence number that is wanted next.
func (c *Cursor) Position() uint64 { return c.position.Load() }

// SetPosition moves the cursor.
func (c *Cursor) SetPosition(seq uint64) { c.position.Store(max(seq, 1)) }

// Committed returns the end of the stream according to the leader's latest announcement.
func (c *Cursor) Committed() uint64 { return c.w.committed.Load() }

// End returns the sequence number after the last committed message that the cursor knows of.
func (c *Cursor) End() uint64 { return c.Committed() }

// Close ends the cursor. Current and later calls fail with cause. Close does not block, and only the first call has an effect.
func (c *Cursor) Close(cause error) {
	c.closing.Do(func() {
		c.cause = cause
		close(c.closed)
		c.w.streams.release(c.w)
	})
}

// Err returns the cause that was passed to Close, or nil.
func (c *Cursor) Err() error {
	if wait.Closed(c.closed) {
		return c.cause
	}
	return nil
}

// Poll reports whether the stream continues at the cursor's position, and whether it is paused. The channel is closed when either may have
// changed.
func (c *Cursor) Poll() (more, paused bool, changed <-chan struct{}) {
	t := c.w.tail.Load()
	return c.Position() < t.end, t.paused, t.changed
}

// Await returns when the stream continues at the cursor's position and is not paused.
func (c *Cursor) Await(ctx context.Context) error {
	for c.Err() == nil {
		more, paused, changed := c.Poll()
		if more && !paused {
			return nil
		}
		select {
		case <-changed:
		case <-c.closed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return c.cause
}

// Read is leader.StreamReader.Read. If into.Reserve fails after the first chunk, Read returns the chunks that it has.
func (c *Cursor) Read(ctx context.Context, into *queue.StreamBuffer, maxBytes int) error {
	w, from, memory := c.w, c.Position(), &c.memory
	into.Removed = 0
	memory.begin(into)
	defer memory.end(into)
	var fetch fetchWait
	before := len(into.Chunks)
	for attempt := 0; c.Err() == nil; {
		if from >= c.Committed() || w.tail.Load().paused {
			return nil
		}
		memory.used = 0
		next, err := w.streams.readLocal(w.group, w.id, from, into, maxBytes, memory)
		if err != nil && memory.err == nil && fetch.await(ctx, err) {
			// A read that has reserved memory has lost its bytes to an eviction while it waited. Another wait could lose them again.
			if fetch.isLong() && memory.reserved == 0 {
				c.stall()
			}
			continue
		}
		if err != nil && memory.err == nil {
			local := err
			memory.used = 0
			next, err = w.remote.read(ctx, from, into, maxBytes, &c.sizes)
			if err != nil {
				err = errors.Join(local, err)
			}
		}
		if end := c.Committed(); err == nil && next > end {
			next, err = cutAt(into, before, from, end)
		}
		switch {
		case err == nil:
			c.sizes.replaying = next < c.Committed()
			c.position.Store(next)
			return nil
		case memory.err != nil:
			return memory.err
		}
		// After a stall, a remote read reserves memory only for bytes that the replica had. It keeps that memory for the reason above.
		if attempt == 0 || memory.reserved == 0 || !errors.Is(err, errRemoteFetching) {
			c.stall()
		}
		if err := c.backOff(ctx, attempt, err); err != nil {
			return err
		}
		attempt++
	}
	return c.cause
}

var errUnannounced = errors.New("the leader has not announced the end of the chunk yet")

// cutAt drops the chunks from the given index on that are not below the announced end, and returns the position of the next read. A replica
// can be ahead of the announcement, but only the announcement has a position in the group's history with which a consumer can resume.
func cutAt(into *queue.StreamBuffer, index int, from, end uint64) (next uint64, err error) {
	next = end
	for i, c := range into.Chunks[index:] {
		if c.Next() > end {
			next, into.Chunks = min(c.First, end), slices.Delete(into.Chunks, index+i, len(into.Chunks))
			break
		}
	}
	if next <= from {
		return 0, errUnannounced
	}
	into.Removed = min(into.Removed, next-from)
	return next, nil
}

// stall frees the memory of the current read.
func (c *Cursor) stall() {
	if c.Stalled != nil {
		c.Stalled()
		c.memory.reserved, c.sizes = 0, remoteSizes{}
	}
}

// ErrSlowSeek means that a search by time would have to wait for the object store.
var ErrSlowSeek = errors.New("the search for a time is waiting for the object store")

// TrySeekTime is like SeekTime, but fails with ErrSlowSeek if the object store fails or is slow. The cursor is then at or before the
// wanted message.
//
// It lets a subscription be confirmed before the search ends, so that the store does not hold up a connection. A new consumer name, a
// shovel and a federation link record their first offset, so they have to wait for the search.
func (c *Cursor) TrySeekTime(ctx context.Context, t time.Time, end uint64) error {
	err := c.seekTime(ctx, t, end, false)
	if errors.Is(err, ErrSlowSeek) {
		c.SetPosition(min(c.w.streams.earliestAt(c.w.group, c.w.id, t), end))
	}
	return err
}

// SeekTime moves the cursor to the first message that was appended at or after t, or to end if that is earlier. The caller must have
// learned end from the leader.
func (c *Cursor) SeekTime(ctx context.Context, t time.Time, end uint64) error {
	return c.seekTime(ctx, t, end, true)
}

func (c *Cursor) seekTime(ctx context.Context, t time.Time, end uint64, waitForStore bool) error {
	var fetch fetchWait
	for attempt := 0; c.Err() == nil; {
		seq, err := c.w.streams.seekLocal(c.w.group, c.w.id, t, end)
		if !waitForStore && (errors.Is(err, objectcache.ErrUnavailable) || (err != nil && fetch.isLong())) {
			return ErrSlowSeek
		}
		if fetch.await(ctx, err) {
			continue
		}
		if err != nil {
			local := err
			seq, err = c.w.remote.seek(ctx, t, end)
			if err != nil {
				err = errors.Join(local, err)
			}
		}
		if err == nil {
			c.SetPosition(min(seq, end))
			return nil
		}
		if !waitForStore && errors.Is(err, errRemoteStore) {
			return ErrSlowSeek
		}
		if err := c.backOff(ctx, attempt, err); err != nil {
			return err
		}
		attempt++
	}
	return c.cause
}

// backOff waits after all replicas have failed. It returns an error if ctx ends.
func (c *Cursor) backOff(ctx context.Context, attempt int, cause error) error {
	if attempt == warnAtAttempt {
		c.w.streams.cfg.Logger.Warn("no replica can serve a stream read; retrying",
			"group", c.w.group, "queue", c.w.id, "seq", c.Position(), "error", cause)
	}
	select {
	case <-time.After(backoff.Exponential{First: minRetryPause, Limit: maxRetryPause}.Delay(attempt)):
	case <-c.closed:
	case <-ctx.Done():
		return errors.Join(leader.ErrUnavailable, ctx.Err(), cause)
	}
	return nil
}
