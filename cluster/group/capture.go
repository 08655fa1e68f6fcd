package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamarchive"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// capturePoll is how often a waiting capture checks the replica's state. Captures poll so that Apply does not have to notify them.
	capturePoll = 2 * time.Millisecond
	// queuesPerLock is the number of queues to copy before releasing the state lock. Holding that lock blocks Apply.
	queuesPerLock = 1024
	// maxRecordedDeadLetters limits the dead letters recorded between StartCapture and Cut. The limit corresponds to 32 MiB.
	maxRecordedDeadLetters = 256 << 10
)

var (
	errReplicaStopped = streamarchive.ErrStopped
	errReplaced       = errors.New("the replica fell behind and installed a snapshot")
	errChanged        = errors.New("the group did not stay paused, because its leader changed or the cluster was too slow")
)

// ReadIndex returns an index that covers every entry committed before the call. It fails unless this replica is the leader.
// If forFollower is set, the leader also sends the commit index to its followers immediately.
func (g *Group) ReadIndex(ctx context.Context, forFollower bool) (uint64, error) {
	if err := g.barrier(ctx); err != nil {
		return 0, err
	}
	index := g.fsm.position()
	if forFollower { // append a barrier now, because a follower learns that index is committed only from the next append
		return index, g.barrier(ctx)
	}
	return index, nil
}

