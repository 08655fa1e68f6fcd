package ctl

import (
	"fmt"
	"os"
)

// hookTimeoutMin is the shortest timeout, in seconds, that marks a wait in a pod as the preStop hook of RabbitMQ's cluster operator.
// A shorter wait ends by itself, and may be a check that a script runs on all nodes at once.
const hookTimeoutMin = 600

// canStop reports whether the node can stop without a queue losing its majority. In the cluster operator's hook, it also reports true if
// the whole cluster is stopping, because the majority will then never return.
func (c *call) canStop() (bool, error) {
	names, err := c.critical()
	if err != nil || len(names) == 0 {
		return err == nil, err
	}
	if c.timeout < hookTimeoutMin || !c.node.IsLocal() || os.Getenv("KUBERNETES_SERVICE_HOST") == "" {
		return false, nil
	}
	var clusterStops bool
	if err := c.node.Post(c.ctx, "/stopwait", nil, &clusterStops); err != nil {
		return false, fmt.Errorf("announce that the node waits to stop: %w", err)
	}
	if clusterStops {
		c.banner("All running nodes are waiting to stop, so the whole cluster is being shut down.")
	}
	return clusterStops, nil
}
