package streamarchive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/dataloss"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

// Grace is how long the file of a stream's newest segment may be absent after the commit, before it counts as missing. A segment is
// committed when a majority has its file, so the other replicas are often a little late.
const Grace = 10 * time.Second

const (
	segmentRepairWait = 10 * time.Second // how long a backup waits for the repair of a file
	repairRetry       = time.Second      // delay between attempts to repair the missing files
	segmentPoll       = 100 * time.Millisecond
	// A change of the segments makes a scan check all files after fullScanEvery, or if the numbers have advanced by more than maxNewSegments.
	// A forced recovery skips many numbers.
	fullScanEvery  = time.Minute
	maxNewSegments = 1024
)

// RepairConfig configures the repair of segment files. All fields are optional.
type RepairConfig struct {
	// Nodes lists the running nodes of the cluster. A node can have files although it is no member of their group, for example after a
	// forced recovery.
	Nodes func() []string
	// Throttle waits until the given number of bytes may be sent to another node.
	Throttle func(ctx context.Context, bytes int) error
	// ScrubRate is the number of bytes per second that the scrub reads on this node. The default is 4 MiB. A negative rate disables the scrub.
	ScrubRate int64
	// LossWait is how long the leader waits before it gives up messages that are corrupt on every replica. The default is 1 hour. If it
	// is negative, only an operator gives them up.
	LossWait time.Duration
}

// RepairStats counts the repairs of segment files on a node since it started.
type RepairStats struct{ Repaired, Lost, FetchedBytes, ScrubbedBytes uint64 }

// nodeRepairs is the state that the repairers of a node share.
type nodeRepairs struct {
	repaired, lost, fetched, scrubbed atomic.Uint64

	scrubbing sync.Mutex
	scrubNext time.Time // earliest time of the scrub's next read; guarded by scrubbing
}

// RepairStats returns the node's counters.
func (n *Node) RepairStats() RepairStats {
	s := &n.repairs
	return RepairStats{Repaired: s.repaired.Load(), Lost: s.lost.Load(), FetchedBytes: s.fetched.Load(), ScrubbedBytes: s.scrubbed.Load()}
}

// Repairer gets the segment files that a replica's state lists and its disk lacks. It works on one file at a time, independently of
// Raft, and tries these remedies in order:
//
//  1. Fetch the file from any node that has an intact copy.
//  2. On the leader, mark the segment as offloaded if its object is intact (object_repair.go).
//  3. Combine the intact blocks of the corrupt copies, or of the file that it was cut from (salvage.go).
//
// If no remedy applies, it reports the file as unavailable and tries again later. The leader's Repairer also gives up the unreadable
// messages, and puts them back if their file returns (giveup.go).
type Repairer struct {
	archive *Archive
	files   *streamfile.Store
	checks  moveChecks
	objects objectFinder

	requests chan *giveUpRequest
	returnAt time.Time // the earliest time of the next search for files that were given up; owned by run

	lacksSpace atomic.Bool // whether the last attempt left a file missing for lack of disk space

	mu         sync.Mutex // taken before the state lock
	version    scanVersion
	scannedAll time.Time
	missing    []*missingSegment // ascending by number
}

// scanVersion describes the state and the store at a scan. It changes whenever a scan could find other files missing.
type scanVersion struct {
	state            *queue.State // a restored snapshot replaces it
	changes, damaged uint64
	repairs          uint64
	last             uint64 // the highest segment number
	pending          []queue.Segment
}

// precedesCommit reports whether a segment was not committed yet at the scan.
func (v *scanVersion) precedesCommit(number uint64) bool {
	return number > v.last || slices.ContainsFunc(v.pending, func(s queue.Segment) bool { return s.Number == number })
}

