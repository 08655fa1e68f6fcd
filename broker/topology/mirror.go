package topology

import (
	"cmp"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/varint"
)

// ApplyMirror applies the steps of a MirrorBatch to a standby's definitions. It stops at the first invalid step, and also returns the
// changes of the earlier steps then. Each step leaves valid definitions.
func (t *Topology) ApplyMirror(steps []byte) (changes []Change, err error) {
	if err := t.RequireLevel(level.Fifth, "copying definitions to a standby"); err != nil {
		return nil, err
	}
	for r := (&reader{in: varint.NewReader(steps)}); r.in.Len() > 0; {
		step := r.mirrorStep()
		if r.err != nil {
			return changes, r.err
		}
		more, err := step.apply(t)
		if err != nil {
			return changes, err
		}
		changes = append(changes, more...)
	}
	return changes, nil
}

func cannotMirror(r resource, reason string) error {
	return refuse(ErrPreconditionFailed, "cannot copy %v: %s", r, reason)
}

func (s putVHost) apply(t *Topology) (changes []Change, err error) {
	if err := t.checkVHost(&s.def); err != nil {
		return nil, err
	}
	if t.vhosts[s.def.Name] == nil {
		changes = t.addVHost(s.def, nil)
	}
	v := t.vhosts[s.def.Name]
	v.def, v.limits = &s.def, s.limits
	return append(changes, Change{Kind: VHostChanged, VHost: v.name}), nil
}

func (s dropVHost) apply(t *Topology) ([]Change, error) {
	if v := t.vhosts[s.name]; v != nil {
		v.def = &VHost{Name: v.name} // not protected
	}
	r, err := t.deleteVHost(DeleteVHost{Name: s.name})
	return r.Changes, err
}

func (s changePolicies) apply(t *Topology) ([]Change, error) {
	v, err := t.vhost(s.vhost)
	if err != nil {
		return nil, err
	}
	for _, c := range s.changes {
		if c.clear {
			continue
		}
		if len(c.policy.Pattern) <= policy.MaxPatternBytes {
			c.policy.Pattern = "" // a pattern from level 1 may no longer compile, and then matches nothing; c is a copy
		}
		if err := policy.Check(&c.policy, c.operator); err != nil {
			return nil, cannotMirror(resource{Kind: "policy", VHost: s.vhost, Name: c.policy.Name}, err.Error())
		}
	}
	for _, c := range s.changes {
		delete(v.policies.rules(c.operator).byName, c.policy.Name)
		if !c.clear {
			v.policies.add(c.operator, &c.policy)
		}
	}
	return t.policiesChanged(v), nil
}

func (s putParameter) apply(t *Topology) ([]Change, error) {
	p := s.parameter
	if err := t.hasScope(p.VHost); err != nil {
		return nil, err
	}
	if p.Name == "" || (p.VHost == "") != (p.Component == "") {
		return nil, cannotMirror(resource{Kind: "parameter", VHost: p.VHost, Name: p.Name}, "its name or component is invalid")
	}
	t.keepParameter(p)
	delete(t.links, p.key())
	if IsLink(p.Component) && s.link.Revision > 0 {
		t.links[p.key()], t.linkRevision = s.link, max(t.linkRevision, s.link.Revision)
	}
	return []Change{{Kind: ParametersChanged, VHost: p.VHost}}, nil
}

func (s dropParameter) apply(t *Topology) ([]Change, error) {
	if _, known := t.parameters[s.key]; !known {
		return nil, nil
	}
	r, err := t.clearParameter(ClearParameter{s.key.vhost, s.key.component, s.key.name})
	return r.Changes, err
}

func (s putExchange) apply(t *Topology) ([]Change, error) {
	x := s.exchange
	v, err := t.vhost(x.VHost)
	if err != nil {
		return nil, err
	}
	if err := t.checkCopiedExchange(&x); err != nil {
		return nil, err
	}
	r, id := exchangeNamed(x.VHost, x.Name), x.DelayQueue|x.HistoryQueue
	switch {
	case v.exchanges[x.Name] != nil:
		return nil, cannotMirror(r, "it already exists")
	case x.KeepsMessages() && (id == 0 || s.group == 0 || t.byID[id] != nil || v.hasQueueNamed(hiddenName(&x))):
		return nil, cannotMirror(r, "the ID, group or name of its hidden queue is missing or in use")
	}
	return t.addCopiedExchange(v, x, s.group, nil), nil
}

func (t *Topology) checkCopiedExchange(x *Exchange) error {
	if x.Serial > maxCounter || x.DelayQueue|x.HistoryQueue > maxCounter {
		return cannotMirror(exchangeNamed(x.VHost, x.Name), "its serial number or queue ID is out of range")
	}
	return cmp.Or(CheckDeclared(x), checkLength("exchange", x.Name), checkExchangeArguments(x), t.checkFederationExchange(x))
}

