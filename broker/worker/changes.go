package worker

import (
	"slices"
	"strings"
	"sync"

	"github.com/warrenmq/warren/broker/internal/linkscope"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xmaps"
)

// maxExamined is the most changes that are treated one by one. Beyond it, listing all links of the virtual host is cheaper.
const maxExamined = 64

// scope selects workers of one kind. Without a virtual host, it selects all of them.
type scope struct {
	kind Kind
	linkscope.Scope
}

func vhostScope(kind Kind, vhost string) scope { return scope{kind, linkscope.Scope{VHost: vhost}} }

// scopes is a set of scopes.
type scopes map[scope]bool

// cover reports whether a worker is in one of the scopes.
func (s scopes) cover(spec *Spec) bool {
	kind, vhost := spec.Key.Kind, spec.Key.VHost
	if s[scope{kind: kind}] || s[vhostScope(kind, vhost)] || s[scope{kind, linkscope.Scope{VHost: vhost, Parameter: spec.Parameter}}] {
		return true
	}
	resourceType, _ := spec.Info["type"].(string)
	resource, _ := spec.Info[resourceType].(string)
	return s[scope{kind, linkscope.Scope{VHost: vhost, Resource: resource}}]
}

// outdated says which parts of a catalog must be listed again.
type outdated struct {
	all        bool
	parameters map[string]bool // the virtual hosts in which a parameter has changed
	scopes     scopes
}

// changeTracker finds the changes of the definitions that can affect a worker. It runs while the meta group applies an entry, so it
// leaves all parsing to the catalog.
type changeTracker struct {
	definitions Definitions

	// Only record uses these.
	linked      map[string]bool // the virtual hosts that have, or have had, a shovel or federation upstream
	clusterName string

	mu       sync.Mutex
	outdated outdated
}

// take returns what has become outdated since the last call.
func (c *changeTracker) take() outdated {
	c.mu.Lock()
	defer c.mu.Unlock()
	taken := c.outdated
	c.outdated = outdated{}
	return taken
}

// record notes the changes of one entry, and reports whether they can affect a worker. Calls must not overlap.
func (c *changeTracker) record(changes []topology.Change) (relevant bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range changes {
		switch change := &changes[i]; change.Kind {
		case topology.Reset:
			c.reset() // it reads the state after the entry, which includes the remaining changes
			return true
		case topology.ParametersChanged:
			relevant = c.parametersChanged(change.VHost) || relevant
		case topology.VHostRemoved:
			if c.linked[change.VHost] {
				relevant = c.parametersChanged(change.VHost)
				xmaps.Put(&c.outdated.scopes, vhostScope(Federation, change.VHost), true) // a standby may get the same parameters back at once
				delete(c.linked, change.VHost)
			}
		case topology.PoliciesChanged:
			if c.linked[change.VHost] {
				xmaps.Put(&c.outdated.scopes, vhostScope(Federation, change.VHost), true)
				relevant = true
			}
		case topology.QueueAdded, topology.QueueRemoved, topology.QueueChanged, topology.ExchangeAdded, topology.ExchangeRemoved:
			relevant = c.resourceChanged(change, len(changes) > maxExamined) || relevant
		}
	}
	return relevant
}

func isLink(p topology.Parameter) bool { return topology.IsLink(p.Component) }

func (c *changeTracker) reset() {
	c.outdated, c.linked = outdated{all: true}, nil
	c.definitions.View(func(t *topology.Topology) {
		c.clusterName = t.ClusterName("")
		for _, p := range t.Parameters() {
			if isLink(p) {
				xmaps.Put(&c.linked, p.VHost, true)
			}
		}
	})
}

func (c *changeTracker) parametersChanged(vhost string) (relevant bool) {
	c.definitions.View(func(t *topology.Topology) {
		if name := t.ClusterName(""); name != c.clusterName { // it is part of the names of upstream queues
			c.clusterName, c.outdated.all, relevant = name, true, t.HasLinks()
		}
		if c.linked[vhost] || (vhost != "" && t.HasLinks() && slices.ContainsFunc(t.ParametersIn(vhost), isLink)) {
			xmaps.Put(&c.linked, vhost, true)
			xmaps.Put(&c.outdated.parameters, vhost, true)
			relevant = true
		}
	})
	return relevant
}

// resourceChanged notes the change of a queue or exchange, if a policy may federate it.
func (c *changeTracker) resourceChanged(change *topology.Change, many bool) (relevant bool) {
	var s linkscope.Scope
	kind := policy.Exchange
	if q := change.Queue; q != nil {
		s.VHost, s.Resource, kind = q.VHost, q.Name, policy.KindOf(q.Arguments)
	} else if x := change.Exchange; x != nil {
		s.VHost, s.Resource = x.VHost, x.Name
	}
	if !c.linked[s.VHost] {
		return false
	}
	if relevant = many; !many {
		c.definitions.View(func(t *topology.Topology) {
			relevant = slices.ContainsFunc(t.MatchingPolicies(s.VHost, false, kind, s.Resource), federates)
		})
	}
	if many || len(c.outdated.scopes) >= maxExamined {
		s.Resource = ""
	}
	if relevant {
		xmaps.Put(&c.outdated.scopes, scope{Federation, s}, true)
	}
	return relevant
}

func federates(p *policy.Policy) bool {
	for key := range p.Definition {
		if strings.HasPrefix(key, topology.UpstreamComponent) {
			return true
		}
	}
	return false
}