// missingSegment is a committed segment that is not offloaded, and has no intact local file.
type missingSegment struct {
	queue.Segment
	id         streamfile.ID
	applied    uint64    // a log index at which the state lists the segment
	countsFrom time.Time // the end of Grace, or zero
	givenUp    bool      // the state lists the segment as lost

	attempt attempt // the last salvage that did not repair the file; owned by run

	// These fields are written by run, with Repairer.mu held.
	outage *outage         // nil unless the last census found no intact copy
	parts  []queue.Segment // the files with the salvaged ranges, ascending
}

// attempt describes the copies that a salvage could use. Repeating it makes sense only if they have changed.
type attempt struct {
	nodes   string // those with a corrupt copy, and those that did not respond
	changes uint64 // of local files
	object  string // the version of a corrupt object
}

// MissingSegments returns the number of segment files that this replica lacks or has found corrupt. A replica that lacks files votes, but
// it is not a complete copy of its group.
func (a *Archive) MissingSegments() uint64 {
	if a.Repairer == nil {
		return 0
	}
	now := time.Now()
	return uint64(xslices.Count(a.Repairer.Scan(false), func(m *missingSegment) bool { return !now.Before(m.countsFrom) || !a.isNewest(&m.Segment) }))
}

// isNewest reports whether a segment's stream has no later segment.
func (a *Archive) isNewest(segment *queue.Segment) bool {
	later := false
	a.group.Locked(func(s *queue.State) {
		if q := s.Queue(segment.Queue); q != nil {
			_, later = q.SegmentFrom(segment.Last + 1)
		}
	})
	return !later
}

// Scan returns the missing segments. Listing all segments holds the state lock for long, so a change of the state usually checks only the
// new and the missing ones, unless "all" is set.
func (r *Repairer) Scan(all bool) []*missingSegment {
	r.mu.Lock()
	defer r.mu.Unlock()
	before, now := &r.version, scanVersion{damaged: r.files.Usage().Damaged}
	var segments []queue.Segment
	var applied uint64
	changed := false
	r.archive.group.Locked(func(s *queue.State) {
		now.state, now.changes, now.last, applied = s, s.SegmentChanges(), s.LastSegment(), r.archive.group.ProgressLocked().Applied
		now.repairs = s.SegmentRepairs()
		all = all || now.state != before.state || now.damaged != before.damaged || now.repairs != before.repairs
		changed = all || now.changes != before.changes
		if !changed {
			return
		}
		now.pending = s.PendingSegments()
		if all || now.last-before.last > maxNewSegments || time.Since(r.scannedAll) > fullScanEvery {
			segments, r.scannedAll = s.LocalSegments(), time.Now()
		} else {
			segments = r.newAndMissingLocked(s)
		}
	})
	if changed {
		r.compareLocked(segments, applied, now.state == before.state)
		r.version = now
	}
	r.missing = slices.DeleteFunc(r.missing, func(m *missingSegment) bool { return r.files.Has(m.id) })
	return slices.Clone(r.missing)
}

// newAndMissingLocked lists, by number, the segments that were missing at the last scan or have been committed since.
func (r *Repairer) newAndMissingLocked(s *queue.State) (segments []queue.Segment) {
	numbers := xslices.Map(r.missing, func(m *missingSegment) uint64 { return m.Number })
	for _, pending := range r.version.pending {
		numbers = append(numbers, pending.Number)
	}
	for number := r.version.last + 1; number <= s.LastSegment(); number++ {
		numbers = append(numbers, number)
	}
	slices.Sort(numbers)
	for _, number := range numbers {
		if segment, committed := s.Segment(number); committed {
			segments = append(segments, segment)
		}
	}
	return segments
}

// compareLocked finds the segments without a file. sameState is false after a restart or a snapshot, when no segment gets Grace.
func (r *Repairer) compareLocked(segments []queue.Segment, applied uint64, sameState bool) {
	var missing []*missingSegment
	for _, s := range segments {
		id := streamfile.IDOf(r.archive.ID, &s)
		if s.Offloaded || r.files.Has(id) {
			continue
		}
		if known := r.missingLocked(s.Number); known != nil && known.id == id && known.Uploader == s.Uploader {
			missing = append(missing, known)
			continue
		}
		m := &missingSegment{Segment: s, id: id, applied: applied}
		if sameState && r.version.precedesCommit(s.Number) {
			m.countsFrom = time.Now().Add(Grace)
		}
		missing = append(missing, m)
	}
	r.missing = missing
}

