package edge

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	pb "github.com/warrenmq/warren/proto"
)

// pingTimeout limits the leader's ping to a consumer's node during a Removal call. It is shorter than tryTimeout, so that the caller gets a
// reply even if the ping times out.
const pingTimeout = time.Second

// Removal asks a queue's leader whether the queue is about to be removed. The result's Abandoned field is set only if autoDelete is true.
func (e *Edge) Removal(ctx context.Context, id queue.ID, autoDelete bool) (leader.Removal, error) {
	r, err := e.call(ctx, id, removalRequest(autoDelete))
	return leader.Removal{Pending: r.GetRemovalPending(), Abandoned: r.GetAbandoned()}, err
}

func removalRequest(autoDelete bool) *pb.CallRequest {
	return &pb.CallRequest{Call: &pb.CallRequest_Observe{Observe: true}, Removal: true, AutoDelete: autoDelete}
}

// removal is the leader's side of Removal. After a node fails, its clients may redeclare an auto-delete queue before the engine has dropped
// their old consumers. A consumer therefore counts as keeping the queue alive only if its node responds to a ping.
func (e *Edge) removal(ctx context.Context, engine *leader.Engine, r *pb.CallRequest) (*pb.CallReply, error) {
	removal, err := engine.Removal(ctx, queue.ID(r.Queue))
	reply := &pb.CallReply{RemovalPending: removal.Pending}
	if r.AutoDelete {
		reply.Abandoned = removal.Abandoned || (removal.Consumer.Node != "" && !e.responds(ctx, removal.Consumer))
	}
	return reply, err
}

// responds reports whether a process is reachable and not shutting down. As a ping, it sends the process's transient queue engine a Removal
// request for the nonexistent queue 0. The reply reports a pending removal only during shutdown.
func (e *Edge) responds(ctx context.Context, process leader.EdgeID) bool {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	reply, err := e.try(ctx, Target{Home: process.Node, Epoch: process.Epoch}, removalRequest(false))
	return err == nil && !reply.GetRemovalPending()
}
