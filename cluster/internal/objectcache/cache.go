// Package objectcache reads offloaded segment files from the object store, through one bounded cache per node.
//
// A read never waits for the store. If the cache lacks its bytes, it starts a fetch and fails with a *Pending. The caller waits wherever
// waiting is harmless, and repeats the read. Fetches belong to the cache, so readers share them, and a canceled reader affects no other.
//
// The unit of fetching and caching is an extent: consecutive whole blocks of one file, which take one ranged GET. A read needs only one
// extent, and a requested extent is not evicted before its reader has had time to use it. Any number of readers therefore makes progress
// in a cache of any size. Package streamfile verifies the blocks on each read.
//
// An extent that has failed stays in the cache without data. It answers reads with its error until a retry is due.
//
// The cache never waits for the memory budget. It charges what it holds, and shrinks when little is free (memory.go).
package objectcache

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/optional"
)

// MaxWait is the longest time that Pending.Wait blocks.
const MaxWait = 250 * time.Millisecond

// ErrUnavailable means that this node cannot read from the object store now. It says nothing about the object, or about local files.
var ErrUnavailable = errors.New("cannot read offloaded messages")

var (
	errNoStore = fmt.Errorf("%w: this node has no object store; set object_store as on the other nodes", ErrUnavailable)
	errClosed  = fmt.Errorf("%w: the node is stopping", ErrUnavailable)
	errBusy    = fmt.Errorf("%w: %d reads are already waiting for the object store", ErrUnavailable, maxQueued)
)

// Pending means that the bytes for a read are being fetched. The caller should call Wait and read again. If the fetch fails or stalls,
// that read fails with another error.
type Pending struct{ done <-chan struct{} }

var _ optional.Fetching = (*Pending)(nil)

func (*Pending) Error() string { return "the messages are being fetched from the object store" }

// Wait returns when the fetch has ended, when ctx ends, or after MaxWait.
func (p *Pending) Wait(ctx context.Context) {
	select {
	case <-p.done:
	case <-time.After(MaxWait):
	case <-ctx.Done():
	}
}

// File identifies an object.
type File struct {
	ID       streamfile.ID
	Uploader string // see queue.Segment.Uploader
}

func (f File) key() string { return f.ID.ObjectKey(f.Uploader) }

// Stream lets the cache read ahead beyond the end of a file.
type Stream interface {
	// After returns the stream's next file, if that must be read from the store too. It is called without the cache's lock.
	After(File) (File, bool)
}

// Cache is safe for concurrent use. A nil Cache belongs to a node without a store, and fails every read.
type Cache struct {
	store    objectstore.Store
	memory   *budget.Budget
	account  *budget.Account
	ctx      context.Context // of all fetches
	stop     context.CancelFunc
	fetching sync.WaitGroup

	mu      sync.Mutex
	objects map[File]*object
	recent  list.List   // of all *extent values; the most recently wanted is first
	sweeper *time.Timer // nil while the cache is empty

	queue      []*extent // waiting for a request or for room, oldest first
	requests   int       // fetches in progress
	progressAt time.Time // when any fetch last received data
	failing    bool      // whether the store failed the fetch that ended last
	retryAt    time.Time // while failing, no failed extent is fetched again before this time

	bytes      int64   // allocated for extents and indexes
	reserved   int64   // the sum of extent.reserved
	unfinished int64   // the part of reserved that readers have yet to read
	oversized  *extent // the one extent that may exceed the limit, or nil
	scans      int     // number of scans that have unfinished extents
}

// object is a file that has extents in the cache.
type object struct {
	File
	index   *streamfile.Index // nil until it is fetched
	extents []*extent         // ascending and disjoint
	ahead   readAhead         // the pass that has reached this file before its index had arrived
}

type state uint8

const (
	queued state = iota
	fetching
	ready
	failed
	dropped
)

// extent is a range of whole blocks. The extent at offset 0 stands for the fetch of the file's index, and has no data.
type extent struct {
	object       *object
	offset, size int64
	done         chan struct{} // closed when the extent is neither queued nor being fetched

	// Cache.mu guards the remaining fields.
	state      state
	place      *list.Element // in Cache.recent
	data       []byte        // immutable while the extent is ready
	copying    int           // reads that are copying from data
	reserved   int64         // the bytes that count toward the cache's limit
	wantedAt   time.Time     // when a reader last asked for the extent
	progressAt time.Time     // when the extent was created, or last received data

	scan     *scan // nil unless the extent is read sequentially
	reached  bool  // a reader has asked for it; false while it is only read ahead
	used     bool  // a read has got data from it
	finished bool  // it needs no more reads: one has got its last block, or it has no data

	err     error         // set if the extent has failed
	retryAt time.Time     // when a failed extent may be fetched again
	pause   time.Duration // the latest delay before a retry
}

