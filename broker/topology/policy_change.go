package topology

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/policy"
)

const (
	// maxOutdated is the number of queues that may change between Prepare and Apply. Beyond it, Apply starts from scratch.
	maxOutdated = 64
	// maxComparisons limits the memory of a settingsComparer.
	maxComparisons = 1024
	// compileWork is the Work of validating and compiling a policy.
	compileWork = 64
	// settingsWork is the Work of resolving a queue's settings.
	settingsWork = 8
	// policiesPerWork is the number of policies that a name is matched against in one unit of Work. Most fail at their prefix.
	policiesPerWork = 4
	// copiedPerWork is the number of compiled policies that are copied in one unit of Work.
	copiedPerWork = 32
)

func (t *Topology) preparePolicy(c Command) bool {
	r, err := t.checkPolicyCommand(c)
	if err != nil || r.changesNothing() {
		return false // Apply returns the error
	}
	p := t.planReplacement(r)
	if t.worthCopying(len(p.moves), len(r.v.policies.effective)) {
		p.effective = maps.Clone(r.v.policies.effective)
		t.storeMoves(&p.effective, p.moves)
		p.changes = changesOf(p)
	}
	t.prepared = p
	return true
}

// replacement adds, changes or removes one policy, so old or now may be nil.
type replacement struct {
	v        *vhost
	operator bool
	old, now *policy.Policy
}

func (r replacement) changesNothing() bool { return samePolicy(r.old, r.now) }

func (r replacement) concernsExchanges() bool {
	return (r.old != nil && r.old.ApplyTo.Selects(policy.Exchange)) || (r.now != nil && r.now.ApplyTo.Selects(policy.Exchange))
}

// policyPlan is a replacement with its effects on the queues. Computing it only reads the definitions.
type policyPlan struct {
	replacement
	set      policy.Set // the policies after the change
	added    policy.Set // only the new policy
	both     policy.Set // the old and the new policy; objects that neither matches cannot change
	comparer settingsComparer
	moves    []move   // sorted by queue name
	outdated []*Queue // the queues that were added, revised or removed after moves was computed

	// Prepare sets these fields if there are many moves.
	effective effectiveByQueue // the vhost's effective policies after the change
	changes   []Change         // the result of changesOf; nil if it is outdated
}

// move gives a queue other effective policies.
type move struct {
	queue   *Queue
	to      effectivePolicies
	changed bool // whether the queue's settings change
}

func (t *Topology) planReplacement(r replacement) *policyPlan {
	p := &policyPlan{replacement: r, comparer: settingsComparer{t: t}}
	current := r.v.policies.rules(r.operator)
	p.set, p.added = current.set.Replace(t.level, r.old, r.now), policy.Set{}.Replace(t.level, nil, r.now)
	p.both = p.added.Replace(t.level, nil, r.old)
	t.work += compileWork + uint64(len(current.byName)/copiedPerWork)
	for q := range r.v.queuesWithPrefix(p.both.Prefix()) {
		if m, ok := t.moveOf(p, q); ok {
			p.moves = append(p.moves, m)
		}
	}
	return p
}

// moveOf returns false if q keeps its effective policies. Unless q loses the old policy or one inherits, only the new policy can take over.
func (t *Topology) moveOf(p *policyPlan, q *Queue) (move, bool) {
	t.work++
	from := p.v.policies.effective[q.ID]
	to := from
	winner := &to.user
	if p.operator {
		winner = &to.operator
	}
	loses := p.old != nil && (*winner).Includes(p.old.Name)
	gains := p.now != nil && (*winner).Blocker(p.now) == nil && p.added.Match(q.kind(), q.Name) != nil
	switch {
	case q.aside:
	case loses, gains && (p.now.Inherits() || (*winner).Inherits()):
		t.work += uint64(len(p.v.policies.rules(p.operator).byName) / policiesPerWork)
		*winner = p.v.policies.merger.Match(p.set, q.kind(), q.Name)
	case gains:
		*winner = p.now
	}
	if to == from {
		return move{}, false
	}
	return move{q, to, p.comparer.differ(q, from, to)}, true
}

// outdatePrepared must be called when an ordinary queue is added, revised or removed.
func (t *Topology) outdatePrepared(v *vhost, q *Queue) {
	switch p := t.prepared; {
	case p == nil || p.v != v:
	case len(p.outdated) == maxOutdated:
		t.prepared = nil
	default:
		p.outdated = append(p.outdated, q)
	}
}

// takePlan returns the effects of r on the current queues. It uses the result of Prepare if that is for r.
func (t *Topology) takePlan(r replacement) *policyPlan {
	p := t.prepared
	t.prepared = nil
	if p == nil || p.v != r.v || p.operator != r.operator || p.old != r.old || !samePolicy(p.now, r.now) {
		return t.planReplacement(r)
	}
	for _, old := range p.outdated {
		name := old.Name
		p.changes = nil
		delete(p.effective, old.ID)
		i, found := slices.BinarySearchFunc(p.moves, name, func(m move, name string) int { return strings.Compare(m.queue.Name, name) })
		if found {
			p.moves = slices.Delete(p.moves, i, i+1)
		}
		if q := p.v.queues[name]; q != nil {
			to := p.v.policies.effective[q.ID]
			if m, ok := t.moveOf(p, q); ok {
				p.moves, to = slices.Insert(p.moves, i, m), m.to
			}
			if p.effective != nil {
				p.effective.store(q, to)
			}
		}
	}
	return p
}