func (t *Topology) addCopiedExchange(v *vhost, x Exchange, group uint64, changes []Change) []Change {
	changes = t.putHidden(v, &x, x.DelayQueue|x.HistoryQueue, group, changes)
	x.alternate, x.hasAlternate = v.policies.alternate(&x)
	x.deduplication = v.exchangeDeduplication(&x)
	t.keepExchange(v, &x)
	t.serial = max(t.serial, x.Serial)
	return append(changes, Change{Kind: ExchangeAdded, VHost: v.name, Exchange: &x})
}

func (s dropExchange) apply(t *Topology) ([]Change, error) {
	x := t.Exchange(s.vhost, s.name)
	if x == nil {
		return nil, nil
	}
	if slices.ContainsFunc(predeclared[:], func(p Exchange) bool { return p.Name == s.name }) {
		return nil, cannotMirror(exchangeNamed(s.vhost, s.name), "a predeclared exchange cannot be changed or removed")
	}
	_, changes := t.removeExchange(t.vhosts[s.vhost], x, nil)
	return changes, nil
}

// ownerOf returns the exchange that has the given hidden queue, or nil.
func (t *Topology) ownerOf(id queue.ID) *Exchange {
	if q := t.byID[id]; q != nil && q.Hidden() {
		return t.Exchange(q.VHost, q.Delays+q.Keeps)
	}
	return nil
}

func (s renameExchange) apply(t *Topology) (changes []Change, err error) {
	x := s.exchange
	if err := t.checkCopiedExchange(&x); err != nil {
		return nil, err
	}
	v, old := t.vhosts[x.VHost], t.ownerOf(x.DelayQueue|x.HistoryQueue)
	if old == nil || !sameExchange(old, &x) || v.queues[hiddenName(&x)] != nil {
		return nil, cannotMirror(exchangeNamed(x.VHost, x.Name), "its hidden queue is missing, has another exchange, or cannot be renamed")
	}
	if old.Name != x.Name {
		if changes, err = (dropExchange{x.VHost, x.Name}).apply(t); err != nil {
			return nil, err
		}
	}
	bindings := slices.AppendSeq(slices.Collect(v.bindings.from(old.Name)), v.bindings.to(end{old.Name, true}))
	group := t.hiddenQueue(old).Group
	_, changes = t.removeExchange(v, old, changes)
	changes = t.addCopiedExchange(v, x, group, changes)
	t.revisions++
	changes = append(changes, Change{Kind: QueueChanged, VHost: v.name, Queue: t.hiddenQueue(&x)}) // as in setAside
	slices.SortFunc(bindings, func(a, b *Binding) int { return cmp.Compare(a.Serial, b.Serial) })
	for _, b := range bindings {
		moved := *b
		if b.Source == old.Name {
			moved.Source = x.Name
		}
		if b.ToExchange && b.Destination == old.Name {
			moved.Destination = x.Name
		}
		if v.bindings.find(&moved) == nil { // a binding of the exchange to itself is listed twice
			changes = append(changes, v.bindingChange(BindingAdded, v.link(moved)))
		}
	}
	return changes, nil
}

// sameExchange compares the properties that renameExchange cannot change.
func sameExchange(a, b *Exchange) bool {
	return a.VHost == b.VHost && a.Serial == b.Serial && a.Type == b.Type && a.RoutingType() == b.RoutingType()
}

func (v *vhost) hasQueueNamed(name string) bool {
	return v.queues[name] != nil || v.hidden[name] != nil
}

func (s putQueue) apply(t *Topology) ([]Change, error) {
	q := s.queue
	v, err := t.vhost(q.VHost)
	if err != nil {
		return nil, err
	}
	if old := t.byID[q.ID]; old != nil && old.Hidden() && q.Hidden() && t.level >= level.Seventh {
		q = *old // only the replica count of a hidden queue can change
		q.Replicas = s.queue.Replicas
	} else if err := t.checkCopiedQueue(&q); err != nil {
		return nil, err
	}
	kind := QueueAdded
	switch old := t.byID[q.ID]; {
	case old != nil && old.Copied() && sameQueue(old, &q):
		kind, q.Group, q.move = QueueChanged, old.Group, old.move
		t.forget(old)
		t.revisions++
	case old != nil, v.hasQueueNamed(q.Name):
		return nil, cannotMirror(queueNamed(q.VHost, q.Name), "its ID or name is in use")
	}
	q.VHost, q.Arguments = v.name, t.arguments.share(q.Arguments)
	t.lastID = max(t.lastID, q.ID)
	t.keep(v, &q)
	return []Change{{Kind: kind, VHost: v.name, Queue: &q}}, nil
}

// sameQueue compares the properties that never change during the life of a queue.
func sameQueue(a, b *Queue) bool {
	return a.VHost == b.VHost && a.Name == b.Name && a.Delays == b.Delays && a.Keeps == b.Keeps && a.Type() == b.Type()
}

