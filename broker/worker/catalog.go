package worker

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/linkscope"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
	"github.com/warrenmq/warren/internal/xmaps"
)

// upstreamSetComponent is the component of the parameters that define sets of federation upstreams.
const upstreamSetComponent = "federation-upstream-set"

// defined describes a worker (a shovel or federation link) as it appears in the cluster's definitions. It is immutable.
type defined struct {
	Spec
	topology.Link
	pauseReason string
	since       time.Time // when this node first saw the current revision and pause state
}

// runnable reports whether the worker should run: it is not paused, and its definition is valid.
func (d *defined) runnable() bool { return d.Pause == topology.NotPaused && d.Err == nil }

// listing has the defined workers.
type listing struct {
	byKey   map[Key]*defined
	sorted  []*defined
	version uint64 // increases with every change
}

// appendWanted appends the workers in the form that the meta leader assigns.
func (l *listing) appendWanted(wanted []workerstate.Wanted) []workerstate.Wanted {
	for _, d := range l.sorted {
		wanted = append(wanted, workerstate.Wanted{
			Key: d.Key, Revision: d.Revision, KeepCheckpoint: d.KeepCheckpoint, KeepCheckpointPrefix: d.KeepCheckpointPrefix,
			Sticky: d.Sticky, Runnable: d.runnable(),
		})
	}
	return wanted
}

// replace replaces the workers in the scopes with those of fresh, which it consumes. An unchanged worker keeps its identity.
func (l *listing) replace(stale scopes, fresh map[Key]*defined) {
	l.sorted = slices.DeleteFunc(l.sorted, func(old *defined) bool {
		d := fresh[old.Key]
		if d == nil && !stale.cover(&old.Spec) {
			return false
		}
		if d != nil && d.Link == old.Link {
			if reflect.DeepEqual(&d.Spec, &old.Spec) {
				delete(fresh, old.Key)
				return false
			}
			d.since = old.since
		}
		delete(l.byKey, old.Key)
		l.version++
		return true
	})
	for key, d := range fresh {
		l.byKey[key], l.sorted = d, append(l.sorted, d)
		l.version++
	}
	slices.SortFunc(l.sorted, func(a, b *defined) int { return a.Key.Compare(b.Key) })
}

type (
	parameterName  struct{ component, name string }
	parameterState struct {
		value any
		link  topology.Link
		seen  uint64 // the last comparison that found the parameter
	}
)

// catalog caches the shovels and federation links that the providers derive from the definitions. After a change, it lists only the
// workers that the change can affect.
type catalog struct {
	definitions Definitions
	providers   map[Kind]Provider
	changes     changeTracker

	mu          sync.Mutex
	workers     listing
	level       uint64
	parameters  map[string]map[parameterName]parameterState // by virtual host, because a topology.Change does not name the parameter
	comparisons uint64
	// unverified has, by virtual host, the scopes that were listed since its parameters were last compared. Such a listing can have seen a
	// parameter that then changed back, which no comparison would show.
	unverified map[string]scopes
}

func newCatalog(definitions Definitions, providers map[Kind]Provider) *catalog {
	return &catalog{
		definitions: definitions, providers: providers, changes: changeTracker{definitions: definitions},
		workers: listing{byKey: make(map[Key]*defined)}, parameters: make(map[string]map[parameterName]parameterState),
		unverified: make(map[string]scopes),
	}
}

