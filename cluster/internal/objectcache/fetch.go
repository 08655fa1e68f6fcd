package objectcache

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/objectstore"
)

const (
	maxRequests = 32   // concurrent fetches
	maxQueued   = 4096 // fetches that wait to start

	// After stallTime without data, readers stop waiting for a fetch, and try other replicas. After abortTime, the fetch is canceled.
	stallTime = 3 * time.Second
	abortTime = 15 * time.Second

	// The delay before a failed extent is fetched again doubles from minRetryPause to maxRetryPause. While the store fails, all
	// extents together get one retry per minRetryPause.
	minRetryPause = 100 * time.Millisecond
	maxRetryPause = 2 * time.Second
)

func tooSlow(f File, after time.Duration) error {
	cause := &objectstore.Error{Op: objectstore.OpGet, Key: f.key(), Cause: objectstore.Slow, Detail: fmt.Sprintf("no data for %v", after)}
	return fmt.Errorf("%w: %w", ErrUnavailable, cause)
}

// isStalled reports whether the store has stopped sending data during a fetch from a file.
func (c *Cache) isStalled(f File) bool {
	o := c.objects[f]
	return o != nil && time.Since(c.progressAt) >= stallTime && slices.ContainsFunc(o.extents, func(e *extent) bool {
		return e.state == fetching && time.Since(e.progressAt) >= stallTime
	})
}

// mayRetry reports whether a failed extent may be fetched again now. If so, it uses up the node's turn.
func (c *Cache) mayRetry(e *extent) bool {
	now := time.Now()
	if now.Before(e.retryAt) || (c.failing && now.Before(c.retryAt)) {
		return false
	}
	c.retryAt = now.Add(minRetryPause)
	return true
}

func (c *Cache) fail(e *extent, err error) {
	c.endWait(e, failed)
	c.free(e)
	e.pause = backoff.Exponential{First: minRetryPause, Limit: maxRetryPause}.After(e.pause)
	if streamfile.IsCorruptOrMissing(err) {
		e.pause = maxRetryPause
	}
	e.err, e.retryAt = err, time.Now().Add(e.pause)
}

// startQueued starts the waiting fetches in order, as far as there is room. Oversized extents wait only for each other.
func (c *Cache) startQueued() {
	if len(c.queue) == 0 || c.ctx.Err() != nil {
		return
	}
	limit, full := c.limit(), false
	for i := 0; i < len(c.queue) && c.requests < maxRequests; {
		e, admitted := c.queue[i], false
		if cost := costOf(e.size); cost > limit/2 {
			admitted = c.admitOversized(e)
		} else if !full {
			admitted = c.makeRoom(limit-cost, c.isEvictable)
			full = !admitted
		}
		if !admitted {
			i++
			continue
		}
		c.queue = slices.Delete(c.queue, i, i+1)
		c.start(e)
	}
}

// start fetches an extent for which there is room.
func (c *Cache) start(e *extent) {
	if e != c.oversized {
		e.reserved = costOf(e.size)
	}
	c.reserved, c.unfinished = c.reserved+e.reserved, c.unfinished+e.reserved
	e.state = fetching
	if c.progressAt.After(e.progressAt) { // waiting behind fetches that make progress is not a stall
		e.progressAt = c.progressAt
	}
	c.requests++
	c.fetching.Go(func() { c.fetch(e) })
}

// fetch runs on its own goroutine, without the lock.
func (c *Cache) fetch(e *extent) {
	f := e.object.File
	ctx, cancel := context.WithCancelCause(c.ctx)
	defer cancel(nil)
	t := transfer{cache: c, extent: e, watchdog: time.AfterFunc(abortTime, func() { cancel(tooSlow(f, abortTime)) })}
	defer t.watchdog.Stop()
	var index *streamfile.Index
	var err error
	if e.isIndex() {
		index, err = streamfile.ReadIndex(f.ID, func(p []byte, offset int64) error {
			return t.get(ctx, offset, int64(len(p)), func() []byte { return p })
		})
	} else {
		err = t.get(ctx, e.offset, e.size, t.allocate)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests--
	switch {
	case err == nil:
		c.setIndex(e.object, index)
		c.endWait(e, ready)
	case streamfile.IsCorruptOrMissing(err):
		c.fail(e, fmt.Errorf("object %s: %w", f.key(), err))
	case c.ctx.Err() != nil:
		c.fail(e, errClosed)
	case ctx.Err() != nil:
		c.fail(e, context.Cause(ctx))
	default:
		c.fail(e, fmt.Errorf("%w: %w", ErrUnavailable, err))
	}
	c.failing = errors.Is(e.err, ErrUnavailable)
	c.refresh(e)
	c.startQueued()
	if ahead := e.object.ahead; index != nil && ahead.left > 0 && c.objects[f] == e.object && c.ctx.Err() == nil {
		ahead.passFile(c)
	}
}

// transfer is the state of one fetch.
type transfer struct {
	cache    *Cache
	extent   *extent
	watchdog *time.Timer
}

// get reads a range into the buffer that it gets from a function. It asks for the buffer only when the store has responded.
func (t *transfer) get(ctx context.Context, offset, size int64, buffer func() []byte) error {
	body, err := t.cache.store.Get(ctx, t.extent.object.key(), offset, size)
	if objectstore.CauseOf(err) == objectstore.NotFound {
		return streamfile.ErrMissing
	} else if err != nil {
		return err
	}
	defer body.Close() // the body was only read, so an error loses nothing
	p := buffer()
	for done := 0; done < len(p); {
		n, err := body.Read(p[done:])
		if n > 0 {
			done += n
			t.progress()
		}
		switch {
		case done == len(p):
		case err == io.EOF: // not errors.Is, because a broken transfer may wrap it
			return fmt.Errorf("%w: it has at most %d of %d bytes", streamfile.ErrCorrupt, offset+int64(done), t.extent.object.ID.Size)
		case err != nil:
			return err
		}
	}
	return nil
}

func (t *transfer) allocate() []byte {
	c, data := t.cache, newBuffer(t.extent.size)
	c.mu.Lock()
	defer c.mu.Unlock()
	t.extent.data = data
	c.charge(int64(cap(data)))
	return data
}

func (t *transfer) progress() {
	t.watchdog.Reset(abortTime)
	c, now := t.cache, time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	t.extent.progressAt, c.progressAt = now, now
}
