package restore

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xmaps"
	"github.com/warrenmq/warren/internal/xslices"
)

// ring is an exchange that partitions messages across its bindings. Adding or removing a binding can move keys between the other bindings.
type ring struct {
	name                 restore.Name
	kind                 string
	saved, live, planned []definition // the exchange's bindings in the backup, the cluster and the plan
	// The number of bindings to exclusive queues, in the backup and in the cluster.
	savedExclusive, liveExclusive int
}

// planRings adjusts the planned bindings of each partitioning exchange, so that routing keys keep mapping to the same queues.
func (p *planner) planRings() {
	saved, live, planned := newModel(p.backup.definitions), newModel(p.cluster.definitions), newModel(p.bindings)
	savedExclusive, liveExclusive := newModel(p.backup.exclusive), newModel(p.cluster.exclusive)
	after := newModel(p.cluster.definitions, p.definitions)
	var bindings []definition
	done := make(map[restore.Name]bool)
	for _, d := range p.bindings {
		x, _ := d.ends()
		switch kind := after.routingType(x); {
		case kind != topology.ConsistentHash && kind != topology.ModulusHash && kind != topology.Random && kind != topology.LocalRandom:
			bindings = append(bindings, d)
		case !done[x]:
			done[x] = true
			r := ring{x, kind, saved.from[x], live.from[x], planned.from[x], len(savedExclusive.from[x]), len(liveExclusive.from[x])}
			bindings = append(bindings, p.planRing(r)...)
		}
	}
	p.bindings = bindings
}

func (p *planner) planRing(r ring) []definition {
	added := without(r.planned, r.live)
	grown := len(without(r.live, r.saved))+r.liveExclusive > 0
	if grown && len(added) > 0 &&
		!p.permits(fmt.Sprintf("%d binding(s) of %v would take messages from queues that were bound after the backup", len(added), r.name), true) {
		r.planned, added = without(r.planned, added), nil
	}
	inUse := slices.ContainsFunc(r.live, func(d definition) bool { _, to := d.ends(); return !p.targets[to] })
	order := r.arrange(r.live)
	if r.kind == topology.ConsistentHash && p.backup.exact {
		restored := without(r.planned, without(r.planned, r.saved))
		original := r.arrange(without(r.live, restored))
		if !inUse || sameOrder(without(original, added), r.live) ||
			p.permits(fmt.Sprintf("the backup's order of the bindings of %v would move keys between existing queues", r.name), true) {
			order = original
		}
	}
	if warning := r.keyWarning(order, p.backup.exact, inUse); warning != "" {
		p.warnings = append(p.warnings, fmt.Sprintf("%v %s", r.name, warning))
	}
	if r.kind != topology.ConsistentHash {
		return r.planned
	}
	if len(r.live) > 0 { // with no existing bindings, the import already creates the right order
		for i, d := range order {
			order[i] = d.with("reorder", true)
		}
	}
	return order
}

// arrange merges the planned bindings into the list fixed, without reordering that list. Each planned binding is placed after the binding
// that precedes it in the backup.
func (r ring) arrange(fixed []definition) []definition {
	isFixed, isPlanned := identities(fixed), identities(r.planned)
	behind, predecessor := make(map[string][]definition), ""
	for _, d := range r.saved {
		if id := d.String(); isFixed[id] {
			predecessor = id
		} else if isPlanned[id] {
			behind[predecessor] = append(behind[predecessor], d)
		}
	}
	order := behind[""]
	for _, d := range fixed {
		order = append(append(order, d), behind[d.String()]...)
	}
	return order
}

// keyWarning returns a warning if old and new messages with the same routing key could end up in different queues.
func (r ring) keyWarning(order []definition, exact, inUse bool) string {
	const consequence = ", so a key may go to another queue than its restored messages; if order matters, consume those before publishers start"
	ordered, grows := r.kind == topology.ConsistentHash, len(order) > len(r.live)
	switch {
	case !ordered && r.kind != topology.ModulusHash, len(r.saved) == 0:
	case len(order) != len(r.saved) || len(without(order, r.saved))+r.savedExclusive+r.liveExclusive > 0:
		return "will not have the same bindings as in the backup" + consequence
	case ordered && exact && !sameOrder(order, r.saved):
		return "keeps its current order of bindings" + consequence
	case ordered && !exact && grows && len(order) > 1:
		return "is from a release whose backups lack the order of bindings" + consequence
	case inUse && grows:
		return "assigns its keys as in the backup again; messages that were published while a binding was missing stay in their queues"
	}
	return ""
}

func identities(list []definition) map[string]bool {
	return xmaps.SetOf(xslices.Map(list, definition.String))
}

func without(list, others []definition) []definition {
	excluded := identities(others)
	return slices.DeleteFunc(slices.Clone(list), func(d definition) bool { return excluded[d.String()] })
}

func sameOrder(a, b []definition) bool {
	return slices.EqualFunc(a, b, func(x, y definition) bool { return x.String() == y.String() })
}
