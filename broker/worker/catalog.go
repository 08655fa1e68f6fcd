package worker

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
)

// defined describes a worker (a shovel or federation link) as it appears in the cluster's definitions. It is immutable.
type defined struct {
	Spec
	topology.Link
	since time.Time // when this node first saw the current revision and pause state
}

// runnable reports whether the worker should run: it is not paused, and its definition is valid.
func (d *defined) runnable() bool { return d.Pause == topology.NotPaused && d.Err == nil }

// catalog caches the list of shovels and federation links that the providers derive from the definitions.
type catalog struct {
	definitions Definitions
	providers   map[Kind]Provider
	outdated    atomic.Bool
	inUse       atomic.Bool // whether any shovel or federation upstream exists; updated when parameters change

	mu      sync.Mutex
	workers map[Key]*defined // replaced, never modified
	wanted  []workerstate.Wanted
}

// changed records changes to the definitions and reports whether they can affect a worker. Calls must not overlap.
func (c *catalog) changed(changes []topology.Change) (relevant bool) {
	var parameters bool
	for _, change := range changes {
		switch change.Kind {
		case topology.Reset, topology.ParametersChanged, topology.VHostRemoved:
			parameters = true
		case topology.BindingAdded, topology.BindingRemoved:
		case topology.QueueAdded, topology.QueueRemoved, topology.ExchangeAdded, topology.ExchangeRemoved:
			relevant = relevant || (c.inUse.Load() && (len(changes) > maxExamined || c.mayBeFederated(&change)))
		default:
			relevant = relevant || c.inUse.Load()
		}
	}
	if parameters {
		c.definitions.View(func(t *topology.Topology) {
			inUse := t.Level() >= level.Third && t.HasLinks()
			relevant = c.inUse.Swap(inUse) || inUse
		})
	}
	if relevant {
		c.outdated.Store(true)
	}
	return relevant
}

// maxExamined is the most changes of one entry that are matched against the policies. A longer entry makes the catalog outdated.
const maxExamined = 64

// mayBeFederated reports whether a policy with a federation key matches an added or removed queue or exchange. Most declarations then do not
// cause a new list. A standby can get the removal of both a queue and its policy in one entry, so there every change counts.
func (c *catalog) mayBeFederated(change *topology.Change) (federated bool) {
	c.definitions.View(func(t *topology.Topology) {
		var matching []*policy.Policy
		if q := change.Queue; q != nil {
			matching = t.MatchingPolicies(q.VHost, false, policy.KindOf(q.Arguments), q.Name)
		} else if x := change.Exchange; x != nil {
			matching = t.MatchingPolicies(x.VHost, false, policy.Exchange, x.Name)
		}
		federated = t.Closed() != nil
		for _, p := range matching {
			for key := range p.Definition {
				federated = federated || strings.HasPrefix(key, topology.UpstreamComponent)
			}
		}
	})
	return federated
}

// current returns the defined workers, by key and as a sorted list.
func (c *catalog) current() (map[Key]*defined, []workerstate.Wanted) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.outdated.Swap(false) {
		c.workers, c.wanted = c.list(), nil
		for _, key := range slices.SortedFunc(maps.Keys(c.workers), Key.Compare) {
			d := c.workers[key]
			c.wanted = append(c.wanted, workerstate.Wanted{
				Key: key, Revision: d.Revision, KeepCheckpoint: d.KeepCheckpoint, KeepCheckpointPrefix: d.KeepCheckpointPrefix,
				Sticky: d.Sticky, Runnable: d.runnable(),
			})
		}
	}
	return c.workers, c.wanted
}

func (c *catalog) list() map[Key]*defined {
	workers, now := make(map[Key]*defined, len(c.workers)), time.Now()
	c.definitions.View(func(t *topology.Topology) {
		if t.Level() < level.Third || !t.HasLinks() {
			return
		}
		for kind, provider := range c.providers {
			for _, spec := range provider.Specs(t) {
				link, _ := t.Link(spec.Key.VHost, kind.Component(), spec.Parameter)
				d := &defined{Spec: spec, Link: link, since: now}
				if old := c.workers[spec.Key]; old != nil && old.Link == link {
					d.since = old.since
				}
				workers[spec.Key] = d
			}
		}
	})
	return workers
}
