// Package groups implements round.Groups. It calls the leader of a queue group, on this node or through gRPC.
//
// A capture holds back the compaction of its leader's log. The leader therefore ends a capture that takes too long or endangers the disk,
// however slow the caller is.
package groups

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/lineage"
	pb "github.com/warrenmq/warren/proto"
)

const (
	// leaderWait limits the search for a leader, and stepTimeout the wait for its barrier and for prepared transactions.
	leaderWait  = 5 * time.Second
	stepTimeout = 10 * time.Second
	// proposeTimeout limits the wait for a commit, and alarmPatience the wait for a memory alarm to clear. A disk alarm gets only
	// diskPatience, because it rarely clears by itself. After either wait, the follower may remove messages to clear the alarm.
	diskPatience   = 5 * time.Second
	proposeTimeout = time.Minute
	alarmPatience  = time.Minute
)

var (
	errTimeout       = fmt.Errorf("%w: the queue group's leader did not respond in time", leader.ErrUnavailable)
	errLeaderChanged = fmt.Errorf("%w: the queue group's leader has changed", leader.ErrUnavailable)
)

// Leaders is implemented by edge.Leaders.
type Leaders interface {
	Retry(ctx context.Context, group uint64, request func(ctx context.Context, node string) error) error
}

// Alarms is implemented by alarm.Alarms.
type Alarms interface {
	BlockedOn(leader string, replicas []string) (reason string, changed <-chan struct{}, blocked bool)
	LowDisk() bool
	CheckHeadroom(bytes int64) error
}

// Config holds the dependencies of Groups. All but Memory are required.
type Config struct {
	Self     string // ServerID
	Leaders  Leaders
	Conn     func(serverID string) (*grpc.ClientConn, error)
	Group    func(id uint64) (*group.Group, bool)
	Replicas func(group uint64) []string
	Alarms   Alarms
	Memory   *budget.Budget
	// Start and Status read a local replica that has passed a read barrier. The capture is closed on another goroutine, possibly
	// during one of its calls.
	Start  func(g *group.Group, since uint64) (round.Capture, error)
	Status func(g *group.Group, since uint64) round.GroupStatus
}

// Groups reaches the leader of any queue group. It does no background work between calls.
type Groups struct {
	cfg   Config
	local *local

	allowance allowance
}

var _ round.Groups = (*Groups)(nil)

// New returns the Groups of a node.
func New(cfg Config) *Groups {
	return &Groups{cfg: cfg, local: &local{open: cfg.openReplica, alarms: cfg.Alarms, captures: make(map[uint64]int)}}
}

// Register lets other nodes call the groups that this node leads.
func (g *Groups) Register(r grpc.ServiceRegistrar) {
	pb.RegisterStandbyGroupsServer(r, &server{local: g.local, memory: g.cfg.Memory})
}

// node is the supposed leader of a group. Its methods return leader.ErrNotLeading only if they have had no effect.
type node interface {
	// start waits no longer than ctx, and returns a capture that ends with lifetime.
	start(ctx, lifetime context.Context, group, since uint64) (round.Capture, error)
	status(ctx context.Context, group, since uint64) (round.GroupStatus, error)
	promoted(ctx context.Context, group uint64) ([]round.QueuePosition, error)
	positionsAt(ctx context.Context, group uint64, copied lineage.Point) ([]round.QueuePosition, error)
	propose(ctx context.Context, group uint64, batch []byte) ([]queue.Result, error)
}

// Start implements round.Groups.
func (g *Groups) Start(ctx context.Context, group, since uint64) (round.Capture, error) {
	return read(ctx, g, group, func(step context.Context, n node) (round.Capture, error) { return n.start(step, ctx, group, since) })
}

// Status implements round.Groups.
func (g *Groups) Status(ctx context.Context, group, since uint64) (round.GroupStatus, error) {
	return read(ctx, g, group, func(ctx context.Context, n node) (round.GroupStatus, error) { return n.status(ctx, group, since) })
}

