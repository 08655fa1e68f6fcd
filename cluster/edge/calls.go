package edge

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

// Counts asks a queue's leader for the message and consumer counts, for queue.declare. The call marks the queue as used, which postpones
// the queue's expiry.
func (e *Edge) Counts(ctx context.Context, id queue.ID) (leader.Counts, error) {
	r, err := e.call(ctx, id, &pb.CallRequest{Call: &pb.CallRequest_Counts{Counts: true}})
	return fromCounts(r), err
}

// Observe is like Counts, but does not postpone the queue's expiry. Use it for listings.
func (e *Edge) Observe(ctx context.Context, id queue.ID) (leader.Counts, error) {
	r, err := e.call(ctx, id, &pb.CallRequest{Call: &pb.CallRequest_Observe{Observe: true}})
	return fromCounts(r), err
}

func toCounts(c leader.Counts) *pb.CallReply {
	return &pb.CallReply{
		Ready: c.Ready, Unacked: c.Unacked, Consumers: uint64(c.Consumers), Active: uint64(c.Active), DeadLetters: c.DeadLetters,
	}
}

func fromCounts(r *pb.CallReply) leader.Counts {
	return leader.Counts{
		Ready: r.GetReady(), Unacked: r.GetUnacked(), Consumers: int(r.GetConsumers()),
		Active: int(r.GetActive()), DeadLetters: r.GetDeadLetters(),
	}
}

// Purge drops a queue's ready messages and returns their number. If a response is lost, Purge retries and counts only the messages that the
// retry drops. The undercount is preferable to an error, which would close an AMQP client's connection.
func (e *Edge) Purge(ctx context.Context, id queue.ID) (uint64, error) {
	r, interrupted, err := e.callCounting(ctx, id, &pb.CallRequest{Call: &pb.CallRequest_Purge{Purge: true}})
	if interrupted && err == nil {
		e.logger.Info("purge was interrupted and repeated; its count may be too low, but the queue's ledger is exact", "queue", id, "messages", r.GetReady())
	}
	return r.GetReady(), err
}

// Seal makes a queue refuse publishes, as the first step of its deletion.
func (e *Edge) Seal(ctx context.Context, id queue.ID, ifUnused, ifEmpty bool) (uint64, error) {
	r, err := e.call(ctx, id, &pb.CallRequest{Call: &pb.CallRequest_Seal{Seal: &pb.SealCall{IfUnused: ifUnused, IfEmpty: ifEmpty}}})
	return r.GetReady(), err
}

// SealExpired is like Seal, but for an expired queue. It returns leader.ErrInUse if the queue was used after it expired.
func (e *Edge) SealExpired(ctx context.Context, id queue.ID) error {
	_, err := e.call(ctx, id, &pb.CallRequest{Call: &pb.CallRequest_Seal{Seal: &pb.SealCall{IfUnused: true, IfExpired: true}}})
	return err
}

// Configure creates a queue in its group.
func (e *Edge) Configure(ctx context.Context, id queue.ID, settings queue.Settings) error {
	return e.Revise(ctx, queue.Revise{Queue: id, Settings: settings})
}

// Revise sends a queue's settings to its group, like Configure. The group ignores them if it already has a later revision.
func (e *Edge) Revise(ctx context.Context, c queue.Revise) error {
	_, err := e.call(ctx, c.Queue, &pb.CallRequest{Call: &pb.CallRequest_Configure{Configure: queue.EncodeCommands(c.Command())}})
	return err
}

// ReviseAll is like Revise for several queues of one target, and takes one request and one log entry. Before level 6, a leader may commit
// the changes one by one, which can take longer than a request may.
func (e *Edge) ReviseAll(ctx context.Context, t Target, list []queue.Revise) error {
	if len(list) == 0 {
		return nil
	}
	commands := xslices.Map(list, queue.Revise.Command)
	_, err := e.callTarget(ctx, t, list[0].Queue, &pb.CallRequest{Call: &pb.CallRequest_Configure{Configure: queue.EncodeCommands(commands...)}})
	return err
}

// ForgetQueue removes a queue and its messages from the queue's group.
func (e *Edge) ForgetQueue(ctx context.Context, id queue.ID, t Target) error {
	_, err := e.callTarget(ctx, t, id, &pb.CallRequest{Call: &pb.CallRequest_Forget{Forget: true}})
	return err
}

