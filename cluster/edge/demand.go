package edge

import (
	"context"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	pb "github.com/warrenmq/warren/proto"
)

// demandTimeout is the time limit for one AwaitDemand attempt. The leader may delay its response for up to leader.DemandWait.
const demandTimeout = leader.DemandWait + tryTimeout

// AwaitDemand calls leader.Engine.AwaitDemand on the queue's leader. It needs cluster level 3.
func (e *Edge) AwaitDemand(ctx context.Context, id queue.ID, known bool) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, demandTimeout)
	defer cancel()
	r, err := e.call(ctx, id, &pb.CallRequest{Call: &pb.CallRequest_AwaitDemand{AwaitDemand: known}})
	return r.GetDemand(), err
}
