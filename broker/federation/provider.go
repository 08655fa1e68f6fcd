// Package federation implements RabbitMQ's exchange and queue federation. A link pulls messages from an exchange or queue on an upstream
// broker over AMQP 0-9-1, and publishes them to the local exchange or queue.
//
// This package parses upstreams, derives links from policies, and runs individual links. The supervisor in package worker assigns links to
// nodes and retries failed links. Package forward moves the messages. To serve as an upstream, Warren needs only the exchange type
// topology.FederationUpstream.
//
// An exchange link deletes its upstream queue only when the federation itself is removed. Errors, log lines and statuses never contain the
// credentials of a URI.
package federation

import (
	"context"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/internal/linkscope"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/internal/revert"
)

// Config holds the dependencies of federation links.
type Config struct {
	// Client is the base configuration of all connections.
	Client amqpclient.Config
	// View calls read with the node's current definitions.
	View func(read func(*topology.Topology))
	// ClusterName is the configured name, which the global parameter cluster_name overrides.
	ClusterName string
	// AwaitDemand asks a queue's leader whether the queue wants messages (see leader.Engine.AwaitDemand). It returns false on error.
	AwaitDemand func(ctx context.Context, id queue.ID, known bool) (bool, error)
	// Reverts is for Warren's own use, and may be nil.
	Reverts *revert.Record
}

// Provider lists and runs federation links. It implements worker.Provider.
type Provider struct {
	cfg      Config
	watchers bindingWatchers
}

// NewProvider returns a Provider. The node must pass all later changes of the definitions to its Apply method.
func NewProvider(cfg Config) *Provider { return &Provider{cfg: cfg} }

// Apply wakes the exchange links whose bindings have changed. It does not block.
func (p *Provider) Apply(changes []topology.Change) { p.watchers.notify(changes) }

var _ linkscope.Lister[worker.Spec] = (*Provider)(nil)

// Specs lists the wanted links.
func (p *Provider) Specs(t *topology.Topology) []worker.Spec { return p.specsOf(t, Links(t)) }

// SpecsIn is like Specs, for the links in a scope. It is for Warren's own use.
func (p *Provider) SpecsIn(t *topology.Topology, scope linkscope.Scope) []worker.Spec {
	if scope.Resource != "" {
		return p.specsOf(t, append(exchangeLinks(t, scope.VHost, scope.Resource), queueLinks(t, scope.VHost, scope.Resource)...))
	}
	return p.specsOf(t, linksIn(t, scope))
}

func (p *Provider) specsOf(t *topology.Topology, links []*Link) []worker.Spec {
	specs := make([]worker.Spec, len(links))
	cluster := t.ClusterName(p.cfg.ClusterName)
	for i, l := range links {
		specs[i] = l.spec()
		specs[i].Leftovers = leftovers(l, cluster)
	}
	return specs
}

// Run runs a link until it fails or ctx ends.
func (p *Provider) Run(ctx context.Context, spec worker.Spec, h *worker.Handle) error {
	l := spec.Definition.(*Link)
	if l.Type == QueueLink {
		return p.runQueueLink(ctx, l, h)
	}
	return p.runExchangeLink(ctx, l, h)
}