// call sends a request to a queue's leader, and retries until ctx is canceled. If a response is lost, the request may run more than once,
// even if it changes the queue, as purge and seal do.
func (e *Edge) call(ctx context.Context, id queue.ID, r *pb.CallRequest) (*pb.CallReply, error) {
	reply, _, err := e.callCounting(ctx, id, r)
	return reply, err
}

func (e *Edge) callTarget(ctx context.Context, t Target, id queue.ID, r *pb.CallRequest) (*pb.CallReply, error) {
	reply, _, err := e.retryCall(ctx, func(queue.ID) (Target, bool) { return t, true }, id, r)
	return reply, err
}

// retryCall looks up the target for each attempt, because the queue may move.
func (e *Edge) retryCall(ctx context.Context, locate func(queue.ID) (Target, bool), id queue.ID, r *pb.CallRequest) (_ *pb.CallReply, interrupted bool, _ error) {
	for tries := 0; ; tries++ {
		t, ok := locate(id)
		if !ok {
			return nil, interrupted, leader.ErrNoQueue
		}
		r.Group, r.Queue = t.Group, uint64(id)
		reply, err := e.try(ctx, t, r)
		switch {
		case err == nil && reply.Outcome.GetCode() == 0:
			return reply, interrupted, nil
		case err == nil:
			err = fromOutcome(reply.Outcome)
			if !errors.Is(err, leader.ErrUnavailable) && !hadNoEffect(err) {
				return nil, interrupted, err
			}
		case errors.Is(err, errHomeGone):
			return nil, interrupted, leader.ErrNoQueue
		}
		interrupted = interrupted || !hadNoEffect(err)
		if !pause(ctx, tries) {
			return nil, interrupted, fmt.Errorf("queue %d: %w: %w", id, leader.ErrUnavailable, err)
		}
	}
}

// hadNoEffect reports whether a request has failed before it reached its queue.
func hadNoEffect(err error) bool {
	return errors.Is(err, errNotSent) || errors.Is(err, leader.ErrNotLeading) || errors.Is(err, leader.ErrRelocated)
}

// callCounting is like Edge.call, but for a request that removes messages and returns their count. It sets "interrupted" if an earlier
// attempt may also have removed messages. The count does not include those messages.
func (e *Edge) callCounting(ctx context.Context, id queue.ID, r *pb.CallRequest) (_ *pb.CallReply, interrupted bool, _ error) {
	return e.retryCall(ctx, e.target, id, r)
}

// tryTimeout limits one attempt to call a leader. A leader can fail without closing the connection, which would leave the call hanging.
const tryTimeout = 1500 * time.Millisecond

func (e *Edge) try(ctx context.Context, t Target, r *pb.CallRequest) (*pb.CallReply, error) {
	timeout := tryTimeout
	if r.GetOperate() != nil || r.GetListScheduled() != nil || r.GetChangeScheduled() != nil {
		timeout = operateTimeout
	} else if _, waits := r.Call.(*pb.CallRequest_AwaitDemand); waits {
		timeout = demandTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	node, err := e.leaderOf(ctx, t)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNotSent, err)
	}
	if node == e.cfg.Self.Node {
		engine, _, ok := e.cfg.Local.Engine(t.Group)
		if !ok {
			return nil, leader.ErrNotLeading
		}
		return e.callEngine(ctx, engine, r)
	}
	conn, err := e.cfg.Conns.Conn(node)
	if err != nil {
		return nil, err
	}
	return pb.NewEdgeClient(conn).Call(ctx, r)
}

