package restore

import (
	"slices"

	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/restore"
)

// Stream clients must never see a part of a super stream. An import creates the exchange together with the partitions' bindings, provided
// that they are in the same file. A restore therefore removes the exchange before any partition, and imports it with the bindings.

func (d definition) isPartitionBinding() bool {
	return d.list == "bindings" && definitions.IsPartitionBinding(d.fields)
}

// replaceSuperStreams adds the exchanges of replaced partitions to the deletions, and moves them to the front. It keeps an exchange that
// is outside the scope, because a resumed restore could not re-create its other bindings.
func (p *planner) replaceSuperStreams() {
	first := make(map[restore.Name]bool)
	for _, d := range p.cluster.definitions {
		if source, destination := d.ends(); d.isPartitionBinding() && p.deleted[destination] && p.selected[source] {
			first[source] = true
			p.delete(source)
		}
	}
	isFirst := func(q restore.Queue) bool { return first[q.Name] }
	exchanges := slices.DeleteFunc(slices.Clone(p.deletions), func(q restore.Queue) bool { return !isFirst(q) })
	p.deletions, p.deletedFirst = append(exchanges, slices.DeleteFunc(p.deletions, isFirst)...), len(exchanges)
}

// imports returns the definitions to import before and after the "begin" step.
func (p *plan) imports() (before, after []definition) {
	late := make(map[restore.Name]bool)
	for _, d := range p.bindings {
		if source, _ := d.ends(); d.isPartitionBinding() {
			late[source] = true
		}
	}
	for _, d := range p.definitions {
		if source, destination := d.ends(); d.list == "bindings" { // this binding needs its exchanges in the first import
			late[source], late[destination] = false, false
		}
	}
	for _, d := range p.definitions {
		if name, named := d.name(); named && late[name] {
			after = append(after, d)
		} else {
			before = append(before, d)
		}
	}
	return before, append(after, p.bindings...)
}
