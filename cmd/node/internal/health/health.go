// Package health implements a node's health probes and local health checks.
package health

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/node/internal/clients"
	"github.com/warrenmq/warren/cmd/node/internal/diskwatch"
	"github.com/warrenmq/warren/cmd/node/internal/endpoints"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/cmd/node/internal/view"
)

var (
	errStarting     = errors.New("the node is starting")
	errDrained      = errors.New("the node is in maintenance mode")
	errStopping     = errors.New("the node is stopping")
	errNoMetaLeader = errors.New("the meta group has no known leader")
	errBehind       = errors.New("some replicas on this node have not caught up or are not voters yet, or a queue group has no leader")
)

// Config holds the dependencies of a Checker.
type Config struct {
	MaxConnections, Expect int
	Meta                   *meta.Meta
	View                   *view.View
	Disk                   *diskwatch.Watcher
	Ineligible             *nodestate.Ineligibility
	Endpoints              *endpoints.Set
	Clients                *clients.Clients
	CaughtUp               func(context.Context) bool // reports whether the local replicas are up to date
}

// Checker tracks a node's startup progress and responds to health probes.
type Checker struct {
	cfg               Config
	serving, caughtUp atomic.Bool
}

// New returns a Checker.
func New(cfg Config) *Checker { return &Checker{cfg: cfg} }

// SetServing records that startup is complete.
func (c *Checker) SetServing() { c.serving.Store(true) }

// Serving reports whether startup is complete.
func (c *Checker) Serving() bool { return c.serving.Load() }

// Started is the startup probe.
func (c *Checker) Started() error {
	if !c.serving.Load() {
		return errStarting
	}
	return nil
}

// Readiness implements /healthz/ready. It returns nil if this node can accept client traffic and it is safe to restart the next node in a
// rolling restart.
func (c *Checker) Readiness() error {
	switch {
	case !c.serving.Load():
		return errStarting
	case c.cfg.Ineligible.Is(nodestate.ShuttingDown):
		return errStopping
	case c.cfg.Ineligible.Is(nodestate.Maintenance):
		return errDrained
	case c.cfg.Disk.Stalled():
		return diskwatch.ErrStalled
	case c.cfg.Meta.Leader() == "":
		return errNoMetaLeader
	case !c.hasCaughtUp():
		return errBehind
	}
	return nil
}

// hasCaughtUp reports whether the node's replicas have caught up at least once since startup. A rolling restart waits for this condition.
// The result then stays true, so that a node does not become unready when its replicas fall behind under load.
func (c *Checker) hasCaughtUp() bool {
	if c.caughtUp.Load() {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), view.ReplicaTimeout)
	defer cancel()
	if c.cfg.Meta.AwaitsVote() || !c.cfg.CaughtUp(ctx) {
		return false
	}
	c.caughtUp.Store(true)
	return true
}

// Health returns the node's local state, for health checks that must not wait for other nodes.
func (c *Checker) Health() management.Health {
	h := management.Health{
		InService: c.inService(), MetadataReady: c.serving.Load(), MetadataAtEdge: c.quorumCritical(),
		MostConnections: c.cfg.MaxConnections, Listeners: c.cfg.Endpoints.Listeners(),
		Members: len(c.cfg.View.Names()), Target: c.cfg.Expect, FirstStart: c.cfg.View.Self().Epoch <= 1,
	}
	for _, id := range c.cfg.Meta.Status().Voters {
		h.MetadataVoters++
		if !c.cfg.Meta.Replaced(id) {
			h.MetadataNodes = append(h.MetadataNodes, security.NodeName(id))
		}
	}
	if l := c.cfg.Clients.Broker.Load(); l != nil {
		h.Connections, h.MostConnections = l.Open(), l.MaxOpen()
	}
	for _, m := range c.cfg.View.Members() {
		if m.Alive {
			h.Online++
		}
	}
	return h
}

// inService reports whether the node accepts clients.
func (c *Checker) inService() bool {
	return c.serving.Load() && !c.cfg.Ineligible.Is(nodestate.Maintenance) && !c.cfg.Ineligible.Is(nodestate.ShuttingDown)
}

// quorumCritical reports whether the meta group would lose its majority without this node.
func (c *Checker) quorumCritical() bool {
	voters := c.cfg.Meta.Status().Voters
	alive := 0
	for _, id := range voters {
		if c.cfg.View.Alive(id) {
			alive++
		}
	}
	return slices.Contains(voters, c.cfg.View.Self().Node) && alive <= len(voters)/2+1
}
