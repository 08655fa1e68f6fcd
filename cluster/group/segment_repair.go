package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/internal/wait"
)

// segmentGrace is how long the file of a stream's newest segment may be absent after the commit, before it counts as missing. A segment is
// committed when a majority has its file, so the other replicas are often a little late.
const segmentGrace = 10 * time.Second

const (
	segmentRepairWait = 10 * time.Second // how long a backup waits for the repair of a file
	segmentPoll       = 100 * time.Millisecond
)

// SegmentRepairConfig configures the repair of segment files. All fields are optional.
type SegmentRepairConfig struct {
	// Nodes lists the running nodes of the cluster. A node can have files although it is no member of their group, for example after a
	// forced recovery.
	Nodes func() []string
	// Throttle waits until the given number of bytes may be sent to another node.
	Throttle func(ctx context.Context, bytes int) error
	// ScrubRate is the number of bytes per second that the scrub reads on this node. The default is 4 MiB. A negative rate disables the scrub.
	ScrubRate int64
}

// SegmentRepairStats counts the repairs of segment files on a node since it started.
type SegmentRepairStats struct{ Repaired, Lost, FetchedBytes, ScrubbedBytes uint64 }

// segmentRepairs is the state that the segment repairers of a node share.
type segmentRepairs struct {
	repaired, lost, fetched, scrubbed atomic.Uint64

	scrubbing sync.Mutex
	scrubNext time.Time // earliest time of the scrub's next read; guarded by scrubbing
}

func (s *segmentRepairs) stats() SegmentRepairStats {
	return SegmentRepairStats{Repaired: s.repaired.Load(), Lost: s.lost.Load(), FetchedBytes: s.fetched.Load(), ScrubbedBytes: s.scrubbed.Load()}
}

// segmentRepairer gets the segment files that a replica's state lists and its disk lacks. It works on one file at a time, independently of
// Raft, and tries these remedies in order:
//
//  1. Fetch the file from any node that has an intact copy (segment_fetch.go).
//  2. Combine the intact blocks of the corrupt copies (segment_salvage.go).
//  3. If every replica confirms that it has no intact copy, the leader keeps the intact blocks and commits the loss of the others.
//
// If no remedy applies, it tries again later.
type segmentRepairer struct {
	group  *Group
	files  *streamfile.Store
	checks moveChecks

	mu      sync.Mutex // taken before fsm.mu
	version scanVersion
	listed  []uint64          // numbers of the segments at the last scan, ascending
	missing []*missingSegment // ascending by number
}

// scanVersion changes whenever a scan could find other files missing.
type scanVersion struct {
	state            *queue.State // a restored snapshot replaces it
	changes, corrupt uint64
}

// missingSegment is a committed segment without an intact local file.
type missingSegment struct {
	queue.Segment
	id         streamfile.ID
	applied    uint64    // a log index at which the state lists the segment
	countsFrom time.Time // the end of segmentGrace, or zero

	combined []string // the nodes whose corrupt copies were not enough at the last attempt; nil before the first one; owned by run
}

// newSegmentRepairer returns a repairer for g, or nil if the host has no segment files or does not support repairs.
func newSegmentRepairer(g *Group) *segmentRepairer {
	if g.host.files == nil || g.repairer == nil {
		return nil
	}
	return &segmentRepairer{group: g, files: g.host.files, checks: make(moveChecks)}
}

// MissingSegments returns the number of segment files that this replica lacks or has found corrupt. A replica that lacks files votes, but
// it is not a complete copy of its group.
func (g *Group) MissingSegments() (n uint64) {
	if g.streams.repairer == nil {
		return 0
	}
	now := time.Now()
	for _, m := range g.streams.repairer.scan(false) {
		if !now.Before(m.countsFrom) || !g.isNewest(&m.Segment) {
			n++
		}
	}
	return n
}

// isNewest reports whether a segment's stream has no later segment.
func (g *Group) isNewest(segment *queue.Segment) bool {
	later := false
	g.Locked(func(s *queue.State) {
		if q := s.Queue(segment.Queue); q != nil {
			_, later = q.SegmentFrom(segment.Last + 1)
		}
	})
	return !later
}

// scan returns the missing segments. Unless "all" is set, it checks every file only if the state or the number of corrupt files has changed.
func (r *segmentRepairer) scan(all bool) []*missingSegment {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := scanVersion{corrupt: r.files.Usage().Corrupt}
	var segments []queue.Segment
	var applied uint64
	r.group.Locked(func(s *queue.State) {
		now.state, now.changes, applied = s, s.SegmentChanges(), r.group.fsm.last
		all = all || now != r.version
		if all {
			segments = s.Segments()
		}
	})
	if all {
		r.compareLocked(segments, applied, now.state == r.version.state)
		r.version = now
	}
	r.missing = slices.DeleteFunc(r.missing, func(m *missingSegment) bool { return r.files.Has(m.id) })
	return slices.Clone(r.missing)
}

