package node

import (
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/tracing"
)

func badEndpoint(endpoint string) error {
	_, _, err := tracing.ParseEndpoint(endpoint)
	return err
}

// trace wraps the core's dependencies with tracing, if a collector is configured.
func (n *Node) trace(p *parts, clients *core.Config) error {
	if n.cfg.Traces == "" {
		return nil
	}
	t, err := tracing.New(tracing.Config{
		Endpoint: n.cfg.Traces, Node: n.cfg.Name, Version: n.cfg.Version, QueueName: n.queueName, Logger: n.logger,
	})
	if err != nil {
		return err
	}
	p.start("traces", t.Run)
	clients.Publisher, clients.Queues = t.Publisher(clients.Publisher), t.Queues(clients.Queues)
	clients.Committer = t.Committer(clients.Committer)
	return nil
}
