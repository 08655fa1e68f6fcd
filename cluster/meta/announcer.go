package meta

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// announceTimeout limits one call to the MetaDeletions service.
const announceTimeout = time.Second

// announcer tells the other nodes which temporary queues this process has deleted.
//
// Such a deletion needs no sync to be durable, because the queue cannot outlive this process anyway. It only has to be visible. So it is
// acknowledged once every registered process has it in memory (see deletions), and committed later. If any process does not accept the
// announcement, the client waits for the commit instead.
//
// A new process inherits the pending deletions from a ready one, which first applies the new registration. An announcement that arrives
// there later is refused, unless it was sent to the new process too. See doubt.go.
//
// The client waits for the commit in these cases:
//
//   - The queue is on another node than the client, or is bound to an auto-delete exchange, which the deletion could remove.
//   - The queue is not exclusive, and a bind to it can still commit on any node (see pendingBinds).
//   - This node has abandoned a command that can still commit, which it can until a later command of this node does.
//   - A registered node is down, slow or just starting.
//   - maxDeletions deletions are already pending.
type announcer struct {
	pb.UnimplementedMetaDeletionsServer
	cfg        *Config
	log        *slog.Logger
	fsm        *fsm
	local      *localState
	deletions  *deletions
	doubts     *doubts
	lease      *Lease
	proposer   *proposer
	visibility *visibility
	wake       chan struct{}

	mu   sync.Mutex
	next *announcement // collects deletions while another announcement is in flight
}

// announcement is one request to all other nodes.
type announcement struct {
	queues   []uint64
	accepted bool
	done     chan struct{} // closed after accepted is set
}

// await waits until this process's deletions are in effect on every node. They take effect eventually even if await fails.
func (a *announcer) await(ctx context.Context, deleted []*deletion) error {
	for i, round := range a.join(deleted) {
		select {
		case <-round.done:
			if round.accepted {
				continue
			}
			if a.deletions.has(deleted[i].queue) {
				if err := a.proposer.commitDeletions(ctx); err != nil {
					return err
				}
			}
		case <-deleted[i].applied:
		case <-ctx.Done():
			return fmt.Errorf("%w: not all nodes know that the queue is deleted (%w)", ErrUnavailable, ctx.Err())
		}
		if err := a.lease.AwaitVisible(ctx); err != nil {
			return err
		}
	}
	return a.visibility.awaitForgottenLeases(ctx)
}

// join returns the announcement of each deletion. New deletions are added to the next announcement.
func (a *announcer) join(deleted []*deletion) (rounds []*announcement) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, d := range deleted {
		if d.round == nil {
			if a.next == nil {
				a.next = &announcement{done: make(chan struct{})}
				wait.Signal(a.wake)
			}
			d.round, a.next.queues = a.next, append(a.next.queues, uint64(d.queue))
		}
		rounds = append(rounds, d.round)
	}
	return rounds
}

// run sends the announcements until ctx ends.
func (a *announcer) run(ctx context.Context) {
	for wait.On(ctx, a.wake) {
		a.mu.Lock()
		round := a.next
		a.next = nil
		a.mu.Unlock()
		round.accepted = a.broadcast(ctx, round.queues)
		close(round.done)
	}
}

// broadcast reports whether every registered process has accepted the deletions.
func (a *announcer) broadcast(ctx context.Context, queues []uint64) bool {
	req := &pb.MetaAnnounceRequest{Queues: queues, Processes: processesOf(a.local.Nodes())}
	var others []string
	for _, p := range req.Processes {
		if p.GetId() != a.cfg.Self.ID {
			others = append(others, p.GetId())
		}
	}
	live := a.cfg.liveOthers()
	if slices.ContainsFunc(others, func(id string) bool { return !slices.Contains(live, id) || a.cfg.slow(id) || a.cfg.unreachable(id) }) {
		return false
	}
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	accepted := make(chan bool, len(others))
	for _, id := range others {
		calls.Go(func() { accepted <- a.send(ctx, id, req) })
	}
	for range others {
		if !<-accepted {
			return false
		}
	}
	return a.accepts(req) // a bind or a registration may have begun on this node too
}

func (a *announcer) send(ctx context.Context, id string, req *pb.MetaAnnounceRequest) (accepted bool) {
	var resp *pb.MetaAnnounceResponse
	conn, err := a.cfg.Conns.Conn(id)
	if err == nil {
		resp, err = pb.NewMetaDeletionsClient(conn).Announce(ctx, req)
	}
	if err != nil {
		a.log.Debug("failed to announce the deletion of temporary queues; committing it instead", "node", id, "error", err)
	}
	return resp.GetAccepted()
}

// accepts records the deletions, and reports whether they may be acknowledged. It compares the processes last, so a new process either
// inherits the deletions or makes the comparison fail.
func (a *announcer) accepts(req *pb.MetaAnnounceRequest) bool {
	return a.deletions.receive(req.GetQueues()) && slices.EqualFunc(processesOf(a.local.Nodes()), req.GetProcesses(), func(p, q *pb.MetaProcess) bool {
		return p.GetId() == q.GetId() && p.GetEpoch() == q.GetEpoch()
	})
}

func (a *announcer) Announce(_ context.Context, req *pb.MetaAnnounceRequest) (*pb.MetaAnnounceResponse, error) {
	return &pb.MetaAnnounceResponse{Accepted: a.accepts(req)}, nil
}
