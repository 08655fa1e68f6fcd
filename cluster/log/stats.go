package log

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/cluster/log/internal/watchdog"
	"github.com/warrenmq/warren/cluster/log/stall"
)

// Stats holds the log's statistics since Open.
type Stats struct {
	Syncs       uint64 // number of syncs, one per batched write
	Entries     uint64
	Bytes       uint64        // bytes written, including record heads
	CommitP50   time.Duration // median duration of a write and its sync, accurate to 20%
	CommitP99   time.Duration
	Commits     Histogram // histogram of write-plus-sync durations
	Segments    int
	CacheBytes  int64
	CacheHits   uint64
	CacheMisses uint64
	Reclaimed   uint64        // segments that compaction deleted or replaced
	Rewritten   uint64        // bytes written by compaction
	Reused      uint64        // number of segment files reused
	Judging     time.Duration // time that the compactor last spent determining which data is live
	Scrubbed    uint64        // bytes read by the scrubber
	Damages     uint64        // corrupt records and groups, found during Open or later
	Full        bool          // whether the disk is too full for a new segment; appends still succeed until the active segment is full
}

// spareSegments is the free disk space that the log needs, measured in segments. Preallocation takes one segment, and compaction output
// takes another, unless the reserve already holds it. The other four absorb the messages that arrive before the disk alarm has blocked the publishers.
const spareSegments = 6

// Needs returns the minimum free disk space, in bytes, for the log to keep running reliably.
func (l *Log) Needs() int64 { return spareSegments*l.cfg.SegmentBytes - l.reserve.size }

// Stats returns the log's statistics.
func (l *Log) Stats() Stats {
	l.mu.Lock()
	segments := len(l.segments)
	l.mu.Unlock()
	return Stats{
		Syncs:       l.stats.syncs.Load(),
		Entries:     l.stats.entries.Load(),
		Bytes:       l.stats.bytes.Load(),
		CommitP50:   l.stats.times.Quantile(0.5),
		CommitP99:   l.stats.times.Quantile(0.99),
		Commits:     l.stats.times.Histogram(),
		Segments:    segments,
		CacheBytes:  l.recent.bytes() + l.ahead.bytes(),
		CacheHits:   l.stats.hits.Load(),
		CacheMisses: l.stats.misses.Load(),
		Reclaimed:   l.stats.compacted.Load(),
		Rewritten:   l.stats.compactedBytes.Load(),
		Reused:      l.stats.reused.Load(),
		Judging:     time.Duration(l.stats.livenessTime.Load()),
		Scrubbed:    l.stats.scrubbed.Load(),
		Damages:     l.stats.corruptions.Load(),
		Full:        l.stats.full.Load(),
	}
}

// Usage is the log's disk usage.
type Usage struct {
	Segments  int   // number of files
	Bytes     int64 // total size of the files
	LiveBytes int64 // latest estimate of the live bytes; unmeasured data counts as live
}

// Usage returns the log's disk usage.
func (l *Log) Usage() Usage {
	l.mu.Lock()
	defer l.mu.Unlock()
	u := Usage{Segments: len(l.segments)}
	for _, s := range l.segments {
		s.mu.RLock()
		u.Bytes += s.size
		if s.liveness.known {
			u.LiveBytes += s.liveness.need
		} else {
			u.LiveBytes += s.size
		}
		s.mu.RUnlock()
	}
	return u
}

// GroupBytes returns each group's size on disk, including dead data that is not compacted yet.
func (l *Log) GroupBytes() map[uint64]int64 {
	l.mu.Lock()
	segments := slices.Clone(l.segments)
	l.mu.Unlock()
	sums := make(map[uint64]int64)
	for _, s := range segments {
		s.mu.RLock()
		for id, g := range s.index {
			sums[id] += int64(g.bytes)
		}
		s.mu.RUnlock()
	}
	return sums
}

type stats struct {
	syncs, entries, bytes, hits, misses atomic.Uint64

	compacted, compactedBytes, reused atomic.Uint64
	corruptions, scrubbed             atomic.Uint64
	livenessTime                      atomic.Int64
	full                              atomic.Bool
	oversizedAt                       atomic.Pointer[time.Time] // when an entry that is larger than a segment last did not fit
	times                             Times
}

func (s *stats) commit(bytes int64, took time.Duration) {
	s.syncs.Add(1)
	s.bytes.Add(uint64(bytes))
	s.times.Add(took)
}

// MaxEntryBytes is the maximum size of an entry. A single StoreLogs call can always store entries that add up to this size.
const MaxEntryBytes = maxBodyBytes

// NeedsFor returns the free disk space that the log needs to store entries of up to entryBytes. The result is Needs, plus entryBytes if
// such an entry is larger than a segment.
func (l *Log) NeedsFor(entryBytes int64) int64 {
	if entryBytes <= l.cfg.SegmentBytes {
		return l.Needs()
	}
	return l.Needs() + entryBytes
}

// activity tracks the disk operations that callers wait for. Compaction and scrubbing are excluded, because no caller waits for them.
type activity struct {
	writer, preallocator watchdog.Pulse
	awaitsSegment        atomic.Bool // whether the writer is waiting for the preallocator
	reads                stall.Tracker
}

// WriteProgress returns a counter that changes as disk writes complete, and whether one is pending. It is used to detect disk stalls.
func (l *Log) WriteProgress() (completed uint64, pending bool) {
	completed, pending = l.activity.writer.Progress()
	if l.activity.awaitsSegment.Load() {
		n, busy := l.activity.preallocator.Progress()
		return completed + n, busy
	}
	return completed, pending
}

// ReadProgress returns a counter that changes as disk reads complete, and whether one is pending. It is used to detect disk stalls.
func (l *Log) ReadProgress() (completed uint64, pending bool) { return l.activity.reads.Progress() }