func (g *Group) barrier(ctx context.Context) error {
	done := make(chan error, 1)
	go func() { // this goroutine exits when Raft responds or the replica stops
		done <- g.callRaft(func() raft.Future { return g.raft.Barrier(barrierTimeout) })
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// AwaitApplied returns when this replica has applied the entry at index.
func (g *Group) AwaitApplied(ctx context.Context, index uint64) error {
	return g.await(ctx, func() bool { return g.fsm.last >= index })
}

// AwaitTransactions waits until each transaction now prepared in this group is applied or aborted. Without the wait, a backup could include
// a part that another group has already committed, yet miss this group's part.
func (g *Group) AwaitTransactions(ctx context.Context) error {
	var prepared []*queue.PreparedPart
	g.Locked(func(s *queue.State) { prepared = slices.Collect(s.PreparedParts()) })
	return g.await(ctx, func() bool {
		return !slices.ContainsFunc(prepared, func(p *queue.PreparedPart) bool { return g.fsm.state.PreparedPart(p.ID) != nil })
	})
}

// await polls a condition under the state's lock.
func (g *Group) await(ctx context.Context, condition func() bool) error {
	for {
		g.fsm.mu.Lock()
		met, halted := condition(), g.fsm.halted
		g.fsm.mu.Unlock()
		if met || halted != nil {
			return halted
		}
		select {
		case <-time.After(capturePoll):
		case <-g.closed:
			return errReplicaStopped
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Capture copies a replica's queues for a backup, and keeps their messages readable until Release. It changes no replicated state.
//
// For a consistent cut across groups, pass no queues to StartCapture, then call Mark, Copy and UnchangedThrough.
//
// To copy each group at its own time, pass the queues to StartCapture and call Cut. A dead letter that moves after its target queue is
// copied, but before its source queue is, would be in neither copy. Capture therefore records the dead letters that leave a queue between
// StartCapture and Cut, and includes them in that queue's copy.
type Capture struct {
	group *Group
	hold  *log.Hold

	releaseFiles func()          // lets the replica delete segment files again
	ctx          context.Context // ends with Release
	cancel       context.CancelFunc

	// The remaining fields are guarded by the state's lock.
	state     *queue.State                    // state at StartCapture; used to detect a later snapshot restore
	waiting   map[queue.ID][]queue.DeadLetter // queues not yet copied, with their recorded dead letters
	recorded  int
	changedAt uint64 // index of the first entry applied after Mark, or 0
}

// StartCapture protects the log and the segment files for a backup, and starts recording the dead letters that leave the given queues.
func (g *Group) StartCapture(queues []queue.ID) *Capture {
	c := &Capture{group: g, hold: g.entries.Hold(), waiting: make(map[queue.ID][]queue.DeadLetter, len(queues))}
	c.releaseFiles = g.archive.KeepFiles()
	c.ctx, c.cancel = context.WithCancel(context.Background())
	for _, id := range queues {
		c.waiting[id] = nil
	}
	g.Locked(func(s *queue.State) {
		c.state = s
		g.fsm.captures = append(g.fsm.captures, c)
	})
	return c
}

// observe notes that an entry is about to be applied, and records the dead letters that it removes. The caller holds the state's lock.
func (c *Capture) observe(index uint64, commands []queue.Command) {
	c.changedAt = cmp.Or(c.changedAt, index)
	for _, command := range commands {
		done, ok := queue.WithoutReason(command).(queue.DeadLettered)
		if !ok || c.recorded > maxRecordedDeadLetters {
			continue
		}
		letters, wanted := c.waiting[done.Queue]
		if q := c.state.Queue(done.Queue); wanted && q != nil {
			for _, r := range done.Ranges {
				letters = q.AppendDeadLetters(letters, r)
			}
			c.recorded += len(letters) - len(c.waiting[done.Queue])
			c.waiting[done.Queue] = letters
		}
	}
}

// Cut copies the current state of each queue. It omits queues missing from the group. It may be called only once.
func (c *Capture) Cut() (copies map[queue.ID]*queue.Capture, err error) {
	defer c.stopObserving()
	f := c.group.fsm
	var ids []queue.ID
	f.locked(func(*queue.State) { ids = slices.Collect(maps.Keys(c.waiting)) })
	return c.Copy(ids)
}

// Mark calls inspect with the current state, and records that state as the baseline for UnchangedThrough.
func (c *Capture) Mark(inspect func(*queue.State)) {
	c.group.Locked(func(s *queue.State) {
		c.changedAt = 0
		inspect(s)
	})
}

// UnchangedThrough fails if the state changed between the call to Mark and the given log index. The replica must have applied that index.
// Call UnchangedThrough at most once, before Release.
func (c *Capture) UnchangedThrough(index uint64) (err error) {
	defer c.stopObserving()
	c.group.Locked(func(s *queue.State) {
		switch {
		case s != c.state:
			err = errReplaced
		case c.changedAt != 0 && c.changedAt <= index:
			err = errChanged
		}
	})
	return err
}

// Copy copies the current state of the given queues. It omits queues missing from the group.
func (c *Capture) Copy(ids []queue.ID) (copies map[queue.ID]*queue.Capture, err error) {
	f := c.group.fsm
	copies = make(map[queue.ID]*queue.Capture, len(ids))
	for part := range slices.Chunk(ids, queuesPerLock) {
		f.locked(func(*queue.State) { err = c.cutLocked(part, copies) })
		if err != nil {
			return nil, err
		}
	}
	c.hold.Limit(f.position())
	return copies, nil
}

func (c *Capture) cutLocked(ids []queue.ID, copies map[queue.ID]*queue.Capture) error {
	switch f := c.group.fsm; {
	case f.halted != nil:
		return f.halted
	case f.state != c.state:
		return errReplaced
	case c.recorded > maxRecordedDeadLetters:
		return fmt.Errorf("more than %d messages were dead-lettered while the backup was starting", maxRecordedDeadLetters)
	}
	for _, id := range ids {
		if q := c.state.Queue(id); q != nil {
			copies[id] = q.Capture(c.waiting[id])
		}
		delete(c.waiting, id)
	}
	return nil
}

func (c *Capture) stopObserving() {
	f := c.group.fsm
	f.locked(func(*queue.State) {
		f.captures = slices.DeleteFunc(f.captures, func(other *Capture) bool { return other == c })
	})
}

// Payload reads a log entry that holds captured messages. The result is valid until the next call.
func (c *Capture) Payload(index uint64) ([]byte, error) {
	payload, err := c.hold.Payload(index)
	if c.group.repairer.await(index, err) {
		payload, err = c.hold.Payload(index)
	}
	if wait.Closed(c.group.closed) { // a closed replica's log may have been replaced, so index could now refer to a different entry
		return nil, errReplicaStopped
	}
	return payload, err
}

// ReadSegment appends about maxBytes of a captured segment to into, starting at a sequence number. Retention does not affect it. If the
// file is missing or corrupt, or if the object store fails, it waits briefly.
func (c *Capture) ReadSegment(s queue.Segment, from uint64, into *queue.StreamBuffer, maxBytes int) error {
	return c.group.archive.ReadCaptured(c.ctx, &s, from, into, maxBytes)
}

// Release lets compaction and the deletion of segment files continue. It may be called more than once, and from any goroutine.
func (c *Capture) Release() {
	c.stopObserving()
	c.cancel()
	c.hold.Release()
	c.releaseFiles()
}

// MaxPause limits how long a backup can delay a group's proposals or transaction commit decisions.
const MaxPause = 3 * time.Second

// Pauses lets a backup pause a group's leader. A pause is not replicated and can end early, so the backup must verify its copy with
// Capture.UnchangedThrough. To clients, a pause looks like one slow disk write.
type Pauses struct {
	group *Group

	// The remaining fields are guarded by group.proposing.
	decisions, proposals pause
	delayed              []delayedProposal // proposals held back by the pause; always fewer than maxProposals
	suspended            int               // number of leadership transfers in progress; no pause may start while it is nonzero
}

// pause is a period in which a leader delays work for backups. Concurrent backups share it, and cannot extend the first one's deadline.
type pause struct {
	backups map[uint64]struct{}
	ended   chan struct{} // closed when the pause ends; nil while not paused
	expiry  *time.Timer
}

type delayedProposal struct {
	*proposal
	pending *pendingFuture
	batch   []byte
	term    uint64
}

// Pauses returns the controls with which a backup briefly delays this leader's proposals and transaction commits.
func (g *Group) Pauses() *Pauses { return &g.pauses }

// AwaitDecisionPause blocks while commits of multi-part transactions are paused. The engine calls it.
func (g *Group) AwaitDecisionPause(ctx context.Context) error {
	g.proposing.Lock()
	ended := g.pauses.decisions.ended
	g.proposing.Unlock()
	if ended != nil && !wait.On(ctx, ended) {
		return ctx.Err()
	}
	return nil
}

// PauseDecisions delays commits of multi-part transactions until Resume is called or limit elapses.
func (ps *Pauses) PauseDecisions(backup uint64, limit time.Duration) {
	ps.begin(&ps.decisions, backup, limit)
}

// PauseProposals delays all proposals until Resume is called or limit elapses. Barriers are not delayed.
func (ps *Pauses) PauseProposals(backup uint64, limit time.Duration) {
	ps.begin(&ps.proposals, backup, limit)
}

func (ps *Pauses) begin(p *pause, backup uint64, limit time.Duration) {
	g := ps.group
	g.proposing.Lock()
	defer g.proposing.Unlock()
	if g.stopping || ps.suspended > 0 || g.raft.State() != raft.Leader {
		return
	}
	if p.ended == nil {
		ended := make(chan struct{})
		p.backups, p.ended = make(map[uint64]struct{}), ended
		p.expiry = time.AfterFunc(min(limit, MaxPause), func() {
			g.proposing.Lock()
			defer g.proposing.Unlock()
			if p.ended == ended {
				ps.endLocked(p)
			}
		})
	}
	p.backups[backup] = struct{}{}
}

// Resume withdraws a backup's pause requests. A pause continues if another backup has also requested it.
func (ps *Pauses) Resume(backup uint64) {
	ps.group.proposing.Lock()
	defer ps.group.proposing.Unlock()
	for _, p := range []*pause{&ps.proposals, &ps.decisions} {
		delete(p.backups, backup)
		if len(p.backups) == 0 {
			ps.endLocked(p)
		}
	}
}

// suspend ends all pauses. It refuses new pauses until the returned function is called.
func (ps *Pauses) suspend() (allow func()) {
	ps.group.proposing.Lock()
	defer ps.group.proposing.Unlock()
	ps.suspended++
	ps.endLocked(&ps.proposals)
	ps.endLocked(&ps.decisions)
	return func() {
		ps.group.proposing.Lock()
		defer ps.group.proposing.Unlock()
		ps.suspended--
	}
}

func (ps *Pauses) endLocked(p *pause) {
	if p.ended == nil {
		return
	}
	p.expiry.Stop()
	close(p.ended)
	*p = pause{}
	if p == &ps.proposals {
		ps.submitDelayedLocked()
	}
}

func (ps *Pauses) submitDelayedLocked() {
	g := ps.group
	for _, d := range ps.delayed {
		d.at = time.Now() // exclude the pause from the log's latency
		if d.term == g.raft.CurrentTerm() && !g.steppedDown() {
			d.pending.ApplyFuture = g.submit(d.batch)
		} else { // leadership changed during the pause, so the proposal may be based on stale state
			d.pending.ApplyFuture = refusedFuture{}
		}
		close(d.pending.submitted)
	}
	ps.delayed = nil
}

// submitLocked passes a proposal to Raft. If a backup has paused proposals, it holds the proposal until the pause ends.
func (ps *Pauses) submitLocked(p *proposal, batch []byte) raft.ApplyFuture {
	if ps.proposals.ended == nil {
		return ps.group.submit(batch)
	}
	pending := &pendingFuture{submitted: make(chan struct{})}
	ps.delayed = append(ps.delayed, delayedProposal{p, pending, batch, ps.group.raft.CurrentTerm()})
	return pending
}

// endIfFullLocked ends a backup's pause if the proposal channel is full, to avoid a deadlock. The next proposal would hold group.proposing
// while waiting for room. The channel drains only after the pause, and ending the pause needs that same lock.
func (ps *Pauses) endIfFullLocked() {
	if len(ps.group.proposals) == cap(ps.group.proposals) {
		ps.endLocked(&ps.proposals)
	}
}

// refusedFuture is the future of a proposal that was never passed to Raft.
type refusedFuture struct{}

func (refusedFuture) Error() error  { return raft.ErrNotLeader }
func (refusedFuture) Index() uint64 { return 0 }
func (refusedFuture) Response() any { return nil }
