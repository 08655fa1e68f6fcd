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
	"github.com/warrenmq/warren/cluster/log"
)

const (
	// maxProposals bounds what waits for Raft's answer; beyond it Propose blocks.
	maxProposals = 4096
	// proposeTimeout bounds the wait for Raft to take a batch in.
	proposeTimeout = 10 * time.Second
	// barrierTimeout bounds the wait of a new leader for its own log.
	barrierTimeout = 10 * time.Second
	// responseTimeout is how long a stopping replica waits for Raft's last responses before it closes its transport.
	responseTimeout = 15 * time.Second
	// barrierPause is how long a leader whose barrier failed waits before another.
	barrierPause = 100 * time.Millisecond
)

// Group is this node's replica of one queue group. It implements leader.Log.
type Group struct {
	id               uint64
	host             *Host
	epoch            uint64 // recovery epoch; see Life
	raft             *raft.Raft
	fsm              *fsm
	growth           *growth
	holds            holds
	repairer         *repairer // nil if corrupt records are not repaired
	entries          Entries
	stable           raft.StableStore
	transport        Transport
	logger           *slog.Logger
	changes          chan bool // Raft's NotifyCh
	transfers        transfers
	learners         learners
	pendingRemoval   voterRemoval
	transferRequests chan string        // wakes rebalance with a transfer target; "": the preferred node
	retire           context.CancelFunc // ends run; guarded by the host's mu, nil before it runs
	openedIn         uint64             // term
	elections        elections          // of the last hour
	isCutOff         atomic.Bool        // its log cannot be read: it speaks to nobody any more

	latency  atomic.Int64 // of the last batch that was proposed here and applied
	ledSince atomic.Int64 // in ns since 1970; 0: this node does not lead

	leadership    atomic.Pointer[leadership] // the latest; nil before the first
	steppedDownIn atomic.Uint64              // term; see stepDown

	reader queue.MessageReader

	level atomic.Uint64 // at most the level of the state; see raiseFor

	proposing sync.Mutex     // keeps proposals in the order of their futures
	stopping  bool           // Raft takes nothing more
	ended     bool           // nobody passes answers on any more
	proposals chan *proposal // pointers: every replica has room for all, which becomes resident as it leads
	calls     sync.WaitGroup // what Raft still owes an answer
	closed    chan struct{}
	pauses    Pauses
}

type proposal struct {
	future raft.ApplyFuture // nil: refused with err
	err    error
	at     time.Time // when it was proposed
	done   func([]queue.Answer, error)
}

var errStopping = fmt.Errorf("%w: the replica on this node is stopping", leader.ErrNotLeading)

// ID is the group's number.
func (g *Group) ID() uint64 { return g.id }

// Leader is the ServerID of the leader as this replica sees it, or "".
func (g *Group) Leader() string { return g.transport.Leader() }

// Propose appends a batch; see leader.Log. What cannot be decoded is refused
// here: in the log it would stop every replica.
func (g *Group) Propose(batch []byte, done func([]queue.Answer, error)) {
	p := &proposal{done: done}
	commands, err := queue.Decode(batch)
	if err != nil {
		p.err = fmt.Errorf("group %d: %w: %w", g.id, leader.ErrNotLeading, err)
	}
	g.raiseFor(commands)
	if !g.enqueue(p, batch) {
		done(nil, errStopping)
	}
}

// enqueue puts a proposal in line, for Raft and for its answer; false: the group
// is closed, or has stepped down with a stalled disk, and nobody would answer.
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
		p.at = time.Now()
		p.future = g.pauses.submitLocked(p, batch)
	}
	g.proposals <- p
	return true
}

// begin says whether Raft may be asked for something now; whoever was told yes
// calls g.calls.Done once it has answered. A Raft that is shut down leaves some
// of its futures without an answer, so it is not shut down before that.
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
	p.settle()
	g.calls.Done()
}

func (p *proposal) settle() {
	err := p.future.Error()
	switch {
	case err == nil:
		switch r := p.future.Response().(type) {
		case []queue.Answer:
			p.done(r, nil)
		case error: // committed, and applied by others
			p.done(nil, fmt.Errorf("%w: %w", leader.ErrUnavailable, r))
		default:
			panic(fmt.Sprintf("group: unexpected state machine response of type %T", r))
		}
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		p.done(nil, fmt.Errorf("%w: %w", leader.ErrNotLeading, err))
	default: // leadership lost on the way, shutdown, timeout: it may be committed or not
		p.done(nil, fmt.Errorf("%w: %w", leader.ErrUnavailable, err))
	}
}