// compareLocked finds the segments without a file. sameState is false after a restart or a snapshot, when no segment gets segmentGrace.
func (r *segmentRepairer) compareLocked(segments []queue.Segment, applied uint64, sameState bool) {
	var missing []*missingSegment
	listed := make([]uint64, len(segments))
	for i, s := range segments {
		listed[i] = s.Number
		id := streamfile.IDOf(r.group.id, &s)
		if r.files.Has(id) {
			continue
		}
		at, known := slices.BinarySearchFunc(r.missing, s.Number, func(m *missingSegment, n uint64) int { return cmp.Compare(m.Number, n) })
		if known && r.missing[at].id == id {
			missing = append(missing, r.missing[at])
			continue
		}
		m := &missingSegment{Segment: s, id: id, applied: applied}
		if _, old := slices.BinarySearch(r.listed, s.Number); sameState && !old {
			m.countsFrom = time.Now().Add(segmentGrace)
		}
		missing = append(missing, m)
	}
	r.listed, r.missing = listed, missing
}

// run repairs and scrubs files until ctx ends.
func (r *segmentRepairer) run(ctx context.Context) {
	var scrubbing sync.WaitGroup
	defer scrubbing.Wait()
	scrubbing.Go(func() { r.scrub(ctx) })
	logged, signaled := "", true
	for {
		var retry <-chan time.Time
		missing := r.scan(signaled)
		err := r.repairAll(ctx, missing)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			logged = ""
		case err.Error() != logged:
			logged = err.Error()
			r.group.logger.Warn("cannot repair stream segment files yet; retrying", "missing", len(r.scan(false)), "error", err)
		}
		if len(missing) > 0 {
			retry = time.After(repairRetry)
		}
		select {
		case <-ctx.Done():
			return
		case <-retry:
			signaled = false
		case <-r.group.streams.wanted:
			signaled = true
		}
	}
}

// repairAll makes one attempt for each file, and returns the first error. It starts with the newest files, which have the most readers and
// are the last that retention removes.
func (r *segmentRepairer) repairAll(ctx context.Context, missing []*missingSegment) (first error) {
	slices.Reverse(missing)
	missing = slices.DeleteFunc(missing, func(m *missingSegment) bool { return r.group.streams.isWriting(m.Queue, m.First) })
	for batch := range slices.Chunk(missing, inventoryMax) {
		c := r.group.host.takeCensus(ctx, r.group.id, r.group.possibleHolders(), idsOf(batch))
		var hopeless []damagedSegment
		for i, m := range batch {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if r.files.Has(m.id) || !r.isListed(&m.Segment) {
				continue
			}
			err := r.repair(ctx, m, c, i)
			if !r.isListed(&m.Segment) {
				wait.Signal(r.group.streams.sweeper.wake) // the sweeper could not delete the download while it was open
				continue
			}
			if errors.Is(err, errNoCopy) {
				hopeless = append(hopeless, damagedSegment{m, c.holders(i, copyCorrupt)})
			} else {
				first = cmp.Or(first, err)
			}
		}
		for some := range slices.Chunk(hopeless, lossesAtOnce) {
			first = cmp.Or(first, r.lose(ctx, some))
		}
	}
	return first
}

// repair repairs file i of a census. It returns errNoCopy if it is certain that no replica has an intact copy.
func (r *segmentRepairer) repair(ctx context.Context, m *missingSegment, c census, i int) error {
	if sources := c.holders(i, copyIntact); len(sources) > 0 {
		return r.fetch(ctx, m, sources)
	}
	corrupt := c.holders(i, copyCorrupt)
	if m.combined == nil || !slices.Equal(corrupt, m.combined) {
		s, err := r.salvage(ctx, damagedSegment{m, corrupt})
		if err != nil || s.repaired {
			return err
		}
		m.combined = append([]string{}, corrupt...)
	}
	if unknown := r.undecided(c, m); len(unknown) > 0 {
		return search{unreachable: unknown}.waiting()
	}
	if g := r.group; g.epoch == 0 && len(g.Status().Replicas) == 1 && len(corrupt) == 0 && copyOf(r.files, m.id) == copyAbsent {
		// The directory may merely be unmounted or incompletely copied. After a committed loss, the file would be deleted when it returns.
		return fmt.Errorf("the only replica lacks the file %s.stream; restore it and restart the node, "+
			"or give up its messages by creating an empty file with that name before the restart", m.id)
	}
	return errNoCopy
}

// await waits for a repair if err reports a missing or corrupt file. It returns true if the read should be repeated.
func (r *segmentRepairer) await(segment *queue.Segment, err error) bool {
	if r == nil || !isDamage(err) {
		return false
	}
	id := streamfile.IDOf(r.group.id, segment)
	for began := time.Now(); !r.files.Has(id); {
		if time.Since(began) >= segmentRepairWait || !r.isListed(segment) {
			return false
		}
		select {
		case <-r.group.closed:
			return false
		case <-time.After(segmentPoll):
		}
	}
	return true
}

// isListed reports whether the replica still needs a file. Retention may have removed its segment.
func (r *segmentRepairer) isListed(segment *queue.Segment) (yes bool) {
	r.group.Locked(func(s *queue.State) { _, yes = s.Segment(segment.Number) })
	return yes
}

func idsOf(missing []*missingSegment) []streamfile.ID {
	ids := make([]streamfile.ID, len(missing))
	for i, m := range missing {
		ids[i] = m.id
	}
	return ids
}
