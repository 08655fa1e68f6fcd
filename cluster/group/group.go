package group

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/firstelection"
	"github.com/warrenmq/warren/cluster/internal/streamarchive"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/internal/broker/queuelog"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// maxProposals limits the number of proposals waiting for a result from Raft. Propose blocks at this limit.
	maxProposals = 4096
	// proposeTimeout limits the wait for Raft to accept a batch.
	proposeTimeout = 10 * time.Second
	// barrierTimeout limits a new leader's wait for its Raft barrier. The barrier ensures that all earlier entries are applied.
	barrierTimeout = 10 * time.Second
	// responseTimeout limits the wait for pending Raft calls during shutdown. The replica then disconnects, so that the calls fail.
	responseTimeout = 15 * time.Second
	// barrierPause is the delay before a leader retries a failed barrier.
	barrierPause = 100 * time.Millisecond
)

// Group is this node's replica of one queue group. It implements leader.Log.
type Group struct {
	id               uint64
	host             *Host
	epoch            uint64 // see RecoveryEpoch
	epochStamp       uint64
	raft             *raft.Raft
	fsm              *fsm
	growth           *growth
	holds            holds
	space            diskSpace
	settling         chan struct{} // held while keySettledBy is raised
	replaced         chan struct{} // signals verifyBodies
	repairer         *repairer     // nil if repair of corrupt records is disabled
	archive          *streamarchive.Archive
	entries          completeEntries
	stable           raft.StableStore
	transport        completeTransport
	logger           *slog.Logger
	changes          chan bool // Raft's NotifyCh
	transfers        transfers
	learners         learners
	pendingRemoval   voterRemoval
	transferRequests chan string        // asks Group.rebalance to transfer leadership to the named node; "" means the preferred node
	retire           context.CancelFunc // stops Group.run; nil until that goroutine starts; guarded by Host.mu
	elections        elections          // elections in the last hour
	isCutOff         atomic.Bool        // whether the replica was isolated because its log is unreadable

	backlog  backlogMeter
	latency  atomic.Int64 // propose-to-apply time of this node's last applied proposal
	ledSince atomic.Int64 // start of the current leadership, in Unix nanoseconds; 0 if not the leader

	readThrough atomic.Uint64 // a commit index that AwaitCommitted has found to be applied

	leadership    atomic.Pointer[leadership] // most recent period as leader; nil if this replica has never led
	steppedDownIn atomic.Uint64              // the last term in which stepDown was called

	reader queue.MessageReader

	level atomic.Uint64 // cached cluster level of the group's state, which may lag behind the real one; see raiseFor

	proposing sync.Mutex     // keeps the proposals channel in Raft submission order
	stopping  bool           // whether new calls to Raft are refused
	ended     bool           // whether the group is closed, so that new proposals cannot be queued
	proposals chan *proposal // proposals awaiting results; holding pointers keeps the channel's buffer small
	calls     sync.WaitGroup // calls to Raft that have not completed
	closed    chan struct{}
	pauses    Pauses
}

var _ queuelog.Log = (*Group)(nil)

type proposal struct {
	future raft.ApplyFuture // nil if the proposal was refused; see err
	err    error
	at     time.Time // when it was proposed
	bytes  int64
	done   func([]queue.Result, error)
}

var errStopping = fmt.Errorf("%w: the replica on this node is stopping", leader.ErrNotLeading)

// ID returns the group's ID.
func (g *Group) ID() uint64 { return g.id }

// Leader returns the leader's ServerID, or "" if this replica knows of no leader.
func (g *Group) Leader() string { return g.transport.Leader() }

// Propose appends a batch; see leader.Log. It rejects a batch that cannot be decoded, because such an entry would stop
// every replica.
func (g *Group) Propose(batch []byte, done func([]queue.Result, error)) {
	p := &proposal{done: done}
	commands, err := queue.Decode(batch)
	if err != nil {
		p.err = fmt.Errorf("group %d: %w: %w", g.id, leader.ErrNotLeading, err)
	} else if g.space.refuses(batch) {
		p.err = errDiskFull
	}
	g.raiseFor(commands)
	if !g.enqueue(p, batch) {
		done(nil, errStopping)
	}
}

