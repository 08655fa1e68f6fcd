package streamarchive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// MaxPending is the number of segments that a group archives at the same time. A segment whose commit keeps failing does not count.
	MaxPending = 8
	// archivePause is the least time between two passes, so that a busy stream does not wake the archiver for every entry.
	archivePause = 50 * time.Millisecond
	// backlogShare makes the segments of a stream that is far behind larger than the stream's own segment size: a segment takes at least
	// 1/backlogShare of the stream's bytes in the log. Small segments could not keep up, because a stream has one pending segment at a time.
	backlogShare = 8
)

// archiver decides on a group's leader when segments are closed, and commits them. All of its progress is in the replicated state, so the
// next leader continues where it stopped.
type archiver struct {
	archive *Archive
	wake    chan struct{}

	// These fields are guarded by the state lock.
	enabled bool                  // whether the group's level allows segments
	dirty   map[queue.ID]struct{} // streams to inspect

	// These fields are owned by run.
	commits  map[queue.ID]pendingCommit
	aging    map[queue.ID]time.Time // when an unchanged stream may become due, in cluster time
	earliest time.Time              // no time in aging is before it; zero if aging is empty
	headers  headerMeter
	running  sync.WaitGroup
}

// pendingCommit is the goroutine that commits a pending segment.
type pendingCommit struct {
	segment queue.Segment
	cancel  context.CancelFunc
	stalled *atomic.Bool
}

func newArchiver(a *Archive) *archiver {
	return &archiver{
		archive: a, wake: make(chan struct{}, 1), headers: headerMeter{a, make(map[queue.ID]headerTally)},
		dirty: make(map[queue.ID]struct{}), commits: make(map[queue.ID]pendingCommit), aging: make(map[queue.ID]time.Time),
	}
}

// appliedLocked notes the streams that a batch of entries has changed. The caller holds the state lock.
func (ar *archiver) appliedLocked(s *queue.State, touched []queue.ID) {
	changed := false
	note := func(q *queue.Queue) {
		if q != nil && q.Settings().Stream {
			ar.dirty[q.ID()], changed = struct{}{}, true
		}
	}
	switch {
	case ar.enabled:
		for _, id := range touched {
			note(s.Queue(id))
		}
	case s.Level() >= level.Fourth:
		ar.enabled = true
		s.Each(note)
	}
	if changed || s.SegmentChanges() != ar.archive.Events.segments {
		wait.Signal(ar.wake)
	}
}

func (ar *archiver) run(ctx context.Context) {
	a := ar.archive
	defer ar.running.Wait()
	a.group.Locked(func(s *queue.State) {
		a.Events.archiver = ar
		ar.appliedLocked(s, nil)
	})
	defer a.group.Locked(func(*queue.State) { a.Events.archiver = nil })
	for {
		var aged <-chan time.Time
		if !ar.earliest.IsZero() {
			aged = time.After(ar.earliest.Sub(a.node.cfg.Clock.Now()))
		}
		select {
		case <-ctx.Done():
			return
		case <-ar.wake:
		case <-aged:
		}
		pause := archivePause
		if closes := ar.pass(ctx); len(closes) > 0 && !ar.close(ctx, closes) {
			pause = archiveRetry
		}
		wait.Sleep(ctx, pause)
	}
}

