package objectcache

import (
	"math"
	"time"

	"github.com/warrenmq/warren/cluster/internal/streamfile"
)

const (
	// A scan reads up to windowRequests extents ahead, so that the store's latency overlaps with transfers.
	windowRequests = 6
	// paceHalfLife is the age at which read bytes count half toward a scan's pace. The window is then about 4 s of reading, so that a slow
	// reader gets to its extents before idleTime.
	paceHalfLife = 500 * time.Millisecond
)

// scan stands for a sequential reader. The cache does not know its readers, so it starts a scan when a read continues where a cached
// extent ends. A single lookup therefore fetches one extent.
type scan struct {
	pace       float64   // the recently read bytes
	reachedAt  time.Time // when the scan reached its current extent
	current    int64     // the size of that extent
	unfinished int       // number of its extents that are not finished
}

func (c *Cache) join(e *extent, s *scan) {
	if s == nil {
		return
	}
	e.scan = s
	if s.unfinished++; s.unfinished == 1 {
		c.scans++
	}
}

// paceAfterCurrent returns the pace of a scan that has just read its current extent.
func (s *scan) paceAfterCurrent() float64 {
	return (s.pace + float64(s.current)) * math.Exp2(-float64(time.Since(s.reachedAt))/float64(paceHalfLife))
}

// window returns how far a scan with the given pace may read ahead, and the size of its extents. Scans share half of the cache equally.
func (c *Cache) window(pace float64, limit int64) (window, extent int64) {
	window = min(int64(windowRequests*pace), windowRequests*maxExtent, limit/2/int64(max(c.scans, 1)))
	return window, costOf(min(window/windowRequests, maxExtent))
}

// plan returns the scan and the size of the extent for a read that has missed the cache.
func (c *Cache) plan(f File, index *streamfile.Index, offset, size int64) (s *scan, extent int64) {
	limit := c.limit()
	extent = costOf(min(size, limit/8, maxExtent))
	o := c.objects[f]
	if o == nil {
		return nil, index.Span(offset, extent)
	}
	i, _ := o.locate(offset)
	switch {
	case offset == index.Start():
		s = o.ahead.scan
	case i > 0 && o.extents[i-1].end() == offset && o.extents[i-1].used:
		before := o.extents[i-1]
		s = &scan{reachedAt: before.wantedAt, current: before.size}
		if before.scan != nil {
			s.pace, s.reachedAt = before.scan.pace, before.scan.reachedAt
		}
	}
	if s != nil {
		_, sequential := c.window(s.paceAfterCurrent(), limit)
		extent = max(extent, sequential)
	}
	return s, o.span(index, i, offset, extent)
}

// span returns the size of a new extent that ends before the object's extent i.
func (o *object) span(index *streamfile.Index, i int, offset, maxBytes int64) int64 {
	if i < len(o.extents) {
		maxBytes = min(maxBytes, o.extents[i].offset-offset)
	}
	return index.Span(offset, maxBytes)
}

// readAhead is one pass over a scan's window. The zero value does nothing.
type readAhead struct {
	scan   *scan
	file   File
	offset int64 // where the pass continues; 0 means the file's first block
	left   int64 // the rest of the window
	extent int64 // the size of new extents
	limit  int64
}

// reach records that a reader has arrived at an extent.
func (c *Cache) reach(e *extent) readAhead {
	e.reached = true
	s := e.scan
	if s == nil || e.state == failed {
		return readAhead{}
	}
	s.pace, s.reachedAt, s.current = s.paceAfterCurrent(), time.Now(), e.size
	r := readAhead{scan: s, file: e.object.File, offset: e.end(), limit: c.limit()}
	r.left, r.extent = c.window(s.pace, r.limit)
	return r
}

// run requests the missing extents of the window. An index takes two round trips, so it also requests those of the files that begin in
// the next half window. The caller does not hold the lock.
func (r *readAhead) run(c *Cache, stream Stream) {
	end := -r.left / 2
	for more := r.left > 0; more; r.offset = 0 {
		c.mu.Lock()
		more = c.ctx.Err() == nil && r.passFile(c) && r.left > end
		c.mu.Unlock()
		if more {
			r.file, more = stream.After(r.file)
		}
	}
}

// passFile covers the part of the window that is in the current file. It reports whether the pass may continue in the next one.
func (r *readAhead) passFile(c *Cache) bool {
	o := c.objects[r.file]
	if o == nil || o.index == nil { // the fetch of the index continues the pass in this file
		if o == nil && !r.request(c, nil, 0, 1) {
			return false
		}
		c.objects[r.file].ahead = *r
		r.left -= max(int64(r.file.ID.Size), minExtent)
		return true
	}
	index := o.index
	r.offset = max(r.offset, index.Start())
	for r.left > 0 && c.objects[r.file] == o { // making room may evict the whole object
		i, found := o.locate(r.offset)
		var size int64
		if found {
			c.refresh(o.extents[i])
			size = o.extents[i].end() - r.offset
		} else if size = o.span(index, i, r.offset, r.extent); size == 0 {
			return true
		} else if size > r.left {
			r.left = 0
			break
		} else if !r.request(c, index, r.offset, size) {
			return false
		}
		r.offset, r.left = r.offset+size, r.left-size
	}
	r.left -= index.Span(r.offset, math.MaxInt64) // the rest of the file
	return r.left <= 0
}

// request starts a fetch, unless it would delay or evict bytes that a reader needs.
func (r *readAhead) request(c *Cache, index *streamfile.Index, offset, size int64) bool {
	cost := costOf(size)
	idle := len(c.queue) == 0 && c.requests < maxRequests*3/4 && !c.failing
	if !idle || cost > r.limit/2 || c.unfinished+cost > r.limit*3/4 || !c.makeRoom(r.limit-cost, nil) {
		return false
	}
	e := c.add(r.file, index, offset, size)
	c.join(e, r.scan)
	c.start(e)
	return true
}