func (e *extent) end() int64    { return e.offset + e.size }
func (e *extent) isIndex() bool { return e.offset == 0 }

// New returns an empty cache, or nil if store is nil. The caller must close it.
func New(store objectstore.Store, memory *budget.Budget) *Cache {
	if store == nil {
		return nil
	}
	c := &Cache{store: store, memory: memory, account: memory.Account(budget.Caches, ""), objects: make(map[File]*object)}
	c.ctx, c.stop = context.WithCancel(context.Background())
	return c
}

// Close cancels the fetches and frees the memory. Later reads fail.
func (c *Cache) Close() {
	if c == nil {
		return
	}
	c.mu.Lock()
	c.stop() // under the lock, so that no fetch starts afterward
	c.mu.Unlock()
	c.fetching.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.recent.Len() > 0 {
		c.drop(c.recent.Front().Value.(*extent))
	}
	if c.sweeper != nil {
		c.sweeper.Stop()
	}
	c.account.Close()
}

// Bytes returns the memory that the cache holds. It is already charged to the budget.
func (c *Cache) Bytes() int64 {
	if c == nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}

// Open returns a reader for an object. Open and the reader's methods fail with a *Pending, with ErrUnavailable, or with
// streamfile.ErrMissing or ErrCorrupt if the store works and the object is damaged.
func (c *Cache) Open(f File, stream Stream) (streamfile.Copy, error) {
	if c == nil {
		return streamfile.Copy{}, errNoStore
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	o := c.objects[f]
	if o == nil || o.index == nil {
		e, err := c.want(f, nil, 0, 1)
		if err == nil {
			e.reached = true
			err = c.status(e)
		}
		return streamfile.Copy{}, err
	}
	if e := o.extents[0]; e.isIndex() && e.state == ready {
		c.use(e, true)
	}
	return o.index.Copy(&source{cache: c, file: f, index: o.index, stream: stream}), nil
}

// source implements streamfile.Source for one read.
type source struct {
	cache  *Cache
	file   File
	index  *streamfile.Index
	stream Stream
}

// Load reserves the reader's memory only once the bytes have arrived. It holds nothing while it waits for that memory, so a stalled consumer
// cannot block the cache.
func (s *source) Load(offset, size int64, into *queue.StreamBuffer) (data []byte, err error) {
	c := s.cache
	e, err := s.find(offset, size)
	if err != nil {
		return nil, err
	}
	size = min(size, e.end()-offset)
	shared := !isPooled(e.size) // one large block
	if shared {
		err = into.Retain(int(size))
	} else {
		data, err = into.Alloc(int(size))
	}
	if err != nil {
		return nil, err
	}

	c.mu.Lock()
	if e.state != ready {
		c.mu.Unlock()
		return nil, &Pending{e.done}
	}
	cached := e.data[offset-e.offset:][:size:size]
	e.copying++
	c.mu.Unlock()
	if shared {
		data = cached
	} else {
		copy(data, cached)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	e.copying--
	if e.state == ready {
		c.use(e, offset+size == e.end())
	}
	return data, nil
}

// find returns the extent that has the block at an offset, if it is ready. It reads ahead when a scan reaches another extent.
func (s *source) find(offset, size int64) (*extent, error) {
	c := s.cache
	c.mu.Lock()
	e, err := c.want(s.file, s.index, offset, size)
	if err != nil {
		c.mu.Unlock()
		return nil, err
	}
	var ahead readAhead
	if !e.reached {
		ahead = c.reach(e)
	}
	err = c.status(e)
	c.mu.Unlock()
	ahead.run(c, s.stream)
	return e, err
}

// Corrupt replaces the cached bytes with the error, so that a retry fetches the block again. The other blocks remain readable.
func (s *source) Corrupt(b streamfile.Block, err error) error {
	c := s.cache
	err = fmt.Errorf("object %s: %w", s.file.key(), err)
	c.mu.Lock()
	defer c.mu.Unlock()
	if o := c.objects[s.file]; o != nil {
		if i, found := o.locate(b.Offset); found && o.extents[i].state == ready {
			c.drop(o.extents[i])
			c.fail(c.add(s.file, s.index, b.Offset, b.Size), err)
		}
	}
	return err
}

// locate returns the position of the extent that contains an offset, or of the next one.
func (o *object) locate(offset int64) (i int, found bool) {
	i = sort.Search(len(o.extents), func(i int) bool { return o.extents[i].end() > offset })
	return i, i < len(o.extents) && o.extents[i].offset <= offset
}

// The remaining methods in this package require Cache.mu, unless they lock it.

// want returns the extent that contains an offset. If there is none, or if a retry is due, it requests one for a read of the given size.
func (c *Cache) want(f File, index *streamfile.Index, offset, size int64) (*extent, error) {
	if c.ctx.Err() != nil {
		return nil, errClosed
	}
	var pause time.Duration
	if o := c.objects[f]; o != nil {
		if i, found := o.locate(offset); found {
			e := o.extents[i]
			c.refresh(e)
			if e.state != failed || !c.mayRetry(e) {
				return e, nil
			}
			pause = e.pause
			c.drop(e)
		}
	}
	if len(c.queue) >= maxQueued {
		return nil, errBusy
	}
	if c.isStalled(f) { // a reader that continues on another replica must not wait here again for each range
		return nil, tooSlow(f, stallTime)
	}
	var sequential *scan
	if index != nil {
		sequential, size = c.plan(f, index, offset, size)
	}
	e := c.add(f, index, offset, size)
	e.pause = pause
	c.join(e, sequential)
	c.queue = append(c.queue, e)
	c.startQueued()
	return e, nil
}

// status returns nil if an extent can be read.
func (c *Cache) status(e *extent) error {
	progressAt := e.progressAt
	switch {
	case e.state == ready:
		return nil
	case e.state == failed:
		return e.err
	case e.state == queued && c.progressAt.After(progressAt):
		progressAt = c.progressAt
	}
	if time.Since(progressAt) >= stallTime {
		return tooSlow(e.object.File, stallTime)
	}
	return &Pending{e.done}
}

// add creates an extent in a range that has none. Index may be nil only for the extent of the index.
func (c *Cache) add(f File, index *streamfile.Index, offset, size int64) *extent {
	o := c.objects[f]
	if o == nil {
		o = &object{File: f}
		c.objects[f] = o
	}
	c.setIndex(o, index)
	now := time.Now()
	e := &extent{object: o, offset: offset, size: size, done: make(chan struct{}), wantedAt: now, progressAt: now}
	i, _ := o.locate(offset)
	o.extents, e.place = slices.Insert(o.extents, i, e), c.recent.PushFront(e)
	if c.sweeper == nil {
		c.sweeper = time.AfterFunc(sweepInterval, c.sweep)
	}
	return e
}

func (c *Cache) setIndex(o *object, index *streamfile.Index) {
	if o.index == nil && index != nil {
		o.index = index
		c.charge(index.Bytes())
	}
}

func (c *Cache) refresh(e *extent) {
	e.wantedAt = time.Now()
	c.recent.MoveToFront(e.place)
}

// use records a successful read, after which the extent may make room for a waiting one.
func (c *Cache) use(e *extent, last bool) {
	first := !e.used
	e.used = true
	if last {
		c.finish(e)
	}
	if first {
		c.startQueued()
	}
}

// finish records that no more reads of an extent are expected.
func (c *Cache) finish(e *extent) {
	if e.finished {
		return
	}
	e.finished = true
	c.unfinished -= e.reserved
	if s := e.scan; s != nil {
		if s.unfinished--; s.unfinished == 0 {
			c.scans--
		}
	}
}

// endWait moves an extent to a state in which readers do not wait for it.
func (c *Cache) endWait(e *extent, to state) {
	if e.state == queued {
		c.queue = slices.DeleteFunc(c.queue, func(other *extent) bool { return other == e })
	}
	if e.state == queued || e.state == fetching {
		close(e.done)
	}
	e.state = to
}

// drop removes an extent that is not being fetched.
func (c *Cache) drop(e *extent) {
	c.endWait(e, dropped)
	c.free(e)
	c.recent.Remove(e.place)
	o := e.object
	i, _ := o.locate(e.offset)
	o.extents = slices.Delete(o.extents, i, i+1)
	if len(o.extents) > 0 {
		return
	}
	delete(c.objects, o.File)
	if o.index != nil {
		c.charge(-o.index.Bytes())
	}
}
