// Package queuemove moves queues between queue groups. The meta group records each move (topology.BeginMove), and the node that leads the
// queue's group carries it out:
//
//  1. It opens a copy in the target group, and sends it rounds of changes as for a standby, until a round is short.
//  2. It holds the queue, and sends the last round.
//  3. It switches the queue with topology.EndMove. The leaders of both groups then follow that decision (cluster/relocation.go).
//
// A new leader of the queue's group takes the move over. A move that makes no progress fails.
package queuemove

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// copiesAtOnce limits the queues that a node copies at the same time.
	copiesAtOnce = 2
	// checkEvery is how often a node looks for moves that an earlier leader has left.
	checkEvery = 400 * time.Millisecond
)

// Meta is the part of the meta group that this package uses.
type Meta interface {
	View(func(*topology.Topology))
	Current(ctx context.Context) error
	Apply(ctx context.Context, c topology.Command) (topology.Result, error)
}

// Groups reaches the leader of any queue group. It is implemented by groups.Groups.
type Groups interface {
	Status(ctx context.Context, group, since uint64) (round.GroupStatus, error)
	Propose(ctx context.Context, group uint64, batch []byte) ([]queue.Result, error)
}

// MoverConfig holds the dependencies of a Mover. All but Memory are required.
type MoverConfig struct {
	Meta    Meta
	Groups  Groups
	Admin   *Admin // checks the disk space during a copy
	Engine  func(group uint64) (e *leader.Engine, term uint64, ok bool)
	Replica func(group uint64) (*group.Group, bool)
	Memory  *budget.Budget
	Logger  *slog.Logger
}

// Mover carries out the moves of the queues that this node leads.
type Mover struct {
	cfg   MoverConfig
	wake  chan struct{}
	slots chan struct{}

	mu      sync.Mutex
	running map[queue.ID]runningMove
}

type runningMove struct {
	number uint64
	stop   context.CancelFunc
}

// NewMover returns a Mover, which does nothing until Run.
func NewMover(cfg MoverConfig) *Mover {
	return &Mover{cfg: cfg, wake: make(chan struct{}, 1), slots: make(chan struct{}, copiesAtOnce), running: make(map[queue.ID]runningMove)}
}

// Changed must be called with every change of the definitions. It does not block.
func (m *Mover) Changed(changes []topology.Change) {
	for i := range changes {
		if kind := changes[i].Kind; kind == topology.QueueMoved || kind == topology.Reset {
			wait.Signal(m.wake)
			return
		}
	}
}

// Run moves queues until ctx ends.
func (m *Mover) Run(ctx context.Context) error {
	var moves sync.WaitGroup
	defer moves.Wait()
	for {
		var moving []*topology.Queue
		m.cfg.Meta.View(func(t *topology.Topology) { moving = t.MovingQueues() })
		m.follow(ctx, moving, &moves)
		var again <-chan time.Time
		if len(moving) > 0 {
			again = tick.Next(checkEvery)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-m.wake:
		case <-again:
		}
	}
}

// follow starts the moves that this node must carry out, and stops those that have ended.
func (m *Mover) follow(ctx context.Context, moving []*topology.Queue, moves *sync.WaitGroup) {
	m.mu.Lock()
	defer m.mu.Unlock()
	active := make(map[queue.ID]uint64, len(moving))
	for _, q := range moving {
		active[q.ID] = q.Move().Number
		engine, _, leads := m.cfg.Engine(q.Group)
		replica, hosted := m.cfg.Replica(q.Group)
		if _, runs := m.running[q.ID]; runs || !leads || !hosted {
			continue
		}
		ctx, stop := context.WithCancel(ctx)
		m.running[q.ID] = runningMove{q.Move().Number, stop}
		moves.Go(func() {
			if wait.On(ctx, engine.Ended()) {
				stop()
			}
		})
		moves.Go(func() {
			newMove(m, q, engine, replica).run(ctx)
			stop()
			m.mu.Lock()
			delete(m.running, q.ID)
			m.mu.Unlock()
		})
	}
	for id, r := range m.running {
		if active[id] != r.number {
			r.stop()
		}
	}
}