// PromotedPositions implements round.Groups.
func (g *Groups) PromotedPositions(ctx context.Context, group uint64) ([]round.QueuePosition, error) {
	return read(ctx, g, group, func(ctx context.Context, n node) ([]round.QueuePosition, error) { return n.promoted(ctx, group) })
}

// PositionsAt implements round.Groups.
func (g *Groups) PositionsAt(ctx context.Context, group uint64, copied lineage.Point) ([]round.QueuePosition, error) {
	return read(ctx, g, group, func(ctx context.Context, n node) ([]round.QueuePosition, error) {
		return n.positionsAt(ctx, group, copied)
	})
}

// Propose implements round.Groups, and takes ownership of the batch. A batch with messages first waits for resource alarms, unless
// alarmAllowance covers it. Other batches never wait, because they may be what clears the alarm.
func (g *Groups) Propose(ctx context.Context, group uint64, batch []byte) (results []queue.Result, err error) {
	err = g.atLeader(ctx, group, leader.ErrNotLeading, func(ctx context.Context, id string, n node) (err error) {
		if !queue.IsControl(batch) {
			if err := g.awaitAlarms(ctx, id, group, len(batch)); err != nil {
				return err
			}
		}
		ctx, cancel := context.WithTimeoutCause(ctx, proposeTimeout, errTimeout)
		defer cancel()
		results, err = n.propose(ctx, group, batch)
		return err
	})
	return results, err
}

func (g *Groups) awaitAlarms(ctx context.Context, leaderID string, group uint64, bytes int) error {
	for began := time.Now(); ; {
		reason, changed, blocked := g.cfg.Alarms.BlockedOn(leaderID, g.cfg.Replicas(group))
		if !blocked || g.allowance.take(destination{group, leaderID}, uint64(bytes)) {
			return nil
		}
		patience, failure := diskPatience, round.ErrNoSpace
		if reason == alarm.Memory.Reason() {
			patience, failure = alarmPatience, round.ErrNoMemory
		}
		select {
		case <-changed:
		case <-time.After(patience - time.Since(began)):
			return failure
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// read makes a call that is safe to repeat.
func read[T any](ctx context.Context, g *Groups, group uint64, call func(context.Context, node) (T, error)) (result T, err error) {
	err = g.atLeader(ctx, group, leader.ErrUnavailable, func(ctx context.Context, _ string, n node) (err error) {
		ctx, cancel := context.WithTimeoutCause(ctx, stepTimeout, errTimeout)
		defer cancel()
		result, err = call(ctx, n)
		return err
	})
	return result, err
}

// atLeader calls a group's leader. For leaderWait, it tries again after leader.ErrNotLeading and after the given error. A call that has
// begun may take longer than that.
func (g *Groups) atLeader(ctx context.Context, group uint64, retried error, call func(ctx context.Context, id string, n node) error) error {
	search, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	var final error
	err := g.cfg.Leaders.Retry(search, group, func(leading context.Context, id string) error {
		n, err := g.node(id)
		if err != nil {
			return err
		}
		attempt, abandon := context.WithCancelCause(ctx)
		defer abandon(nil)
		defer context.AfterFunc(leading, func() {
			if search.Err() == nil {
				abandon(errLeaderChanged)
			}
		})()
		if err = call(attempt, id, n); errors.Is(err, leader.ErrNotLeading) || errors.Is(err, retried) {
			return err
		}
		final = err
		return nil
	})
	if err != nil {
		return fmt.Errorf("queue group %d has no reachable leader: %w", group, err)
	}
	if final != nil {
		return fmt.Errorf("queue group %d: %w", group, final)
	}
	return nil
}

func (g *Groups) node(id string) (node, error) {
	if id == g.cfg.Self {
		return g.local, nil
	}
	conn, err := g.cfg.Conn(id)
	if err != nil {
		return nil, err
	}
	return remote{client: pb.NewStandbyGroupsClient(conn), memory: g.cfg.Memory}, nil
}