// missingLocked returns the missing segment with the given number, or nil.
func (r *Repairer) missingLocked(number uint64) *missingSegment {
	at, known := slices.BinarySearchFunc(r.missing, number, func(m *missingSegment, n uint64) int { return cmp.Compare(m.Number, n) })
	if known {
		return r.missing[at]
	}
	return nil
}

// run repairs and scrubs files until ctx ends.
func (r *Repairer) run(ctx context.Context) {
	var scrubbing sync.WaitGroup
	defer scrubbing.Wait()
	scrubbing.Go(func() { r.scrub(ctx) })
	logged := ""
	for {
		pause, err := r.pass(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			logged = ""
		case err.Error() != logged:
			logged = err.Error()
			r.archive.Logger.Warn("cannot repair stream segment files yet; retrying", "missing", len(r.Scan(false)), "error", err)
		}
		var retry <-chan time.Time
		if pause > 0 {
			wait.Signal(r.archive.node.watcher.wake) // an operator may put a file back
			retry = time.After(pause)
		}
		select {
		case <-ctx.Done():
			return
		case <-retry:
		case <-r.archive.wanted:
		case request := <-r.requests:
			r.serve(ctx, request)
		}
	}
}

// pass returns the time until the next pass, or 0 if no file is wanted.
func (r *Repairer) pass(ctx context.Context) (pause time.Duration, err error) {
	missing := r.Scan(false)
	hopeless, why, err := r.repairAll(ctx, missing)
	r.lacksSpace.Store(errors.Is(err, errNoCopySpace) || log.NoSpace(err))
	err = cmp.Or(err, r.giveUpOverdue(ctx, hopeless), why)
	if len(missing) > 0 {
		defer func() { pause = repairRetry }()
	}
	if left := time.Until(r.returnAt); left > 0 {
		return left, err
	}
	waiting, failed := r.returnSegments(ctx)
	if !waiting && len(missing) == 0 {
		clear(r.objects.known)
	}
	if waiting {
		pause, r.returnAt = returnPoll, time.Now().Add(returnPoll)
	}
	return pause, cmp.Or(err, failed)
}

// repairAll makes one attempt for each file. It starts with the newest files, which have the most readers and are the last that retention
// removes. It returns the segments of which it is certain that no node has an intact copy, an explanation for one of them, and an error
// about the others. A lack of disk space takes precedence over other errors.
func (r *Repairer) repairAll(ctx context.Context, missing []*missingSegment) (hopeless []*missingSegment, why, failed error) {
	missing = slices.DeleteFunc(slices.Clone(missing), func(m *missingSegment) bool { return r.archive.isWriting(m.Queue, m.First) })
	slices.Reverse(missing)
	for batch := range slices.Chunk(missing, inventoryMax) {
		ids := xslices.Map(batch, func(m *missingSegment) streamfile.ID { return m.id })
		c := r.archive.node.takeCensus(ctx, r.archive.ID, r.archive.possibleHolders(), ids)
		for i, m := range batch {
			if ctx.Err() != nil {
				return nil, nil, ctx.Err()
			}
			if r.files.Has(m.id) || !r.archive.needsFile(&m.Segment) {
				continue
			}
			switch err := r.repair(ctx, m, c, i); {
			case err == nil || !r.archive.needsFile(&m.Segment):
				wait.Signal(r.archive.sweeper.wake) // the sweeper may have kept a file for this one, or could not delete the open download
			case errors.Is(err, errNoCopySpace) || log.NoSpace(err):
				r.lacksSpace.Store(true)
				failed = err
			case errors.Is(err, dataloss.ErrNoCopy):
				hopeless, why = append(hopeless, m), cmp.Or(why, err)
			default:
				failed = cmp.Or(failed, err)
			}
		}
	}
	return hopeless, why, failed
}

