package log

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/cluster/log/internal/watchdog"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// scrubEvery is the interval at which each segment is verified. Corruption is rare, but it must be found while another replica still
	// has an intact copy.
	scrubEvery = 24 * time.Hour
	// scrubPollInterval is how often the scrubber checks whether a segment is due.
	scrubPollInterval = time.Minute
)

// scrubber slowly reads the sealed segments in turn. The goal is to find corruption before the data is needed, while other replicas still
// have intact copies.
type scrubber struct {
	l     *Log
	pulse *watchdog.Pulse
	pace  pace
	buf   []byte
}

// run scrubs segments until ctx is canceled.
func (s *scrubber) run(ctx context.Context) {
	if s.l.cfg.ScrubBytes < 0 {
		return
	}
	s.pace = pace{ctx: ctx, rate: s.l.cfg.ScrubBytes}
	poll := time.NewTicker(scrubPollInterval)
	defer poll.Stop()
	for wait.On(ctx, poll.C) {
		for seg := s.due(); seg != nil && ctx.Err() == nil; seg = s.due() {
			s.check(ctx, seg)
		}
		s.buf = nil
	}
}

// due returns the least recently verified segment if it needs scrubbing, or nil.
func (s *scrubber) due() (next *segment) {
	s.l.mu.Lock()
	segments := slices.Clone(s.l.segments)
	s.l.mu.Unlock()
	var oldest time.Time
	for _, seg := range segments {
		seg.mu.RLock()
		checked, can := seg.checked, seg.sealed && !seg.lost
		seg.mu.RUnlock()
		if can && time.Since(checked) >= scrubEvery && (next == nil || checked.Before(oldest)) {
			next, oldest = seg, checked
		}
	}
	return next
}

// check verifies a segment. On a checksum mismatch, it finds the record's group and checks whether the record is live.
func (s *scrubber) check(ctx context.Context, seg *segment) {
	defer func() {
		seg.mu.Lock()
		seg.checked = time.Now()
		seg.mu.Unlock()
	}()
	f, err := s.l.files.acquire(seg)
	if err != nil {
		if !errors.Is(err, errGone) && ctx.Err() == nil {
			s.l.cfg.Logger.Error("cannot open log segment for scrubbing", "segment", seg.number, "error", err)
		}
		return
	}
	defer s.l.files.release(seg)
	if s.isIntact(ctx, f, seg) || ctx.Err() != nil {
		return
	}
	seg.faulty.Store(true)
	s.l.cfg.Logger.Warn("scrub found a corrupt log segment", "segment", seg.number, "file", seg.name)
	if s.l.cfg.RepairRecords {
		s.l.repairing <- struct{}{}
		s.l.repairStructure(seg, true)
		<-s.l.repairing
	}
	seg.mu.RLock()
	groups := slices.Sorted(maps.Keys(seg.index))
	seg.mu.RUnlock()
	for _, id := range groups {
		s.examine(f, seg, s.l.Group(id))
	}
}

// isIntact reports whether all records of a segment, including the footer, pass verification.
func (s *scrubber) isIntact(ctx context.Context, f File, seg *segment) bool {
	seg.mu.RLock()
	end, size := seg.end, seg.size
	seg.mu.RUnlock()
	if s.buf == nil {
		s.buf = make([]byte, 0, scanWindow)
	}
	records := scanner{f: f, seed: seg.seed, size: size, buf: s.buf[:0:min(int64(cap(s.buf)), size)]}
	for pos := int64(blockBytes); pos <= end && ctx.Err() == nil; {
		s.pulse.Begin()
		h, headOK, bodyOK, err := records.record(pos)
		s.pulse.End()
		if err != nil || !headOK || !bodyOK {
			return false
		}
		pos += h.size()
		s.l.stats.scrubbed.Add(uint64(h.size()))
		s.pace.add(h.size())
	}
	return true
}

// examine reads g's live entries in a segment that failed scrubbing, and reports the ones that are corrupt.
func (s *scrubber) examine(f File, seg *segment, g *Group) {
	if g.check() != nil {
		return // the corruption is already known
	}
	v := g.view()
	needed, err := v.survivors([]*segment{seg}, []File{f})
	if err != nil && !errors.Is(err, ErrCorrupt) {
		s.l.cfg.Logger.Warn("cannot determine whether a corrupt segment holds entries that a queue group still needs",
			"segment", seg.number, "group", g.id, "error", err)
	}
	read := compactor{l: s.l, pace: s.pace}
	for i := range needed {
		p := location{group: g, index: needed[i].index, seg: seg, ingested: needed[i].ingested}
		if _, err := read.try(f, p, needed[i].offset); err != nil {
			err = s.l.reportBackgroundCorruption(p, err)
			if !errors.Is(err, ErrCorruptRecord) && !errors.Is(err, errGone) {
				return
			}
		}
	}
}
