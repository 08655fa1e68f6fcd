package log

import (
	"slices"
	"sync/atomic"
	"time"
)

// Stats counts since Open.
type Stats struct {
	Syncs       uint64 // gathered writes, each synced once
	Entries     uint64
	Bytes       uint64        // written, with heads
	CommitP50   time.Duration // time of a write with its sync, within a fifth
	CommitP99   time.Duration
	Commits     Histogram // likewise, of all
	Segments    int
	CacheBytes  int64
	CacheHits   uint64
	CacheMisses uint64
	Reclaimed   uint64        // segments that compaction deleted or replaced
	Rewritten   uint64        // bytes written by compaction
	Reused      uint64        // files of removed segments that became others
	Judging     time.Duration // how long the last liveness computation took
	Scrubbed    uint64        // bytes read by the scrubber
	Damages     uint64        // records and groups found corrupt, by Open or since
	Full        bool          // no space for the next segment; the log takes entries until this one is full
}

// spareSegments are those that Needs counts: the next one, which is made before it is needed, one
// that space is compacted into, and four for what comes in until those who publish have heard that they wait.
const spareSegments = 6

// Needs is the free disk below which the log may not be able to go on.
func (l *Log) Needs() int64 { return spareSegments * l.cfg.SegmentBytes }

// Stats returns the log's figures.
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

// Usage is what the log has on disk.
type Usage struct {
	Segments  int   // files
	Bytes     int64 // of all files
	LiveBytes int64 // what is still needed of them, as estimated last; what was not measured counts as needed
}

// Usage returns what the log has on disk.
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

// GroupBytes is what the log has on disk of each group; what is dead and not compacted yet is among it.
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
	times                             Times
}

func (s *stats) commit(bytes int64, took time.Duration) {
	s.syncs.Add(1)
	s.bytes.Add(uint64(bytes))
	s.times.Add(took)
}