// changePolicy applies SetPolicy or ClearPolicy.
func (t *Topology) changePolicy(c Command) (Result, error) {
	r, err := t.checkPolicyCommand(c)
	if err != nil || r.changesNothing() {
		return Result{}, err
	}
	p, v := t.takePlan(r), r.v
	rules := v.policies.rules(p.operator)
	if p.old != nil {
		delete(rules.byName, p.old.Name)
	}
	if p.now != nil {
		v.policies.add(p.operator, p.now)
	}
	rules.set = p.set
	t.revisions++
	if p.effective != nil {
		v.policies.effective = p.effective
	} else {
		t.storeMoves(&v.policies.effective, p.moves)
	}
	if p.changes == nil {
		p.changes = changesOf(p)
	}
	if !r.concernsExchanges() {
		return Result{Changes: p.changes}, nil
	}
	affected := func(x *Exchange) bool { return p.both.Match(policy.Exchange, x.Name) != nil }
	return Result{Changes: t.rematchExchanges(v, affected, p.changes)}, nil
}

func (t *Topology) storeMoves(effective *effectiveByQueue, moves []move) {
	for _, m := range moves {
		effective.store(m.queue, m.to)
	}
	t.work += uint64(len(moves))
}

// changesOf lists the changes of the queues. A long list has room for those of the exchanges, so that appending them does not copy it.
func changesOf(p *policyPlan) []Change {
	room := 1 + len(p.moves)
	if len(p.moves) > maxInPlace && p.concernsExchanges() {
		room += len(p.v.exchanges)
	}
	changes := append(make([]Change, 0, room), Change{Kind: PoliciesChanged, VHost: p.v.name})
	for _, m := range p.moves {
		if m.changed {
			changes = append(changes, Change{Kind: QueueChanged, VHost: p.v.name, Queue: m.queue})
		}
	}
	return changes
}

// policiesChanged compiles all policies of a vhost, recomputes the effective policies of all its objects, and returns the resulting changes.
func (t *Topology) policiesChanged(v *vhost) []Change {
	t.prepared = nil
	v.policies.rank(t.level)
	t.revisions++
	count := len(v.policies.user.byName) + len(v.policies.operator.byName)
	t.work += uint64(count*compileWork + len(v.queues)*(1+count/policiesPerWork))
	changes, comparer := []Change{{Kind: PoliciesChanged, VHost: v.name}}, settingsComparer{t: t}
	for q := range v.sorted.Ascend {
		from, to := v.policies.effective[q.ID], v.policies.ofQueue(q)
		if from == to {
			continue
		}
		v.policies.effective.store(q, to)
		if comparer.differ(q, from, to) {
			changes = append(changes, Change{Kind: QueueChanged, VHost: v.name, Queue: q})
		}
	}
	return t.rematchExchanges(v, func(*Exchange) bool { return true }, changes)
}

// rematchExchanges applies the compiled policies to the affected exchanges, and appends the changes in the order of their names.
func (t *Topology) rematchExchanges(v *vhost, affected func(*Exchange) bool, changes []Change) []Change {
	t.work += uint64(len(v.exchanges))
	first := len(changes)
	for _, x := range v.exchanges {
		if !affected(x) {
			continue
		}
		name, ok := v.policies.alternate(x)
		deduplication := v.exchangeDeduplication(x)
		if name == x.alternate && ok == x.hasAlternate && deduplication == x.deduplication {
			continue
		}
		now := *x // copy, because readers may still hold the old value
		now.alternate, now.hasAlternate, now.deduplication = name, ok, deduplication
		v.edits++
		v.exchanges[x.Name] = &now
		changes = append(changes, Change{Kind: ExchangeChanged, VHost: v.name, Exchange: &now})
	}
	slices.SortFunc(changes[first:], func(a, b Change) int { return strings.Compare(a.Exchange.Name, b.Exchange.Name) })
	return changes
}

// settingsComparer finds out whether other policies change a queue's settings. Resolving settings is slow, and most queues have the same
// arguments and policies as many others, so it remembers its results.
type settingsComparer struct {
	t     *Topology
	known map[comparison]bool
}

// comparison holds everything that decides whether the settings differ. See Queue.inputs.
type comparison struct {
	from, to                        effectivePolicies
	arguments                       any // the address of the table, which equal tables usually share; see sharedArguments
	sinceLevel3, sinceLevel4, aside bool
}

func (c *settingsComparer) differ(q *Queue, from, to effectivePolicies) bool {
	key := comparison{from: from, to: to, sinceLevel3: q.sinceLevel3, sinceLevel4: q.sinceLevel4, aside: q.aside}
	if len(q.Arguments) > 0 {
		key.arguments = reflect.ValueOf(q.Arguments).UnsafePointer()
	}
	differ, known := c.known[key]
	if known {
		return differ
	}
	c.t.work += 2 * settingsWork
	differ = q.settings(c.t.level, from) != q.settings(c.t.level, to)
	if c.known == nil || len(c.known) == maxComparisons {
		c.known = make(map[comparison]bool)
	}
	c.known[key] = differ
	return differ
}
