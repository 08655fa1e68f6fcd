package log

import (
	"context"
	"errors"
	"fmt"
	"path"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/cluster/log/internal/watchdog"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// compactDelay is how long the compactor waits after a change to the log before it looks for dead data. The wait lets the new entries
	// be applied first. If nothing else changes, the compactor looks once more after compactRecheck.
	compactDelay    = 500 * time.Millisecond
	compactRecheck  = 10 * time.Second
	livenessShare   = 50              // the compactor spends about 1/50 of its time computing liveness
	hurriedShare    = 5               // used instead of livenessShare if the writer fills a segment between passes
	compactMaxPause = 2 * time.Second // longest pause between compactor passes; overrides livenessShare, so that compaction keeps up with writes

	// A segment is normally compacted once its live fraction is below mostlyDead and has stopped falling. A fraction that is still falling
	// often reaches zero, which leaves nothing to copy. If less than half of the entire log is live, freeing space is more urgent, so any
	// segment below somewhatDead is compacted without waiting.
	mostlyDead     = 0.3
	somewhatDead   = 0.85
	shrinkingDelay = 3 * time.Second

	corruptHoldTime = time.Hour // how long a corrupt segment is left uncompacted if a group still uses it
	joinMax         = 64        // maximum number of segments compacted into one
	reserveBytes    = 64 << 10  // disk space reserved for one small compacted segment
)

// compactor frees space in inactive segments. It replaces one or more adjacent segments with a new segment holding their live data.
type compactor struct {
	l        *Log
	pulse    *watchdog.Pulse
	pace     pace
	spare    File // output file for the next compaction, preallocated in case the disk fills up; may be nil
	diskFull bool // while set, compact only fully dead segments, merging them with small, already compacted neighbors
	deferred bool // whether this pass skipped a segment because its live data was still shrinking
	swept    int  // position in the segment list at which the next pass resumes recounting live entries
}

// wakeCompactor signals that there may be something to compact.
func (l *Log) wakeCompactor() { wait.Signal(l.compactWake) }

// hurryCompactor ends the compactor's pause early. If pauses had a fixed length, dead data would grow with the write rate.
func (l *Log) hurryCompactor() { wait.Signal(l.rotated) }

// run compacts segments until ctx is canceled. Any error is fatal.
func (r *compactor) run(ctx context.Context) error {
	defer func() {
		if r.spare != nil {
			r.spare.Close() // the next start removes the file
		}
	}()
	if err := r.prepare(); err != nil && !NoDescriptor(err) {
		return err
	}
	var again, usedExpired <-chan time.Time
	var pauseEnd time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.l.compactWake:
			again = time.After(compactRecheck)
		case <-again:
			again = nil
		case <-usedExpired:
			if err := r.removeExpired(); err != nil {
				return err
			}
			continue
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(max(0, time.Until(pauseEnd)) + compactDelay):
		case <-r.l.rotated:
		}
		select {
		case <-r.l.compactWake: // discard any wakeup that arrived during the delay, because the coming pass covers its change too
			again = time.After(compactRecheck)
		default:
		}
		r.pace = pace{ctx: ctx, rate: r.l.cfg.ReclaimBytes, appended: &r.l.stats.bytes, credited: r.l.stats.bytes.Load()}
		began := time.Now()
		livenessTime, err := r.pass(ctx)
		if err != nil && ctx.Err() == nil {
			return err
		}
		r.l.stats.livenessTime.Store(int64(livenessTime))
		if err := r.removeExpired(); err != nil {
			return err
		}
		if r.deferred {
			again = time.After(shrinkingDelay)
		}
		if len(r.l.used) > 0 {
			usedExpired = time.After(usedFor)
		}
		pauseEnd = began.Add(min(compactMaxPause, livenessTime*livenessShare))
		if !wait.Sleep(ctx, min(compactMaxPause, livenessTime*hurriedShare)-time.Since(began)) {
			return nil
		}
	}
}

// pace limits the rate of reads and writes.
type pace struct {
	ctx   context.Context
	rate  int64 // bytes per second
	bytes int64

	// appended optionally counts the bytes appended by the log's writer. Each appended byte raises the allowance by one byte, so that
	// compaction keeps up.
	appended *atomic.Uint64
	credited uint64 // part of the appended counter already subtracted from pace.bytes
}

func (p *pace) add(bytes int64) {
	p.bytes += bytes
	if p.appended != nil {
		total := p.appended.Load()
		p.bytes, p.credited = p.bytes-int64(total-p.credited), total
	}
	if p.rate > 0 && p.bytes >= 1<<20 {
		wait.Sleep(p.ctx, time.Duration(float64(p.bytes)/float64(p.rate)*float64(time.Second)))
		p.bytes = 0
	}
}