// pass starts and stops the commits of pending segments, and returns the commands that close the segments that are due.
func (ar *archiver) pass(ctx context.Context) (closes []queue.Command) {
	now, free := ar.archive.node.cfg.Clock.Now(), MaxPending
	alarmed, blocked := ar.archive.node.cfg.Storage.DiskAlarms(ar.archive.ID)
	var boundaries []boundary
	ar.archive.group.Locked(func(s *queue.State) {
		ar.noteAged(now)
		for id, c := range ar.commits {
			if !isPending(s, &c.segment) {
				c.cancel()
				delete(ar.commits, id)
				ar.dirty[id] = struct{}{}
			} else if !c.stalled.Load() {
				free--
			}
		}
		for id := range ar.dirty {
			if free <= 0 {
				return // a commit wakes the archiver when it ends or stalls
			}
			delete(ar.dirty, id)
			delete(ar.aging, id)
			q, b := s.Queue(id), boundary{CloseSegment: queue.CloseSegment{Queue: id}}
			commits := len(ar.commits)
			if c, due := ar.inspect(ctx, q, now, alarmed, blocked); due {
				b.CloseSegment, b.due = c, true
			}
			if b.due || len(ar.commits) > commits {
				free--
			}
			if _, pending := ar.commits[id]; pending {
				continue
			}
			if q != nil && q.Settings().Stream {
				b.first = firstInLog(q)
			}
			boundaries = append(boundaries, b)
		}
	})
	for _, b := range boundaries {
		adjusted := ar.headers.adjust(ctx, b, now)
		switch {
		case !adjusted.due:
		case b.due:
			closes = append(closes, adjusted.CloseSegment)
		case free > 0:
			closes, free = append(closes, adjusted.CloseSegment), free-1
		default:
			ar.archive.group.Locked(func(*queue.State) { ar.dirty[b.Queue] = struct{}{} })
		}
	}
	return closes
}

// noteAged marks the streams that have become due because of their age. The caller holds the state lock.
func (ar *archiver) noteAged(now time.Time) {
	if ar.earliest.IsZero() || now.Before(ar.earliest) {
		return
	}
	ar.earliest = time.Time{}
	for id, at := range ar.aging {
		if at.After(now) {
			ar.wakeAt(at)
			continue
		}
		ar.dirty[id] = struct{}{}
		delete(ar.aging, id)
	}
}

func (ar *archiver) wakeAt(t time.Time) {
	if ar.earliest.IsZero() || t.Before(ar.earliest) {
		ar.earliest = t
	}
}

// inspect takes the next step for one stream, which may have been deleted. The caller holds the state lock.
func (ar *archiver) inspect(ctx context.Context, q *queue.Queue, now time.Time, alarmed, blocked bool) (c queue.CloseSegment, due bool) {
	if q == nil {
		return c, false
	}
	if segment, pending := q.PendingSegment(); pending {
		if _, started := ar.commits[q.ID()]; !started {
			ctx, cancel := context.WithCancel(ctx)
			stalled := new(atomic.Bool)
			ar.commits[q.ID()] = pendingCommit{segment, cancel, stalled}
			ar.running.Go(func() {
				ar.archive.commitSegment(ctx, segment, func() {
					stalled.Store(true)
					wait.Signal(ar.wake)
				})
			})
		}
		return c, false
	}
	l := &ar.archive.node.cfg.Storage.Limits
	_, _, archived := q.Archived()
	inLog, size, age, tiered := q.Bytes()-archived, l.Bytes, l.Age, q.Settings().Local.Set()
	if tiered && blocked { // no publisher can fill the segment before its upload has ended the alarm
		size = min(size, max(inLog, l.MinBytes))
	} else if tiered && alarmed { // unlike a lower size, a lower age cannot flood the store with files while a follower stays full
		age = min(age, time.Minute)
	}
	c, due = q.NextBoundary(queue.SegmentLimits{Bytes: size, MinBytes: max(l.MinBytes, inLog/backlogShare), Runs: l.Runs, Age: age}, now)
	if due || inLog < l.MinBytes {
		return c, due
	}
	for oldest := range q.Runs(0) {
		at := time.Unix(0, oldest.At).Add(l.Age)
		if tiered { // an alarm does not wake the archiver
			at = now.Truncate(time.Second).Add(time.Second)
		}
		if at.After(now) { // otherwise the stream is sealed or being restored
			ar.aging[q.ID()] = at
			ar.wakeAt(at)
		}
		break
	}
	return c, false
}

