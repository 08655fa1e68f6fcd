package edge

import (
	"context"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	pb "github.com/warrenmq/warren/proto"
)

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
