package edge

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamread"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
)

// Target identifies where a queue is served: a replicated group, or the transient queues of one node.
type Target struct {
	Group uint64 // 0 for transient queues
	Home  string // ServerID of a transient queue's node
	Epoch uint64 // epoch of the process on Home that holds the queue
	// Moves and Hops give dead letters from transient queues their own publishing sessions, and are zero otherwise. Forwarding such a dead
	// letter frees memory, so it must not be stuck in a session behind publishes that are waiting for memory. Moves is set for a
	// destination on this node. For a remote destination, Hops is the number of times that the message has been dead-lettered. A remote
	// node without free memory rejects the message instead of making it wait.
	Moves bool
	Hops  uint8

	parked queue.ID // set for the session that holds the publishes of a moving queue; see detour
}

// Local gives access to the groups on this node.
type Local interface {
	// Engine returns the engine and term of a group that this node leads. Group 0 holds this node's transient queues.
	Engine(group uint64) (e *leader.Engine, term uint64, ok bool)
	// Leader returns the last known leader of a group. The "hosted" result is false if this node has no replica of the group.
	Leader(group uint64) (serverID string, hosted bool)
}

// Conns are the connections to other nodes.
type Conns interface {
	Conn(serverID string) (*grpc.ClientConn, error)
}

// Config configures an Edge.
type Config struct {
	Self    leader.EdgeID
	Session queue.Session // identifies this process as a publisher
	Local   Local
	Conns   Conns
	Memory  *budget.Budget // nil: memory is unlimited
	// Locate returns the target that serves a queue, or false if the queue is unknown.
	Locate func(queue.ID) (Target, bool)
	// Moving reports whether a queue has an active move to another group. It may be nil.
	Moving func(queue.ID) bool
	// VHostOf returns a queue's virtual host, which selects the queue's share of Memory. If VHostOf is nil, all queues use one share.
	VHostOf func(queue.ID) string
	// Replicas lists the ServerIDs of a group's replicas.
	Replicas func(group uint64) []string
	// HomeAlive reports whether a process hosting transient queues is considered alive. It returns false once the meta group has dropped
	// that process's queues.
	HomeAlive func(home leader.EdgeID) bool
	// CutOff, if set, reports whether this node has lost the meta group and cannot be reached by the given leader, although its own requests
	// arrive there. The edge then leaves that leader, so that messages go to workers whose publishes can be confirmed.
	CutOff func(serverID string) bool
	// CannotSend, if set, reports whether this node's requests do not reach the given node.
	CannotSend func(serverID string) bool
	// AnyGroup picks a replicated group to store the commit decision of a transaction that involves only transient queues. If AnyGroup is
	// nil or finds no group, the decision is not replicated, and the failure of a participating node can lose it.
	AnyGroup func() (group uint64, ok bool)
	// Unlisted, if set, reports whether a group is being removed, and whether its last leader has found it empty.
	Unlisted func(group uint64) (unlisted, empty bool)
	// Current is a read barrier for the metadata. It is required if Unlisted is set.
	Current func(context.Context) error
	// Caller returns the sender of an RPC.
	Caller func(context.Context) (leader.EdgeID, bool)
	// Match compiles a filter for Browse. If Match is nil, filters are not supported.
	Match func(filter string) (func(*queue.Message) bool, error)
	// Streams lets consumers read streams from their replicas. If it is zero, the leader sends all messages.
	Streams StreamConfig
	// UnconfirmedBytes limits the unconfirmed data in one group's session. Publish blocks at this limit. The default is 16 MiB.
	UnconfirmedBytes int
	// PublishTimeout limits the wait for the leader's response to a publish. The timeout applies only if the publisher can be notified of
	// the failure. The default is 30 s, and a negative value disables the timeout.
	PublishTimeout time.Duration
	// OnLoss, if set, is called when a group turns out to lack messages that it had confirmed to this edge, the last ones at the given time.
	OnLoss func(group uint64, confirmed time.Time)
	Logger *slog.Logger
}