// enqueue submits a proposal to Raft and adds it to g.proposals to await the result. It returns false if the group is closed or has stepped
// down because of a disk stall. The caller must then fail the proposal, since no result will arrive.
func (g *Group) enqueue(p *proposal, batch []byte) bool {
	g.proposing.Lock()
	defer g.proposing.Unlock()
	g.pauses.endIfFullLocked()
	switch {
	case g.ended, g.steppedDown():
		return false
	case p.err != nil:
	case g.stopping:
		p.err = errStopping
	default:
		g.calls.Add(1)
		p.at, p.bytes = time.Now(), int64(len(batch))
		g.backlog.bytes.Add(p.bytes)
		p.future = g.pauses.submitLocked(p, batch)
	}
	g.proposals <- p
	return true
}

// begin registers a call to Raft, or returns false if the group is stopping. After a registered call, the caller must call g.calls.Done.
// The group waits for these calls before it stops Raft, because a stopped Raft leaves some futures pending forever.
func (g *Group) begin() bool {
	g.proposing.Lock()
	defer g.proposing.Unlock()
	if !g.stopping {
		g.calls.Add(1)
	}
	return !g.stopping
}

// callRaft makes a Raft request other than a proposal, and waits for the result.
func (g *Group) callRaft(request func() raft.Future) error {
	if !g.begin() {
		return errStopping
	}
	defer g.calls.Done()
	return request().Error()
}

// deliverResults passes the results of proposals to their callbacks, in order, until the group is closed.
func (g *Group) deliverResults() {
	for {
		select {
		case p := <-g.proposals:
			g.settle(p)
		case <-g.closed:
			for {
				select {
				case p := <-g.proposals:
					g.settle(p)
				default:
					return
				}
			}
		}
	}
}

func (g *Group) settle(p *proposal) {
	if p.future == nil {
		p.done(nil, p.err)
		return
	}
	if p.future.Error() == nil {
		took := time.Since(p.at)
		g.latency.Store(int64(took))
		g.host.answers.Add(took)
	}
	g.backlog.settle(p)
	p.settle()
	g.calls.Done()
}

func (p *proposal) settle() {
	err := p.future.Error()
	switch {
	case err == nil:
		switch r := p.future.Response().(type) {
		case []queue.Result:
			p.done(unlessRefused(r))
		case error: // the batch is committed, but this replica has halted and did not apply it
			p.done(nil, fmt.Errorf("%w: %w", leader.ErrUnavailable, r))
		default:
			panic(fmt.Sprintf("group: unexpected state machine response of type %T", r))
		}
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		p.done(nil, fmt.Errorf("%w: %w", leader.ErrNotLeading, err))
	default: // lost leadership, shutdown or timeout: the batch may or may not be committed
		p.done(nil, fmt.Errorf("%w: %w", leader.ErrUnavailable, err))
	}
}

// Locked calls f with the state locked, so that no entry is applied meanwhile.
func (g *Group) Locked(f func(*queue.State)) { g.fsm.locked(f) }

// Leased reports whether this node holds the Raft lease. If so, no other node holds it.
func (g *Group) Leased() bool { return time.Now().Before(g.transport.Lease()) }

// Latency returns the propose-to-apply time of this node's last proposal, or 0 if the node has proposed nothing.
func (g *Group) Latency() time.Duration { return time.Duration(g.latency.Load()) }

// HasRoom returns true, because only an in-memory log has a memory limit.
func (*Group) HasRoom(int) bool { return true }

// SpilledThrough returns 0, because only an in-memory log spills to disk.
func (*Group) SpilledThrough() uint64 { return 0 }

// Status describes a replica for listings.
type Status struct {
	ID       uint64
	State    string
	Leader   string
	Term     uint64
	Last     uint64
	Applied  uint64
	Level    uint64   // cluster level recorded in the group's log
	Replicas []string // voters
	Learners []string // non-voters
}

// Status returns this replica's view of the group.
func (g *Group) Status() Status {
	s := Status{
		ID: g.id, State: g.raft.State().String(), Leader: g.Leader(),
		Term: g.raft.CurrentTerm(), Last: g.raft.LastIndex(), Applied: g.raft.AppliedIndex(),
	}
	g.fsm.locked(func(state *queue.State) { s.Level = state.Level() })
	if conf := g.raft.GetConfiguration(); conf.Error() == nil {
		for _, srv := range conf.Configuration().Servers {
			if srv.Suffrage == raft.Voter {
				s.Replicas = append(s.Replicas, string(srv.ID))
			} else {
				s.Learners = append(s.Learners, string(srv.ID))
			}
		}
	}
	return s
}

