package node

import (
	"context"
	"time"
)

// workerDrainWait bounds how long draining waits for shovels and federation links to leave the node.
const workerDrainWait = 3 * time.Second

// awaitWorkersMoved lets the shovels and federation links of a drained node finish their messages. Closing their
// local connections first would duplicate the messages in flight.
func (n *Node) awaitWorkersMoved(ctx context.Context) {
	if workers := n.workers.Load(); workers != nil {
		ctx, cancel := context.WithTimeout(ctx, workerDrainWait)
		defer cancel()
		workers.AwaitEmpty(ctx)
	}
}
