package group

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// maxPending is the number of segments that a group archives at the same time. A segment whose commit keeps failing does not count.
	maxPending = 8
	// archivePause is the least time between two passes, so that a busy stream does not wake the archiver for every entry.
	archivePause = 50 * time.Millisecond
	// backlogShare makes the segments of a stream that is far behind larger than the stream's own segment size: a segment takes at least
	// 1/backlogShare of the stream's bytes in the log. Small segments could not keep up, because a stream has one pending segment at a time.
	backlogShare = 8
)

// archiver decides on a group's leader when segments are closed, and commits them. All of its progress is in the replicated state, so the
// next leader continues where it stopped.
type archiver struct {
	group *Group
	wake  chan struct{}

	// These fields are guarded by the state lock.
	enabled bool                  // whether the group's level allows segments
	dirty   map[queue.ID]struct{} // streams to inspect

	// These fields are owned by run.
	commits  map[queue.ID]pendingCommit
	aging    map[queue.ID]time.Time // when an unchanged stream becomes due because of its age, in cluster time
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

func newArchiver(g *Group) *archiver {
	return &archiver{
		group: g, wake: make(chan struct{}, 1), headers: headerMeter{g, make(map[queue.ID]headerTally)},
		dirty: make(map[queue.ID]struct{}), commits: make(map[queue.ID]pendingCommit), aging: make(map[queue.ID]time.Time),
	}
}

// appliedLocked notes the streams that a batch of entries has changed. The caller holds the state lock.
func (a *archiver) appliedLocked(s *queue.State, touched []queue.ID) {
	changed := false
	note := func(q *queue.Queue) {
		if q != nil && q.Settings().Stream {
			a.dirty[q.ID()], changed = struct{}{}, true
		}
	}
	switch {
	case a.enabled:
		for _, id := range touched {
			note(s.Queue(id))
		}
	case s.Level() >= level.Fourth:
		a.enabled = true
		s.Each(note)
	}
	if changed || s.SegmentChanges() != a.group.fsm.streams.segments {
		wait.Signal(a.wake)
	}
}

func (a *archiver) run(ctx context.Context) {
	g := a.group
	defer a.running.Wait()
	g.Locked(func(s *queue.State) {
		g.fsm.streams.archiver = a
		a.appliedLocked(s, nil)
	})
	defer g.Locked(func(*queue.State) { g.fsm.streams.archiver = nil })
	for {
		var aged <-chan time.Time
		if !a.earliest.IsZero() {
			aged = time.After(a.earliest.Sub(g.host.cfg.Clock.Now()))
		}
		select {
		case <-ctx.Done():
			return
		case <-a.wake:
		case <-aged:
		}
		pause := archivePause
		if closes := a.pass(ctx); len(closes) > 0 && !a.close(ctx, closes) {
			pause = archiveRetry
		}
		wait.Sleep(ctx, pause)
	}
}

// pass starts and stops the commits of pending segments, and returns the commands that close the segments that are due.
func (a *archiver) pass(ctx context.Context) (closes []queue.Command) {
	now, free := a.group.host.cfg.Clock.Now(), maxPending
	var boundaries []boundary
	a.group.Locked(func(s *queue.State) {
		a.noteAged(now)
		for id, c := range a.commits {
			if !isPending(s, &c.segment) {
				c.cancel()
				delete(a.commits, id)
				a.dirty[id] = struct{}{}
			} else if !c.stalled.Load() {
				free--
			}
		}
		for id := range a.dirty {
			if free <= 0 {
				return // a commit wakes the archiver when it ends or stalls
			}
			delete(a.dirty, id)
			delete(a.aging, id)
			q, b := s.Queue(id), boundary{CloseSegment: queue.CloseSegment{Queue: id}}
			commits := len(a.commits)
			if c, due := a.inspect(ctx, q, now); due {
				b.CloseSegment, b.due = c, true
			}
			if b.due || len(a.commits) > commits {
				free--
			}
			if _, pending := a.commits[id]; pending {
				continue
			}
			if q != nil && q.Settings().Stream {
				b.first = firstInLog(q)
			}
			boundaries = append(boundaries, b)
		}
	})
	for _, b := range boundaries {
		adjusted := a.headers.adjust(ctx, b, now)
		switch {
		case !adjusted.due:
		case b.due:
			closes = append(closes, adjusted.CloseSegment)
		case free > 0:
			closes, free = append(closes, adjusted.CloseSegment), free-1
		default:
			a.group.Locked(func(*queue.State) { a.dirty[b.Queue] = struct{}{} })
		}
	}
	return closes
}

// noteAged marks the streams that have become due because of their age. The caller holds the state lock.
func (a *archiver) noteAged(now time.Time) {
	if a.earliest.IsZero() || now.Before(a.earliest) {
		return
	}
	a.earliest = time.Time{}
	for id, at := range a.aging {
		if at.After(now) {
			a.wakeAt(at)
			continue
		}
		a.dirty[id] = struct{}{}
		delete(a.aging, id)
	}
}

func (a *archiver) wakeAt(t time.Time) {
	if a.earliest.IsZero() || t.Before(a.earliest) {
		a.earliest = t
	}
}

// inspect takes the next step for one stream, which may have been deleted. The caller holds the state lock.
func (a *archiver) inspect(ctx context.Context, q *queue.Queue, now time.Time) (c queue.CloseSegment, due bool) {
	if q == nil {
		return c, false
	}
	if segment, pending := q.PendingSegment(); pending {
		if _, started := a.commits[q.ID()]; !started {
			ctx, cancel := context.WithCancel(ctx)
			stalled := new(atomic.Bool)
			a.commits[q.ID()] = pendingCommit{segment, cancel, stalled}
			a.running.Go(func() {
				a.group.commitSegment(ctx, segment, func() {
					stalled.Store(true)
					wait.Signal(a.wake)
				})
			})
		}
		return c, false
	}
	l := &a.group.host.cfg.Streams.Limits
	_, _, archived := q.Archived()
	inLog := q.Bytes() - archived
	c, due = q.NextBoundary(queue.SegmentLimits{Bytes: l.Bytes, MinBytes: max(l.MinBytes, inLog/backlogShare), Runs: l.Runs, Age: l.Age}, now)
	if due || inLog < l.MinBytes {
		return c, due
	}
	for oldest := range q.Runs(0) {
		if at := time.Unix(0, oldest.At).Add(l.Age); at.After(now) { // otherwise the stream is sealed or being restored
			a.aging[q.ID()] = at
			a.wakeAt(at)
		}
		break
	}
	return c, false
}

// close proposes the commands, and reports whether they were applied.
func (a *archiver) close(ctx context.Context, closes []queue.Command) bool {
	g := a.group
	err := g.proposeAndWait(ctx, closes...)
	if err == nil {
		err = g.barrier(ctx) // a follower learns that the commands are committed only from the next append
	}
	if err == nil {
		return true
	}
	g.logger.Debug("cannot close stream segments", "error", err)
	g.Locked(func(*queue.State) {
		for _, c := range closes {
			a.dirty[c.(queue.CloseSegment).Queue] = struct{}{}
		}
	})
	wait.Signal(a.wake)
	return false
}

// proposeAndWait proposes commands, and returns when they are applied.
func (g *Group) proposeAndWait(ctx context.Context, commands ...queue.Command) error {
	done := make(chan error, 1)
	g.Propose(queue.EncodeCommands(commands...), func(_ []queue.Answer, err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