// close proposes the commands, and reports whether they were applied.
func (ar *archiver) close(ctx context.Context, closes []queue.Command) bool {
	a := ar.archive
	err := a.proposeToAll(ctx, closes...)
	if err == nil {
		return true
	}
	a.Logger.Debug("cannot close stream segments", "error", err)
	a.group.Locked(func(*queue.State) {
		for _, c := range closes {
			ar.dirty[c.(queue.CloseSegment).Queue] = struct{}{}
		}
	})
	wait.Signal(ar.wake)
	return false
}

// proposeAndWait proposes commands, and returns when they are applied.
func (a *Archive) proposeAndWait(ctx context.Context, commands ...queue.Command) error {
	done := make(chan error, 1)
	a.group.Propose(queue.EncodeCommands(commands...), func(_ []queue.Result, err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// stragglerWait is how long the leader waits for the other healthy voters once a majority has synced a file. A voter that misses the commit
// has to fetch the file.
const stragglerWait = time.Second

// commitSegment commits a pending segment once the leader and a majority of the voters have synced the same file. It retries until ctx ends.
// It calls stalled once if it keeps failing.
func (a *Archive) commitSegment(ctx context.Context, segment queue.Segment, stalled func()) {
	for pause, warned := archiveRetry, false; ; pause = archiveBackoff.After(pause) {
		file, err := a.writer.await(ctx, segment.Number)
		if err == nil {
			err = a.AwaitMajority(ctx, segment.Number, file)
		}
		if err == nil {
			err = a.proposeAndWait(ctx, queue.CommitSegment{Queue: segment.Queue, Number: segment.Number, Size: file.Size, Checksum: file.Checksum})
		}
		if err == nil || !wait.Sleep(ctx, pause) {
			return
		}
		if pause == archiveRetryMax && !warned {
			warned = true
			stalled()
			a.Logger.Warn("cannot commit stream segment; its messages stay in the log", "queue", segment.Queue, "segment", segment.Number, "error", err)
		}
	}
}

// AwaitMajority returns when a majority of the voters has synced the leader's file. A response counts only for the current attempt, and
// only if the voters have not changed during it, because a removed replica deletes its files.
func (a *Archive) AwaitMajority(ctx context.Context, number uint64, file streamfile.ID) error {
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type response struct {
		node string
		err  error
	}
	voters, healthy := a.voters(), a.group.HealthyFollowers()
	responses := make(chan response, len(voters))
	for _, node := range voters {
		requests.Go(func() { responses <- response{node, a.checkSynced(ctx, node, number, file)} })
	}
	var failures error
	var enough <-chan time.Time
	synced, majority := 0, len(voters)/2+1
	for left := len(voters); left > 0 && (synced < majority || len(healthy) > 0); left-- {
		if synced >= majority && enough == nil {
			enough = time.After(stragglerWait)
		}
		select {
		case <-enough:
			healthy = nil
		case r := <-responses:
			healthy = slices.DeleteFunc(healthy, func(node string) bool { return node == r.node })
			if r.err == nil {
				synced++
			} else {
				failures = errors.Join(failures, fmt.Errorf("%s: %w", r.node, r.err))
			}
		}
	}
	switch {
	case synced < majority:
		return errors.Join(fmt.Errorf("only %d of %d voters have synced the file", synced, len(voters)), failures)
	case !slices.Equal(voters, a.voters()):
		return errors.New("the voters have changed")
	}
	return nil
}

// checkSynced waits until a voter has synced a pending segment, and fails unless it has the given file.
func (a *Archive) checkSynced(ctx context.Context, node string, number uint64, file streamfile.ID) error {
	if node == a.node.cfg.Self {
		return nil
	}
	theirs, err := a.awaitSynced(ctx, node, number, file)
	if err != nil || theirs == file {
		return err
	}
	a.Logger.Error("replicas wrote different stream segment files; the other copy is not counted",
		"node", node, "file", file.String(), "other", theirs.String())
	return errors.New("the file differs from the leader's")
}