// pass finds the live data in each segment and compacts those with enough dead data. It returns the time that the first step took.
func (r *compactor) pass(ctx context.Context) (livenessTime time.Duration, err error) {
	began := time.Now()
	r.deferred, r.diskFull = false, false
	candidates := r.computeLiveness()
	livenessTime = time.Since(began)
	for ctx.Err() == nil {
		if candidates, err = r.measureAll(ctx, candidates); err != nil {
			return livenessTime, err
		}
		from, to := r.choose(candidates)
		if from == to {
			break
		}
		out, err := r.compact(ctx, candidates[from:to])
		switch {
		case errors.Is(err, ErrNoSpace):
			var need int64
			for _, c := range candidates[from:to] {
				need += c.need
			}
			if r.l.releaseReserve(need) {
				continue
			}
			if r.diskFull {
				return livenessTime, nil
			}
			r.diskFull = true
			continue
		case NoDescriptor(err):
			r.l.warnNoDescriptor(err)
			return livenessTime, nil
		case errors.Is(err, errPinned), errors.Is(err, ErrCorrupt), errors.Is(err, errGone):
			for i := from; i < to; i++ {
				candidates[i].pinned = true
			}
			continue
		case err != nil:
			return livenessTime, err
		}
		r.diskFull = false
		candidates = append(append(candidates[:from:from], candidate{segment: out, size: out.size, need: out.size, rewritten: true}), candidates[to:]...)
	}
	return livenessTime, nil
}

// candidate is a segment with its live data estimate for the current pass.
type candidate struct {
	*segment
	count
	size, need int64
	rewritten  bool // compacted in this pass
}

// awaitsRelease reports whether the segment's live data consists only of entries that the next snapshots of busy groups will release. A
// group that fills less than an eighth of a segment does not count as busy, which limits the dead data that waits for it.
func (c *candidate) awaitsRelease() bool { return c.entries == 0 && c.need >= c.size/8 }

// computeLiveness estimates the live data in each segment. The active segment is marked as pinned, so it is not compacted.
func (r *compactor) computeLiveness() []candidate {
	l := r.l
	l.mu.Lock()
	segments := append([]*segment(nil), l.segments...)
	l.mu.Unlock()
	counts := counts{}
	var views []view
	for _, g := range l.allGroups() {
		v := g.view()
		v.outline(counts)
		views = append(views, v)
	}
	asked := r.selectForCount(segments, counts)
	for i := range views {
		views[i].count(counts, asked)
	}
	candidates := make([]candidate, 0, len(segments))
	for i, s := range segments {
		c := candidate{segment: s}
		if n := counts[s]; n != nil {
			c.count = *n
		}
		s.mu.Lock()
		if asked[s] {
			if c.total() < s.liveness.last.total() {
				s.liveness.fell = time.Now()
			}
			s.liveness.counted, s.liveness.last = true, c.count
		} else {
			c.entries, c.ordinals = s.liveness.last.entries, s.liveness.last.ordinals
		}
		active := (!s.sealed && !s.left) || i == len(segments)-1
		corrupt := (s.lost && c.used) || time.Since(s.corruptAt) < corruptHoldTime
		c.pinned = c.pinned || active || corrupt
		c.size, c.need = s.size, s.size
		if s.liveness.known {
			c.need = min(s.liveness.need, s.size)
		}
		s.mu.Unlock()
		if !c.pinned && c.entries+c.kept == 0 {
			c.need = 0
		}
		candidates = append(candidates, c)
	}
	return candidates
}

// selectForCount chooses the segments in which this pass will count live entries.
func (r *compactor) selectForCount(segments []*segment, counts counts) map[*segment]bool {
	asked, left := map[*segment]bool{}, int64(sweepMax)
	from := r.swept
	for n := range segments {
		i := (from + n) % len(segments)
		j := segments[i].liveness // no lock needed: only this goroutine writes the field
		switch {
		case !j.counted || j.last.pinned || j.last.kept != counts.of(segments[i]).kept:
			asked[segments[i]] = true
		case left > 0:
			asked[segments[i]] = true
			left -= int64(j.last.entries) + 1
			r.swept = (i + 1) % len(segments)
		}
	}
	return asked
}

