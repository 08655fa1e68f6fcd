package node

import (
	"strings"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/broker/workerstate"
)

// workerProviders returns the implementations of shovels and federation links.
func (n *Node) workerProviders(broker *core.Broker) map[worker.Kind]worker.Provider {
	providers := make(map[worker.Kind]worker.Provider)
	providers[worker.Shovel] = n.shovelProvider()
	providers[worker.Federation] = n.federationProvider()
	return providers
}

// startWorkers starts the supervisor of shovels and federation links. It must be started after the front ends that
// they connect to, so that it stops before them.
func (n *Node) startWorkers(p *parts, broker *core.Broker) {
	supervisor := worker.New(worker.Config{
		Self:  workerstate.Process{Node: n.self.Node, Epoch: n.self.Epoch},
		Store: n.meta.Workers(), Definitions: n.meta, Providers: n.workerProviders(broker),
		NodeName: func(serverID string) string { return serverID[:max(0, strings.LastIndexByte(serverID, '@'))] },
		Events:   n.eventPublisher(), Logger: n.logger,
	})
	n.workers.Store(supervisor)
	p.start("shovels and federation links", supervisor.Run)
}