// run reacts to leadership changes until ctx is canceled.
func (g *Group) run(ctx context.Context) {
	var parts sync.WaitGroup
	defer parts.Wait()
	if err := firstelection.Start(g.raft); err != nil {
		g.logger.Warn("cannot start the first election early", "error", err)
	}
	parts.Go(g.deliverResults)
	parts.Go(func() { g.archive.Run(ctx) })
	parts.Go(func() { g.takeSnapshots(ctx) })
	parts.Go(func() { g.verifyBodies(ctx) })
	if g.repairer != nil {
		parts.Go(func() { g.repairer.run(ctx) })
	}
	for leads := false; ; {
		if !leads {
			select {
			case <-ctx.Done():
				<-g.closed // keep delivering results until Host.Run has stopped Raft
				return
			case leads = <-g.changes:
			}
			continue
		}
		leads = g.leadUntilChange(ctx)
	}
}

// leadUntilChange serves as leader until Raft reports a leadership change or ctx is canceled. It reports whether this node has already been
// reelected.
func (g *Group) leadUntilChange(ctx context.Context) (again bool) {
	leading, stop := context.WithCancel(ctx)
	g.leadership.Store(&leadership{term: g.raft.CurrentTerm(), ended: leading.Done(), end: stop})
	var lead sync.WaitGroup
	lead.Go(func() { g.lead(leading) })
	defer lead.Wait()
	defer stop()
	select {
	case <-ctx.Done():
		return false
	case again = <-g.changes:
		return again
	}
}

// lead serves the group as its leader until ctx ends.
func (g *Group) lead(ctx context.Context) {
	for {
		err := g.callRaft(func() raft.Future { return g.raft.Barrier(barrierTimeout) })
		if err == nil {
			err = g.settleLost(ctx)
		}
		if err == nil {
			break
		}
		if ctx.Err() != nil || g.raft.State() != raft.Leader {
			return
		}
		if !errors.Is(err, raft.ErrLeadershipTransferInProgress) { // normal if a stopping node passes on a leadership that it has just got
			g.logger.Warn("new queue group leader cannot commit log entries yet; retrying", "error", err)
		}
		if !wait.Sleep(ctx, barrierPause) {
			return
		}
	}
	switch err := g.fsm.caughtUp(); {
	case g.steppedDown():
		return
	case errors.Is(err, level.ErrUnknown), log.NoDescriptor(err), errors.Is(err, errAwaitsCopy):
		return // the replica is being closed
	case err != nil:
		g.fsm.onCorrupt(err)
		return
	}
	term := g.raft.CurrentTerm()
	g.host.setSalvaged(g.id, false)
	g.logger.Info("became queue group leader", "term", term)
	g.ledSince.Store(time.Now().UnixNano())
	defer g.ledSince.Store(0)
	defer g.logger.Info("no longer queue group leader", "term", term)
	var rebalancing sync.WaitGroup
	defer rebalancing.Wait()
	rebalancing.Go(func() { g.rebalance(ctx) })
	rebalancing.Go(func() { g.archive.Lead(ctx) })
	g.serve(ctx, term)
}

// stop transfers leadership if this node has it, takes a final snapshot, and shuts Raft down.
func (g *Group) stop() error {
	// Stopping waits for pending Raft calls, which can hang if an entry is unreadable or if this node leads but cannot commit. After
	// responseTimeout, disconnect the replica so that the calls fail.
	defer time.AfterFunc(responseTimeout, func() {
		g.isCutOff.Store(true)
		g.closeTransport()
	}).Stop()
	g.transport.Yield(true)
	if g.raft.State() == raft.Leader {
		if err := g.transferToAnyVoter(context.Background()); err != nil { // the host's context is already canceled; the transfer has its own timeouts
			g.logger.Debug("leadership transfer failed", "error", err)
		}
	}
	g.host.mu.Lock()
	retire := g.retire
	g.host.mu.Unlock()
	if retire != nil {
		retire()
	}
	g.archive.Close()
	// A leader with a corrupt log may be unable to replicate, yet its heartbeats prevent an election, so its pending calls would never
	// complete. Disconnect it, so that it steps down and the calls fail.
	if _, err := g.entries.LastIndex(); errors.Is(err, log.ErrCorrupt) || (g.repairer != nil && len(g.entries.CorruptRecords()) > 0) {
		g.closeTransport()
	}
	g.lastSnapshot()
	g.proposing.Lock()
	g.stopping = true
	g.proposing.Unlock()
	g.calls.Wait() // cannot hang: a leader without a majority steps down, which fails the pending calls
	down := g.raft.Shutdown()
	g.closeTransport() // abort requests to peers, or Shutdown would wait for them
	err := down.Error()
	g.proposing.Lock()
	g.ended = true
	g.proposing.Unlock()
	close(g.closed) // queued proposals still get their results
	if err != nil {
		return fmt.Errorf("stop group %d: %w", g.id, err)
	}
	return nil
}

