package streamtrack

import (
	"context"

	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// wakeNodes asks the nodes for which a handover is waiting to report now. It does not block. A node of release 0.3.0 ignores the request,
// because it is not addressed to a period of that node's leadership.
func (g *Groups) wakeNodes(group uint64, nodes []string) {
	for _, node := range nodes {
		g.workers.start(func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, reportTimeout)
			defer cancel()
			_, err := g.client.send(ctx, node, &pb.TrackingRequest{Group: group, Request: &pb.TrackingRequest_Wake{Wake: true}})
			if err != nil {
				cfg := g.client.cfg
				cfg.Logger.Debug("cannot notify a node of a handover; waiting for its report", "node", cfg.NodeName(node), "error", err)
			}
		})
	}
}

// wake makes this node report its members in a queue group, if it has any.
func (g *Groups) wake(group uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if r := g.reporters[group]; r != nil {
		wait.Signal(r.wake)
	}
}