// callEngine executes a call on an engine in this process.
func (e *Edge) callEngine(ctx context.Context, engine *leader.Engine, r *pb.CallRequest) (*pb.CallReply, error) {
	id := queue.ID(r.Queue)
	reply := &pb.CallReply{}
	var err error
	switch call := r.Call.(type) {
	case *pb.CallRequest_Counts:
		var c leader.Counts
		c, err = engine.Counts(ctx, id)
		reply = toCounts(c)
	case *pb.CallRequest_Observe:
		if r.Removal {
			reply, err = e.removal(ctx, engine, r)
			break
		}
		var c leader.Counts
		c, err = engine.Observe(ctx, id)
		reply = toCounts(c)
	case *pb.CallRequest_AwaitDemand:
		reply.Demand, err = engine.AwaitDemand(ctx, id, call.AwaitDemand)
	case *pb.CallRequest_Purge:
		reply.Ready, err = engine.Purge(ctx, id)
	case *pb.CallRequest_Seal:
		if call.Seal.GetIfExpired() {
			err = engine.SealExpired(ctx, id)
			break
		}
		reply.Ready, err = engine.Seal(ctx, id, call.Seal.GetIfUnused(), call.Seal.GetIfEmpty())
	case *pb.CallRequest_Configure:
		err = configure(ctx, engine, call.Configure)
	case *pb.CallRequest_Forget:
		err = engine.Forget(ctx, id)
	case *pb.CallRequest_Browse:
		reply, err = e.browse(ctx, engine, id, call.Browse)
	case *pb.CallRequest_ListScheduled:
		reply, err = listScheduled(ctx, engine, id, call.ListScheduled)
	case *pb.CallRequest_ChangeScheduled:
		reply, err = changeScheduled(ctx, engine, id, call.ChangeScheduled)
	case *pb.CallRequest_RestoreStatus:
		reply, err = restoreStatus(ctx, engine, id)
	case *pb.CallRequest_Operate:
		reply, err = operate(ctx, engine, id, call.Operate)
	default:
		err = fmt.Errorf("unknown request type %T: %w", call, leader.ErrUnavailable)
	}
	reply.Outcome = toOutcome(engine.Explain(id, err))
	return reply, nil
}

func configure(ctx context.Context, engine *leader.Engine, encoded []byte) error {
	commands, err := queue.Decode(encoded)
	if err != nil {
		return err
	}
	list := make([]queue.Revise, len(commands))
	for i, c := range commands {
		switch c := c.(type) {
		case queue.Configure:
			list[i] = queue.Revise{Queue: c.Queue, Settings: c.Settings}
		case queue.Revise:
			list[i] = c
		default:
			return fmt.Errorf("unexpected command %T in a request to configure queues: %w", c, leader.ErrUnavailable)
		}
	}
	return engine.ReviseAll(ctx, list)
}

// demandTimeout is the time limit for one AwaitDemand attempt. The leader may delay its response for up to leader.DemandWait.
const demandTimeout = leader.DemandWait + tryTimeout

// AwaitDemand reports whether a queue's consumers want more messages (see leader.Engine.AwaitDemand). The leader responds once the answer
// differs from "known", or after leader.DemandWait. The call needs cluster level 3.
func (e *Edge) AwaitDemand(ctx context.Context, id queue.ID, known bool) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, demandTimeout)
	defer cancel()
	r, err := e.call(ctx, id, &pb.CallRequest{Call: &pb.CallRequest_AwaitDemand{AwaitDemand: known}})
	return r.GetDemand(), err
}

// pingTimeout limits how long a leader that handles a Removal call waits for a consumer's node to answer a ping. It is shorter than the
// caller's timeout (tryTimeout), so that the caller gets a reply even if the ping times out.
const pingTimeout = time.Second

// Removal asks a queue's leader whether the queue is about to be removed. The result's Abandoned field is set only if autoDelete is true.
func (e *Edge) Removal(ctx context.Context, id queue.ID, autoDelete bool) (leader.Removal, error) {
	r, err := e.call(ctx, id, removalRequest(autoDelete))
	return leader.Removal{Pending: r.GetRemovalPending(), Abandoned: r.GetAbandoned()}, err
}

func removalRequest(autoDelete bool) *pb.CallRequest {
	return &pb.CallRequest{Call: &pb.CallRequest_Observe{Observe: true}, Removal: true, AutoDelete: autoDelete}
}

// removal handles a Removal call on the leader. An auto-delete queue survives while it has a consumer, but the engine may still list
// consumers on a node that has just failed. A consumer therefore counts only if its node responds to a ping.
func (e *Edge) removal(ctx context.Context, engine *leader.Engine, r *pb.CallRequest) (*pb.CallReply, error) {
	removal, err := engine.Removal(ctx, queue.ID(r.Queue))
	reply := &pb.CallReply{RemovalPending: removal.Pending}
	if r.AutoDelete {
		reply.Abandoned = removal.Abandoned || (removal.Consumer.Node != "" && !e.responds(ctx, removal.Consumer))
	}
	return reply, err
}

// responds reports whether a process is reachable and not shutting down. It asks the process whether transient queue 0 is about to be
// removed. No such queue exists, so the answer is yes only during shutdown.
func (e *Edge) responds(ctx context.Context, process leader.EdgeID) bool {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	reply, err := e.try(ctx, Target{Home: process.Node, Epoch: process.Epoch}, removalRequest(false))
	return err == nil && !reply.GetRemovalPending()
}