// transferToAnyVoter transfers leadership to another voter. It takes a bounded time.
func (g *Group) transferToAnyVoter(ctx context.Context) error {
	voters := g.Status().Replicas
	if len(voters) < 2 {
		return nil
	}
	return g.transfer(ctx, append(g.followersExcept(g.host.avoids), voters...)...)
}

// raiseFor proposes a Level entry if a batch needs a cluster level above the group's current level. This can happen when the publishing
// node learns of a new level before the group's leader does. The Level entry precedes the batch in the log, so a replica on an older
// release halts before reading the batch.
func (g *Group) raiseFor(commands []queue.Command) {
	needed := queue.LevelFor(commands)
	if needed <= max(g.level.Load(), level.First) {
		return
	}
	g.fsm.locked(func(s *queue.State) { g.level.Store(s.Level()) })
	if needed > g.level.Load() {
		// Ignore the result: if this entry fails but the batch commits, applying the batch raises the level anyway.
		g.Propose(queue.EncodeCommands(queue.Level{Level: needed}), func([]queue.Result, error) {})
	}
}

// A disk stall blocks Raft's main loop, so the transport gives up leadership on Raft's behalf. Raft does not report this change, so the
// group has to stop its engine itself. A running engine would see its consumers leave for the new leader, and would wrongly delete their
// auto-delete queues as unused.

// maxAppendEntries is Raft's batch size, and also the capacity of its queue of proposals.
const maxAppendEntries = 64

// leadership is one term in which this node leads the group.
type leadership struct {
	term  uint64
	ended <-chan struct{}
	end   context.CancelFunc
}

// stepDown is called after the transport has given up leadership in the given term.
func (g *Group) stepDown(term uint64) {
	g.steppedDownIn.Store(term)
	if l := g.leadership.Load(); l != nil && l.term == term {
		l.end()
	}
}

// steppedDown reports whether the transport has given up the leadership of Raft's current term.
func (g *Group) steppedDown() bool {
	term := g.steppedDownIn.Load()
	return term != 0 && term == g.raft.CurrentTerm()
}

// submit passes a batch to Raft, blocking while Raft's queue is full. If the transport steps down during that wait, submit returns so that
// the caller can switch to the new leader. The caller holds g.proposing.
func (g *Group) submit(batch []byte) raft.ApplyFuture {
	if len(g.proposals) < maxAppendEntries/2 { // fast path: Raft's proposal queue has room, even allowing for barriers, so ApplyLog will not block
		return g.raft.ApplyLog(raft.Log{Data: batch}, proposeTimeout)
	}
	var ended <-chan struct{}
	if l := g.leadership.Load(); l != nil && l.term == g.raft.CurrentTerm() {
		ended = l.ended
	}
	f := &pendingFuture{submitted: make(chan struct{})}
	go func() {
		defer close(f.submitted)
		f.ApplyFuture = g.raft.ApplyLog(raft.Log{Data: batch}, proposeTimeout)
	}()
	select {
	case <-f.submitted:
	case <-ended:
		if !g.steppedDown() { // unless a disk stall ended the leadership, keep waiting, so that proposals reach Raft in order
			<-f.submitted
		}
	}
	return f
}

// pendingFuture is the future of a proposal that Raft may not have accepted yet.
type pendingFuture struct {
	raft.ApplyFuture
	submitted chan struct{}
}

// Error waits for the outcome. As with any future, it must be called before the other methods.
func (f *pendingFuture) Error() error {
	<-f.submitted
	return f.ApplyFuture.Error()
}