// Message reads a message from its log entry.
func (g *Group) Message(ref queue.Ref) (m queue.Message, fromDisk bool, err error) {
	batch, fromDisk, err := g.payload(ref.Index)
	if err != nil {
		return m, false, fmt.Errorf("group %d: %w", g.id, err)
	}
	m, err = g.reader.Read(batch, ref.Ordinal)
	return m, fromDisk, err
}

// Encoded reads the encoding of a message from its log entry.
func (g *Group) Encoded(ref queue.Ref) ([]byte, error) {
	batch, _, err := g.payload(ref.Index)
	if err != nil {
		return nil, fmt.Errorf("group %d: %w", g.id, err)
	}
	return queue.EncodedMessage(batch, ref.Ordinal)
}

// Locked runs f while nothing is applied.
func (g *Group) Locked(f func(*queue.State)) { g.fsm.locked(f) }

// Leased tells whether nobody else can lead the group now.
func (g *Group) Leased() bool { return time.Now().Before(g.transport.Lease()) }

// Latency is how long the last batch that was proposed here took until it was committed and applied; 0: none was.
func (g *Group) Latency() time.Duration { return time.Duration(g.latency.Load()) }

// Status is what listings show of a replica.
type Status struct {
	ID       uint64
	State    string
	Leader   string
	Term     uint64
	Last     uint64
	Applied  uint64
	Level    uint64   // that its log has turned on
	Replicas []string // voters
	Learners []string // non-voters
}

// Status reports what this replica knows.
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

// run follows leadership until ctx ends.
func (g *Group) run(ctx context.Context) {
	var parts sync.WaitGroup
	defer parts.Wait()
	parts.Go(g.deliverResults)
	parts.Go(func() { g.takeSnapshots(ctx) })
	if g.repairer != nil {
		parts.Go(func() { g.repairer.run(ctx) })
	}
	for leads := false; ; {
		if !leads {
			select {
			case <-ctx.Done():
				<-g.closed // Host.Run stops Raft, and answers go on until then
				return
			case leads = <-g.changes:
			}
			continue
		}
		leads = g.leadUntilChange(ctx)
	}
}

// leadUntilChange leads until Raft says otherwise or ctx ends; it reports
// whether a new term of leading begins.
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
		// A transfer of the leadership is under way, or nothing can be committed:
		// it ends in another leader, or goes on here.
		g.logger.Warn("new queue group leader cannot commit log entries yet; retrying", "error", err)
		select {
		case <-ctx.Done():
			return
		case <-time.After(barrierPause):
		}
	}
	switch err := g.fsm.caughtUp(); {
	case g.steppedDown():
		return
	case errors.Is(err, level.ErrUnknown), log.NoDescriptor(err), errors.Is(err, errAwaitsCopy):
		return // it is being closed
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
	g.serve(ctx, term)
}

// stop transfers leadership if this node has it, takes a final snapshot, and shuts Raft down.
func (g *Group) stop() error {
	// Nothing keeps Raft's answers for ever: neither those who hear it, nor an entry that it waits to read.
	defer time.AfterFunc(responseTimeout, func() {
		g.isCutOff.Store(true)
		g.closeTransport()
	}).Stop()
	g.transport.Yield(true)
	if g.raft.State() == raft.Leader {
		if err := g.transferToAnyVoter(context.Background()); err != nil { // the host's has ended; what is waited for is bounded
			g.logger.Debug("leadership transfer failed", "error", err)
		}
	}
	g.host.mu.Lock()
	retire := g.retire
	g.host.mu.Unlock()
	if retire != nil {
		retire()
	}
	// A leader that cannot read its log, and is heard by followers that lack some of it, would lead on, and
	// never answer for what they lack.
	if _, err := g.entries.LastIndex(); errors.Is(err, log.ErrCorrupt) || (g.repairer != nil && len(g.repairer.records.CorruptRecords()) > 0) {
		g.closeTransport()
	}
	g.lastSnapshot()
	g.proposing.Lock()
	g.stopping = true
	g.proposing.Unlock()
	g.calls.Wait() // a leader without a majority steps down within its lease, and answers
	down := g.raft.Shutdown()
	g.closeTransport() // what waits for a peer ends, or Raft would wait for it
	err := down.Error()
	g.proposing.Lock()
	g.ended = true
	g.proposing.Unlock()
	close(g.closed) // what is in line is still answered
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
	return g.transfer(ctx, voters...)
}