func (c Config) withDefaults() Config {
	if c.UnconfirmedBytes <= 0 {
		c.UnconfirmedBytes = 16 << 20
	}
	c.PublishTimeout = cmp.Or(c.PublishTimeout, 30*time.Second)
	c.Logger = cmp.Or(c.Logger, slog.Default())
	return c
}

// Edge gives this node access to all queues of the cluster. It works only while its Run method is active.
type Edge struct {
	cfg        Config
	logger     *slog.Logger
	stats      publishStats
	txs        coordinator
	publishing publishMemory
	streams    *streamread.Streams
	// silentNodes maps a node to the time.Time at which it last failed to respond to a reservation.
	silentNodes sync.Map
	// recent is the session of the latest publish to a queue group, which saves hashing a Target per message. Such sessions never end.
	recent atomic.Pointer[session]
	subs   atomic.Uint64 // last assigned subscription number
	// reroutes counts the starts and ends of detours. It changes under mu.
	reroutes    atomic.Uint64
	relocations *relocations

	mu          sync.RWMutex
	targets     map[queue.ID]Target
	forgets     uint64 // counts evictions from targets, so that a concurrent lookup does not cache a deleted queue again
	detours     map[queue.ID]*detour
	resends     map[queue.ID]resend
	sessions    map[Target]*session
	attachments map[Target]*attachment
	ctx         context.Context // Run's context; nil before Run
	running     sync.WaitGroup

	ended     bool
	over      uint64            // number of sessions that ended because the node hosting their transient queues was gone
	restarts  map[uint64]uint64 // by group, the number of sessions that ended because it was unlisted
	deletions pendingDeletions
}

// New makes an edge.
func New(cfg Config) *Edge {
	cfg = cfg.withDefaults()
	e := &Edge{
		publishing:  newPublishMemory(cfg.Memory),
		cfg:         cfg,
		logger:      cfg.Logger,
		restarts:    make(map[uint64]uint64),
		targets:     make(map[queue.ID]Target),
		detours:     make(map[queue.ID]*detour),
		resends:     make(map[queue.ID]resend),
		sessions:    make(map[Target]*session),
		attachments: make(map[Target]*attachment),
		ctx:         nil,
	}
	e.streams, e.relocations = e.newStreams(), newRelocations(e)
	return e
}

// Run runs the sessions and attachments until ctx is canceled.
func (e *Edge) Run(ctx context.Context) error {
	e.mu.Lock()
	e.ctx = ctx
	for t, s := range e.sessions {
		if t.parked == 0 {
			s.stop = e.start(s.run)
		}
	}
	e.running.Go(func() { e.relocations.run(ctx) })
	for _, a := range e.attachments {
		a.stop = e.start(a.run)
	}
	e.mu.Unlock()
	e.follow(ctx)
	e.mu.Lock()
	e.ended = true
	e.mu.Unlock()
	e.running.Wait()
	return nil
}

// start runs the given function in a goroutine. The function's context ends when stop is called or Edge.Run returns. The caller holds mu.
func (e *Edge) start(run func(context.Context)) (stop context.CancelFunc) {
	ctx, stop := context.WithCancel(e.ctx)
	e.running.Go(func() { run(ctx) })
	return stop
}

// followEvery is how often Edge.follow checks for links to former leaders and for transient queues on dead nodes.
const followEvery = 400 * time.Millisecond