// checkCopiedQueue accepts an ordinary replicated queue whose arguments are valid at some level, because an upgrade keeps existing queues.
func (t *Topology) checkCopiedQueue(q *Queue) (err error) {
	r := queueNamed(q.VHost, q.Name)
	switch {
	case q.ID == 0 || q.ID > maxCounter || q.Name == "" || len(q.Name) > maxName:
		return cannotMirror(r, "its ID or name is invalid")
	case q.Replicas > 0 && t.level < level.Seventh:
		return cannotMirror(r, "its replica count needs cluster level 7")
	case q.Hidden() || !q.Copied() || q.Home != "" || q.Owner != "":
		return cannotMirror(r, "it is not an ordinary replicated queue")
	}
	for at := t.level; at >= level.First; at-- {
		invalid := checkQueueArguments(q, at)
		if invalid == nil {
			return nil
		}
		err = cmp.Or(err, invalid)
	}
	return err
}

func (s dropQueue) apply(t *Topology) ([]Change, error) {
	q := t.byID[s.id]
	if q == nil {
		return nil, nil
	}
	v := t.vhosts[q.VHost]
	if q.Hidden() {
		_, changes := t.removeExchange(v, v.exchanges[q.Delays+q.Keeps], nil)
		return changes, nil
	}
	_, changes := v.removeBindings(v.bindings.to(end{q.Name, false}), nil)
	t.forget(q)
	return append(changes, Change{Kind: QueueRemoved, VHost: v.name, Queue: q}), nil
}

func (s setAside) apply(t *Topology) ([]Change, error) {
	old := t.byID[s.id]
	if old == nil {
		return nil, nil
	}
	v := t.vhosts[old.VHost]
	if old.Hidden() || !old.Copied() || s.name == "" || len(s.name) > maxName || v.hasQueueNamed(s.name) {
		return nil, cannotMirror(queueNamed(old.VHost, old.Name), "it is hidden or not replicated, or its new name is invalid or in use")
	}
	q := &Queue{
		ID: old.ID, VHost: old.VHost, Name: s.name, Durable: true, Arguments: t.asideArguments(old), Group: old.Group, User: old.User,
		Paused: old.Paused, sinceLevel3: true, sinceLevel4: true, aside: true, move: old.move, Replicas: old.Replicas,
	}
	bindings := slices.Collect(v.bindings.to(end{old.Name, false}))
	changes, err := dropQueue{s.id}.apply(t)
	if err != nil {
		return nil, err
	}
	t.keep(v, q)
	t.revisions++
	// Watchers that index queues by name need the removal and the addition. QueueChanged brings the new settings to the queue's group.
	changes = append(changes, Change{Kind: QueueAdded, VHost: v.name, Queue: q}, Change{Kind: QueueChanged, VHost: v.name, Queue: q})
	slices.SortFunc(bindings, func(a, b *Binding) int { return cmp.Compare(a.Serial, b.Serial) })
	for _, b := range bindings {
		moved := *b
		moved.Destination = q.Name
		changes = append(changes, v.bindingChange(BindingAdded, v.link(moved)))
	}
	return changes, nil
}

// asideArguments returns the arguments that describe how q stores its messages, and where its pending dead letters go.
func (t *Topology) asideArguments(q *Queue) Arguments {
	args := make(Arguments)
	maps.Copy(args, q.Arguments)
	maps.DeleteFunc(args, func(name string, _ any) bool { return !slices.Contains(fixedArguments, name) })
	if s := t.Settings(q); s.DeadLetters {
		args[deadLetterExchange] = s.DeadLetterExchange
		if s.HasDeadLetterKey {
			args["x-dead-letter-routing-key"] = s.DeadLetterKey
		}
	}
	if len(args) == 0 {
		return nil // as after decoding
	}
	return args
}

func (s putBinding) apply(t *Topology) ([]Change, error) {
	b := s.binding
	v, x, err := t.bindingEnds(&b)
	switch {
	case err != nil:
		return nil, err
	case x == nil:
		return nil, notFound(exchangeNamed(b.VHost, b.Source))
	case !v.has(b.end()):
		return nil, notFound(b.destination())
	case b.Serial > maxCounter || v.bindings.find(&b) != nil:
		return nil, cannotMirror(exchangeNamed(b.VHost, b.Source), "a binding already exists, or its serial number is out of range")
	}
	if err := t.checkBindingOfAnyLength(v, x, b); err != nil {
		return nil, err
	}
	t.serial = max(t.serial, b.Serial)
	return []Change{v.bindingChange(BindingAdded, v.link(b))}, nil
}

func (s dropBinding) apply(t *Topology) ([]Change, error) {
	if !t.Bound(&s.binding) {
		return nil, nil
	}
	v := t.vhosts[s.binding.VHost]
	_, changes := v.removeBindings(slices.Values([]*Binding{v.bindings.find(&s.binding)}), nil)
	return changes, nil
}

func (s raiseCounters) apply(t *Topology) ([]Change, error) {
	t.lastID, t.serial, t.linkRevision = max(t.lastID, s.lastID), max(t.serial, s.serial), max(t.linkRevision, s.linkRevision)
	return nil, nil
}