// measureAll estimates the live bytes in each candidate segment. Estimating is costly, so an earlier estimate is reused until the segment's
// count of live entries and messages has dropped noticeably (see count.fewer).
func (r *compactor) measureAll(ctx context.Context, candidates []candidate) ([]candidate, error) {
	measured := 0
	for i := range candidates {
		c := &candidates[i]
		if c.pinned || c.rewritten || c.need == 0 || ctx.Err() != nil {
			continue
		}
		if j := c.liveness; j.known && !j.live.fewer(c.count) { // no lock needed: only this goroutine writes c.liveness
			continue
		}
		measured++
		if measured > measuresMax {
			r.l.wakeCompactor()
			break
		}
		need, err := r.measure(c.segment)
		switch {
		case errors.Is(err, errPinned), errors.Is(err, ErrCorrupt), errors.Is(err, errGone), NoDescriptor(err):
			c.pinned = true
			continue
		case err != nil:
			r.l.cfg.Logger.Error("cannot measure how much data in a log segment is still needed", "segment", c.number, "error", err)
			c.pinned = true
			continue
		}
		c.need = min(need, c.size)
		c.segment.mu.Lock()
		c.segment.liveness.known, c.segment.liveness.need, c.segment.liveness.live = true, c.need, c.count
		c.segment.mu.Unlock()
	}
	for i := range candidates {
		c := &candidates[i]
		if c.need == 0 {
			c.segment.mu.Lock()
			c.segment.liveness.known, c.segment.liveness.need, c.segment.liveness.live = true, 0, c.count
			c.segment.mu.Unlock()
		}
	}
	return candidates, nil
}

// choose returns the range of candidates to compact into one segment. It starts with the segment that has the largest dead fraction,
// preferring the oldest in a tie. It then adds neighbors that are mostly dead or small.
func (r *compactor) choose(all []candidate) (from, to int) {
	segment := r.l.cfg.SegmentBytes
	least := min(reserveBytes, segment/8) // minimum number of freed bytes that justifies writing a new file
	var need, waste int64
	for _, c := range all {
		need += c.need
		waste += c.size - c.need
	}
	limit, patience := mostlyDead, shrinkingDelay
	if waste > need+segment {
		limit, patience = somewhatDead, 0
	}
	joinBytes, gain := segment*3/4, least
	low, full := r.lowDisk(), r.l.stats.full.Load()
	if low {
		limit = somewhatDead
	}
	if full {
		limit, patience, joinBytes, gain = somewhatDead, 0, segment/4, min(least, segment/reserveSteps/4)
	}
	dead := func(c *candidate) bool {
		smallGain := c.size-c.need < gain || float64(c.need) > limit*float64(c.size)
		noSpace := r.diskFull && c.need > 0
		if c.pinned || c.rewritten || smallGain || noSpace {
			return false
		}
		// Waiting can only save the copying of the live data, so a segment with very little live data is freed at once.
		delay := patience
		if !low && !full && c.awaitsRelease() {
			delay = shrinkingDelay
		}
		shrinking := c.need >= least && time.Since(c.liveness.fell) < delay // no lock needed: only this goroutine writes c.liveness
		r.deferred = r.deferred || shrinking
		return !shrinking
	}
	best := -1
	for i := range all {
		c := &all[i]
		if dead(c) && (best < 0 || float64(c.need)/float64(c.size) < float64(all[best].need)/float64(all[best].size)) {
			best = i
		}
	}
	if best < 0 {
		return 0, 0
	}
	sum := all[best].need
	joins := func(i int) bool {
		if i < 0 || i >= len(all) || all[i].pinned || all[i].lost || all[best].lost || to-from >= joinMax || sum+all[i].need > max(joinBytes, sum) {
			return false
		}
		c := &all[i]
		small := c.generation > 0 && c.size <= 4*(sum+least)
		if r.diskFull {
			small = c.generation > 0 && c.size <= least/4
		}
		return dead(c) || small
	}
	from, to = best, best+1
	for joins(to) {
		sum += all[to].need
		to++
	}
	for joins(from - 1) {
		from--
		sum += all[from].need
	}
	return from, to
}

func (r *compactor) lowDisk() bool { return r.l.cfg.LowDisk != nil && r.l.cfg.LowDisk() }

// prepare creates the output file for the next compaction, unless the disk is full.
func (r *compactor) prepare() error {
	if r.spare != nil {
		return nil
	}
	f, err := r.l.fs.Create(path.Join(r.l.dir, compactionName))
	if err == nil {
		if err = f.Allocate(min(reserveBytes, r.l.cfg.SegmentBytes/4)); err == nil {
			r.spare = f
			return nil
		}
		err = errors.Join(err, f.Close())
	}
	if err = spaceError(err); errors.Is(err, ErrNoSpace) {
		return nil
	}
	return fmt.Errorf("create temporary file for compaction: %w", err)
}