// read calls use with the current workers. It may keep a *defined, but no other part of the listing.
func (c *catalog) read(use func(*listing)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	o := c.changes.take()
	var fresh map[Key]*defined
	c.definitions.View(func(t *topology.Topology) {
		if o.all || t.Level() != c.level { // a Spec can depend on the level, whose rise is not a topology.Change
			c.level, o.scopes = t.Level(), scopes{{kind: Shovel}: true, {kind: Federation}: true}
			clear(c.parameters)
			clear(c.unverified)
			for _, vhost := range t.VHosts() {
				c.compareParameters(t, vhost)
			}
		} else {
			for s := range o.scopes {
				c.noteUnverified(s)
			}
			for vhost := range o.parameters {
				for _, s := range slices.AppendSeq(c.compareParameters(t, vhost), maps.Keys(c.unverified[vhost])) {
					xmaps.Put(&o.scopes, s, true)
				}
				delete(c.unverified, vhost)
			}
		}
		if len(o.scopes) > 0 && t.Level() >= level.Third && t.HasLinks() {
			fresh = c.list(t, o.scopes)
		}
	})
	if len(o.scopes) > 0 {
		c.workers.replace(o.scopes, fresh)
	}
	use(&c.workers)
}

func (c *catalog) noteUnverified(s scope) {
	noted := c.unverified[s.VHost]
	if xmaps.Put(&noted, s, true); len(noted) > maxExamined {
		noted = scopes{vhostScope(Shovel, s.VHost): true, vhostScope(Federation, s.VHost): true}
	}
	c.unverified[s.VHost] = noted
}

// compareParameters returns the scopes of a virtual host's parameters that have changed since the last call.
func (c *catalog) compareParameters(t *topology.Topology, vhost string) (changed []scope) {
	c.comparisons++
	known := c.parameters[vhost]
	for _, p := range t.ParametersIn(vhost) {
		if !isLink(p) && p.Component != upstreamSetComponent {
			continue
		}
		name := parameterName{p.Component, p.Name}
		link, _ := t.Link(vhost, p.Component, p.Name)
		if old, found := known[name]; !found || old.link != link || !reflect.DeepEqual(old.value, p.Value) {
			changed = append(changed, name.scope(vhost))
		}
		if known == nil {
			known = make(map[parameterName]parameterState)
			c.parameters[vhost] = known
		}
		known[name] = parameterState{p.Value, link, c.comparisons}
	}
	for name, state := range known {
		if state.seen != c.comparisons {
			changed = append(changed, name.scope(vhost))
			delete(known, name)
		}
	}
	if len(known) == 0 {
		delete(c.parameters, vhost)
	}
	if len(changed) > maxExamined {
		return []scope{vhostScope(Shovel, vhost), vhostScope(Federation, vhost)}
	}
	return changed
}

// scope returns the workers that depend on the parameter.
func (n parameterName) scope(vhost string) scope {
	switch {
	case n.component == topology.ShovelComponent:
		return scope{Shovel, linkscope.Scope{VHost: vhost, Parameter: n.name}}
	case n.component == topology.UpstreamComponent && n.name == strings.TrimSpace(n.name):
		return scope{Federation, linkscope.Scope{VHost: vhost, Parameter: n.name}}
	}
	// An upstream whose name has spaces around it takes over the references that would otherwise mean the trimmed name.
	return vhostScope(Federation, vhost)
}

// list returns the workers in the scopes. For a provider that is not a linkscope.Lister, it widens the scopes to all of its workers.
func (c *catalog) list(t *topology.Topology, stale scopes) map[Key]*defined {
	workers, now := make(map[Key]*defined), time.Now()
	for kind, provider := range c.providers {
		var specs []Spec
		if lister, can := provider.(linkscope.Lister[Spec]); !can || stale[scope{kind: kind}] {
			specs, stale[scope{kind: kind}] = provider.Specs(t), true
		} else {
			for s := range stale {
				if whole := vhostScope(kind, s.VHost); s.kind == kind && (s == whole || !stale[whole]) {
					specs = append(specs, lister.SpecsIn(t, s.Scope)...)
				}
			}
		}
		for _, spec := range specs {
			link, _ := t.Link(spec.Key.VHost, kind.Component(), spec.Parameter)
			workers[spec.Key] = &defined{Spec: spec, Link: link, pauseReason: PauseReason(kind, link.Pause), since: now}
		}
	}
	return workers
}
