package topology

// deletionPlan is the slow part of a vhost's deletion. Computing it only reads the definitions, and applying it takes constant time. Readers
// therefore see either the whole vhost or none of it. A vhost with only a small share of the queues is removed from the indexes in place.
type deletionPlan struct {
	v       *vhost
	edits   uint64        // v.edits when changes was computed
	changes []Change      // the result of the deletion
	rest    *queueIndexes // the indexes without the queues of v; nil if they are updated in place
}

func (t *Topology) prepareDeletion(c DeleteVHost) bool {
	v := t.vhosts[c.Name]
	if v == nil || v.def.Protected {
		return false
	}
	p := &deletionPlan{v: v, edits: v.edits, changes: t.removalOf(v)}
	if t.worthCopying(len(v.queues)+len(v.hidden), len(t.byID)) {
		p.rest = t.cloneIndexes()
		t.unindexRemoved(p.rest, p.changes)
	}
	t.deletion = p
	return true
}

// restFor returns the prepared indexes if they must follow a change of a queue in v. p may be nil.
func (p *deletionPlan) restFor(v *vhost) *queueIndexes {
	if p == nil || p.v == v {
		return nil
	}
	return p.rest
}

// removalOf lists the changes that remove v and all its contents.
func (t *Topology) removalOf(v *vhost) []Change {
	changes := make([]Change, 0, v.bindings.len()+len(v.exchanges)+len(v.hidden)+len(v.queues)+1)
	for b := range v.bindings.all {
		changes = append(changes, v.bindingChange(BindingRemoved, b))
	}
	for _, x := range t.Exchanges(v.name) {
		changes = append(changes, Change{Kind: ExchangeRemoved, VHost: v.name, Exchange: x})
	}
	for _, q := range v.allQueues() {
		changes = append(changes, Change{Kind: QueueRemoved, VHost: v.name, Queue: q})
	}
	t.work += uint64(len(changes))
	return append(changes, Change{Kind: VHostRemoved, VHost: v.name})
}

func (t *Topology) unindexRemoved(x *queueIndexes, changes []Change) {
	for i := range changes {
		if changes[i].Kind == QueueRemoved {
			x.unindex(changes[i].Queue)
			t.work++
		}
	}
}

func (t *Topology) deleteVHost(c DeleteVHost) (Result, error) {
	v := t.vhosts[c.Name]
	if v == nil {
		return Result{}, nil
	}
	if v.def.Protected {
		return Result{}, refuse(ErrPreconditionFailed, "Refusing to delete virtual host '%s' because it is protected from deletion", v.name)
	}
	p := t.deletion
	t.prepared, t.deletion = nil, nil
	if p == nil || p.v != v {
		p = new(deletionPlan)
	}
	if p.changes == nil || p.edits != v.edits {
		p.changes = t.removalOf(v)
	}
	if p.rest != nil {
		t.queueIndexes = *p.rest
	} else {
		t.unindexRemoved(&t.queueIndexes, p.changes) // the vhost's own indexes are dropped with it
	}
	t.used.queues -= v.countedQueues()
	t.used.exchanges -= len(v.exchanges)
	delete(t.vhosts, c.Name)
	t.forgetParameters(c.Name)
	return Result{Changes: p.changes}, nil
}