// repair repairs file i of a census. It returns dataloss.ErrNoCopy if it is certain that no replica has an intact copy.
func (r *Repairer) repair(ctx context.Context, m *missingSegment, c census, i int) error {
	if sources := c.holders(i, copyIntact); len(sources) > 0 {
		r.clearOutage(m)
		return r.fetch(ctx, m, sources)
	}
	if !r.archive.leads() && c.explainsAbsence(i) { // this replica has yet to apply the entry that makes the file unnecessary
		r.clearOutage(m)
		return nil
	}
	object, err := r.objects.find(ctx, &m.Segment)
	if object.condition == copyIntact {
		return r.useObject(ctx, m, object)
	}
	if err != nil { // not ErrNoCopy, because the object may be intact
		return fmt.Errorf("%v; cannot check its object: %w", r.noteOutage(m, c, i, object.condition, false), err)
	}
	corrupt, silent := c.holders(i, copyCorrupt), c.holders(i, copyUnknown)
	now := attempt{fmt.Sprint(corrupt, silent), r.archive.node.watcher.changes.Load(), versionOf(object.Object)}
	if now != m.attempt {
		repaired, err := r.salvage(ctx, m, corrupt, object, len(silent) == 0)
		if err == nil && !repaired {
			repaired, err = r.extractPart(ctx, m.id)
		}
		if repaired {
			return nil
		}
		if err != nil { // not ErrNoCopy, because parts may be missing
			r.objects.failed(err)
			return fmt.Errorf("%v; cannot salvage the file: %w", r.noteOutage(m, c, i, object.condition, true), err)
		}
		m.attempt = now
	}
	return r.noteOutage(m, c, i, object.condition, true)
}

// await waits for a repair if err reports a missing or corrupt file. It returns true if the read should be repeated.
func (r *Repairer) await(segment *queue.Segment, err error) bool {
	if r == nil || !streamfile.IsCorruptOrMissing(err) {
		return false
	}
	id := streamfile.IDOf(r.archive.ID, segment)
	for began := time.Now(); !r.files.Has(id); {
		if time.Since(began) >= segmentRepairWait || !r.isListed(segment) {
			return false
		}
		if wait.Within(segmentPoll, r.archive.Closed) {
			return false
		}
	}
	return true
}

// needsFile reports whether the replica still needs a segment's file. The segment may have been offloaded or removed.
func (a *Archive) needsFile(segment *queue.Segment) (yes bool) {
	a.group.Locked(func(s *queue.State) { yes = isLocal(s, segment.Number) })
	return yes
}

// isListed reports whether the state still lists a segment. Retention may have removed it.
func (r *Repairer) isListed(segment *queue.Segment) (yes bool) {
	r.archive.group.Locked(func(s *queue.State) { _, yes = s.Segment(segment.Number) })
	return yes
}

var errSegmentRemoved = errors.New("the segment was offloaded, or removed from its stream")

// fetch downloads a file from the given nodes. All copies have the same bytes, so it continues where any earlier attempt stopped.
func (r *Repairer) fetch(ctx context.Context, m *missingSegment, sources []string) (err error) {
	first := int(m.Number % uint64(len(sources))) // spreads a rebuild over the sources
	for _, node := range slices.Concat(sources[first:], sources[:first]) {
		err = r.fetchFrom(ctx, m, node)
		if err == nil || errors.Is(err, errSegmentRemoved) {
			return nil
		}
		err = fmt.Errorf("fetch from %s: %w", node, err)
	}
	return err
}

