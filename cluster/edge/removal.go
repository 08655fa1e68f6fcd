package edge

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	pb "github.com/warrenmq/warren/proto"
)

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