// follow periodically closes links to former leaders, and ends the sessions and attachments for transient queues on dead nodes. It polls
// because no event is reliable: a node can fail without closing its connections, and a new leader's announcement can be lost.
func (e *Edge) follow(ctx context.Context) {
	for wait.On(ctx, tick.Next(followEvery)) {
		e.checkDeletions()
		e.endGone()
		e.expirePublishes()
		e.mu.RLock()
		for t, s := range e.sessions {
			if id, hosted := e.cfg.Local.Leader(t.Group); t.Group != 0 && hosted && id != "" {
				s.moved(id)
			} else if t.Group != 0 && t.parked == 0 && !hosted && s.hasPublishesUpTo(time.Now().Add(-followEvery)) {
				e.running.Go(func() {
					if id, err := e.queryLeader(ctx, t.Group); err == nil { // after an error, the next check asks again
						s.moved(id)
					}
				})
			}
		}
		for t, a := range e.attachments {
			if id, hosted := e.cfg.Local.Leader(t.Group); t.Group != 0 && hosted && id != "" {
				a.announced(id, 0)
			}
			a.leaveIfCutOff()
		}
		e.mu.RUnlock()
	}
}

// Forget drops the cached Target of a deleted queue. It also releases the confirms that were held back until the deletion completed.
func (e *Edge) Forget(id queue.ID) {
	e.mu.Lock()
	delete(e.targets, id)
	e.forgets++
	e.mu.Unlock()
	e.deletions.gone(id)
}

// ForgetAll drops all cached targets. Where queues can move, call Reset instead.
func (e *Edge) ForgetAll() {
	e.mu.Lock()
	defer e.mu.Unlock()
	clear(e.targets)
	e.forgets++
}

// target returns the location of a queue. It is cached until Forget or Relocated. If either ran during the lookup, the result is not cached,
// because it may be outdated and would then never be evicted.
func (e *Edge) target(id queue.ID) (Target, bool) {
	e.mu.RLock()
	t, ok := e.targets[id]
	forgets := e.forgets
	e.mu.RUnlock()
	if ok {
		return t, true
	}
	if t, ok = e.cfg.Locate(id); !ok {
		return t, false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.forgets == forgets {
		e.targets[id] = t
	}
	return t, true
}

var errEnded = errors.New("the node is stopping")

// session returns this node's publisher state for t, creating it if necessary.
func (e *Edge) session(t Target) (*session, error) {
	if s := e.recent.Load(); s != nil && s.target == t {
		return s, nil
	}
	e.mu.RLock()
	s := e.sessions[t]
	e.mu.RUnlock()
	if s != nil {
		if t.Group != 0 && t.parked == 0 {
			e.recent.Store(s)
		}
		return s, nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.sessions[t] != nil:
	case t.parked != 0:
		return nil, errRerouted
	case e.ended:
		return nil, errEnded
	}
	return e.sessionLocked(t), nil
}

// sessionLocked is like session for a running edge. The caller holds mu.
func (e *Edge) sessionLocked(t Target) *session {
	s := e.sessions[t]
	if s == nil {
		s = newSession(e, t)
		if e.sessions[t] = s; e.ctx != nil {
			s.stop = e.start(s.run)
		}
	}
	return s
}

// attachment returns this node's consumer state for t, creating it if necessary.
func (e *Edge) attachment(t Target) (*attachment, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if a := e.attachments[t]; a != nil {
		return a, nil
	}
	if e.ended {
		return nil, errEnded
	}
	a := newAttachment(e, t)
	e.attachments[t] = a
	if e.ctx != nil {
		a.stop = e.start(a.run)
	}
	return a, nil
}

// leaderOf returns the node that is currently believed to serve t.
func (e *Edge) leaderOf(ctx context.Context, t Target) (string, error) {
	if t.Group == 0 {
		if e.homeGone(t) {
			return t.Home, errHomeGone
		}
		return t.Home, nil
	}
	id, hosted := e.cfg.Local.Leader(t.Group)
	if hosted {
		if id == "" {
			return "", leader.ErrUnavailable
		}
		return id, nil
	}
	return e.queryLeader(ctx, t.Group)
}

// pause waits before a retry, with exponential backoff. It returns false if ctx is canceled.
func pause(ctx context.Context, tries int) bool {
	return wait.Sleep(ctx, backoff.Exponential{First: 10 * time.Millisecond, Limit: 200 * time.Millisecond}.Delay(tries))
}