func (r *Repairer) fetchFrom(ctx context.Context, m *missingSegment, node string) (err error) {
	n := r.archive.node
	d, err := r.files.Download(m.id)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	forUpload := r.archive.Tiering(false).DueBytes > 0 // only a leader uploads
	checkSpace := func() error { return checkFileSpace(r.archive, m.Queue, forUpload, int64(m.Size)-d.Offset(), 0) }
	if err := checkSpace(); err != nil {
		return err
	}
	err = r.archive.receive(ctx, node, m.id, d.Offset(), int64(m.Size)-d.Offset(), func(data []byte) error {
		if !m.givenUp && !r.archive.needsFile(&m.Segment) {
			return errSegmentRemoved
		}
		if err := checkSpace(); err != nil { // other groups fetch at the same time
			return err
		}
		return d.Append(data)
	})
	if err != nil {
		return err
	}
	replaces := copyOf(r.files, m.id) == copyCorrupt
	err = d.Install(func(int) error { return ctx.Err() })
	if errors.Is(err, streamfile.ErrCorrupt) {
		_, failed := n.requestVerification(ctx, node, m.id) // or the source would keep offering its corrupt copy
		return errors.Join(err, failed)
	}
	if err != nil {
		return err
	}
	n.repairs.repaired.Add(1)
	if replaces {
		r.archive.Logger.Warn("corrupt stream segment file repaired from another replica", "file", m.id.String(), "source", node)
	} else { // not a warning, because a new or late replica also gets its files this way
		r.archive.Logger.Info("missing stream segment file fetched from another replica", "file", m.id.String(), "source", node)
	}
	return nil
}

// receive passes a range of another node's file to "to", and counts the bytes.
func (a *Archive) receive(ctx context.Context, node string, id streamfile.ID, offset, size int64, to func([]byte) error) error {
	return a.node.readSegment(ctx, node, id, offset, size, func(data []byte) error {
		a.node.repairs.fetched.Add(uint64(len(data)))
		a.group.CountReceived(len(data))
		return to(data)
	})
}

const (
	// scrubEvery is the time between the starts of two scrubs of a replica's files, unless a scrub takes longer.
	scrubEvery = 24 * time.Hour
	// scrubDelay is the time from opening a replica to its first scrub.
	scrubDelay = time.Hour
	// DefaultScrubRate is the default of RepairConfig.ScrubRate.
	DefaultScrubRate = 4 << 20
)

// scrub slowly verifies the replica's files, to find corruption while other replicas still have intact copies.
func (r *Repairer) scrub(ctx context.Context) {
	rate := cmp.Or(r.archive.node.cfg.Repair.ScrubRate, DefaultScrubRate)
	if rate < 0 {
		return
	}
	for next := time.Now().Add(scrubDelay); wait.Sleep(ctx, time.Until(next)); {
		next = time.Now().Add(scrubEvery)
		err := r.ScrubOnce(ctx, rate)
		if err != nil && ctx.Err() == nil {
			r.archive.Logger.Warn("cannot scrub some stream segment files", "error", err)
		}
	}
}

// ScrubOnce verifies every file, and returns the first error other than damage, which the store reports itself. It starts at a random file,
// so that a node that restarts often still covers them all.
func (r *Repairer) ScrubOnce(ctx context.Context, rate int64) (failed error) {
	pace := func(bytes int) error {
		wait.Sleep(ctx, r.archive.node.repairs.reserveScrub(bytes, rate))
		return ctx.Err()
	}
	ids := FileIDs(r.archive.ID, r.archive.localSegments())
	first := rand.IntN(len(ids) + 1)
	for _, id := range slices.Concat(ids[first:], ids[:first]) {
		err := r.files.Verify(id, pace)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !streamfile.IsCorruptOrMissing(err) {
			failed = cmp.Or(failed, err)
		}
	}
	return failed
}

// reserveScrub returns how long the scrub must wait before it reads the given number of bytes. The replicas of a node share the rate.
func (s *nodeRepairs) reserveScrub(bytes int, rate int64) time.Duration {
	s.scrubbed.Add(uint64(bytes))
	s.scrubbing.Lock()
	defer s.scrubbing.Unlock()
	delay := max(time.Until(s.scrubNext), 0)
	s.scrubNext = time.Now().Add(delay + time.Duration(int64(bytes)*int64(time.Second)/rate))
	return delay
}
