package topology

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
)

// ErrMirrorConflict means that a standby and its primary use the same queue ID for different queues.
var ErrMirrorConflict = errors.New("a queue of the standby is not the one that the primary has under its ID")

const (
	maxMirrorSteps = 1024      // steps in a batch
	maxMirrorBytes = 256 << 10 // size of a batch; a single step may exceed it
	asidePrefix    = "amq.kept."
)

// MirrorOptions are the inputs of PlanMirror, besides the definitions.
type MirrorOptions struct {
	Shift int64 // a queue's ID on the standby minus its ID on the primary
	// Remove applies all changes. Otherwise the plan postpones those that could lose a message that the standby already has: removals of
	// virtual hosts, replicated queues, exchanges and bindings, and the policies and queue arguments that could discard more. A queue is
	// renamed if the primary needs its name. A new exchange with a hidden queue gets a temporary name if its own is still in use.
	Remove bool
	// Place chooses the standby's group for a new queue. The argument belongs to the primary's definitions.
	Place func(*Queue) (group uint64, err error)
	// Replicas, if set, returns Queue.Replicas for the copy, in the given group, of a queue of the primary.
	Replicas func(q *Queue, group uint64) int
	// Risky, if set, is called if the plan cannot postpone a change that could lose a message, because the earlier settings could too.
	Risky func()
}

// MirrorBatch is the content of one log entry.
type MirrorBatch struct {
	Steps []byte  // for ApplyMirror
	Added Command // declares the last queue, exchange or binding that the steps add, for a check of the memory budget; may be nil
}

// PlanMirror returns the batches that make a standby's definitions equal to its primary's, and reports whether changes were postponed.
// There are no batches if there is no difference. It modifies both arguments, so they must be private copies.
func PlanMirror(standby, primary *Topology, o MirrorOptions) (batches []MirrorBatch, kept bool, err error) {
	p := &mirrorPlan{MirrorOptions: o, have: standby, want: primary}
	p.postponedRoutes, p.postponedPolicies = make(map[postponedRoute]bool), make(map[string]bool)
	last := int64(primary.lastID) + o.Shift
	if primary.lastID > maxCounter || (o.Shift > 0 && last < 0) {
		return nil, false, refuse(ErrPreconditionFailed, "the primary's last queue ID, %d, is out of range", primary.lastID)
	}
	deleted := p.matchVHosts()
	p.matchPendingExchanges()
	p.removeQueues()
	for _, name := range primary.VHosts() {
		if p.err == nil {
			p.removeRoutes(standby.vhosts[name], primary.vhosts[name])
			p.matchPolicies(standby.vhosts[name], primary.vhosts[name])
		}
	}
	p.matchParameters()
	p.putQueues()
	for _, name := range primary.VHosts() {
		p.putRoutes(name)
	}
	for _, name := range deleted {
		if o.Remove {
			p.add(dropVHost{name})
		} else {
			p.kept = true
		}
	}
	if c := (raiseCounters{queue.ID(max(last, 0)), primary.serial, primary.linkRevision}); c.lastID > standby.lastID ||
		c.serial > standby.serial || c.linkRevision > standby.linkRevision {
		p.add(c)
	}
	if p.err != nil {
		return nil, false, p.err
	}
	return p.batches, p.kept, nil
}

// mirrorPlan applies each step to its copy of the standby's definitions. It therefore sees the side effects of earlier steps, and finds
// an invalid step before any is committed.
type mirrorPlan struct {
	MirrorOptions
	have, want *Topology
	batches    []MirrorBatch
	steps      int // in the last batch
	kept       bool
	err        error // the first error; no steps are added after it

	postponedRoutes   map[postponedRoute]bool
	postponedPolicies map[string]bool // by virtual host
}

// postponedRoute is a binding whose removal is postponed, or with serial number 0, such an exchange.
type postponedRoute struct {
	vhost, exchange string
	serial          uint64
}

func encodeStep(s mirrorStep) []byte {
	var w writer
	s.encode(&w)
	return w.buf
}

func sameStep(a, b mirrorStep) bool { return bytes.Equal(encodeStep(a), encodeStep(b)) }

func (p *mirrorPlan) add(s mirrorStep) {
	if p.err != nil {
		return
	}
	encoded := encodeStep(s)
	if _, p.err = p.have.ApplyMirror(encoded); p.err != nil {
		return
	}
	if n := len(p.batches); n == 0 || p.steps == maxMirrorSteps || len(p.batches[n-1].Steps)+len(encoded) > maxMirrorBytes {
		p.batches, p.steps = append(p.batches, MirrorBatch{}), 0
	}
	batch := &p.batches[len(p.batches)-1]
	batch.Steps = append(batch.Steps, encoded...)
	p.steps++
	switch s := s.(type) {
	case putQueue:
		batch.Added = DeclareQueue{Queue: s.queue}
	case putExchange:
		batch.Added = DeclareExchange{Exchange: s.exchange}
	case putBinding:
		batch.Added = Bind{Binding: s.binding}
	}
}

// localID converts an ID of the primary. An ID that the shift takes out of range becomes 0 or exceeds maxCounter, and is refused later.
func (p *mirrorPlan) localID(id queue.ID) queue.ID {
	if id == 0 {
		return 0
	}
	return id + queue.ID(p.Shift)
}

// matchVHosts adds and updates virtual hosts. It returns those that the primary lacks, and adds them to p.want, empty but with their
// policies, so that the other steps clear them like any other.
func (p *mirrorPlan) matchVHosts() (deleted []string) {
	for _, name := range p.want.VHosts() {
		have, want := p.have.vhosts[name], p.want.vhosts[name]
		if have == nil || !have.def.same(want.def) || !maps.Equal(have.limits, want.limits) {
			p.add(putVHost{*want.def, want.limits})
		}
	}
	for _, name := range p.have.VHosts() {
		if have := p.have.vhosts[name]; p.want.vhosts[name] == nil {
			deleted = append(deleted, name)
			p.want.addVHost(*have.def, nil)
			p.want.vhosts[name].policies = policies{user: have.policies.user, operator: have.policies.operator}
		}
	}
	return deleted
}

// removeQueues deletes or keeps the queues that the primary lacks.
func (p *mirrorPlan) removeQueues() {
	for _, id := range slices.Sorted(maps.Keys(p.have.byID)) {
		q, want := p.have.byID[id], p.want.byID[id-queue.ID(p.Shift)]
		switch {
		case !q.Copied(), want == nil && p.Remove:
			p.add(dropQueue{id})
		case want == nil:
			p.kept = true
			if p.want.vhosts[q.VHost].hasQueueNamed(q.Name) {
				p.add(setAside{id, p.asideName(q)})
			}
		case !sameQueue(q, want):
			p.conflict(queueNamed(q.VHost, q.Name))
		}
	}
}

func (p *mirrorPlan) conflict(r resource) {
	p.err = cmp.Or(p.err, fmt.Errorf("%v: %w", r, ErrMirrorConflict))
}

// asideName returns a name that neither cluster uses, such as amq.kept.17.orders.
func (p *mirrorPlan) asideName(q *Queue) string {
	return unusedName(asidePrefix, q.ID, q.Name, func(name string) bool {
		return p.have.vhosts[q.VHost].hasQueueNamed(name) || p.want.vhosts[q.VHost].hasQueueNamed(name)
	})
}

func unusedName(prefix string, first queue.ID, base string, used func(string) bool) string {
	for n := first; ; n++ {
		name := fmt.Sprintf("%s%d.%s", prefix, n, base)
		if len(name) > maxName {
			name = strings.ToValidUTF8(name[:maxName], "")
		}
		if !used(name) {
			return name
		}
	}
}

// localExchange returns the step that creates one of the primary's exchanges, without a group.
func (p *mirrorPlan) localExchange(x *Exchange) putExchange {
	s := putExchange{exchange: *x}
	s.exchange.DelayQueue, s.exchange.HistoryQueue = p.localID(x.DelayQueue), p.localID(x.HistoryQueue)
	return s
}

// removeRoutes removes the exchanges and bindings that differ from the primary's. All removals precede the additions, because the routing
// table tells the bindings of an exchange apart by their serial numbers, which two bindings can swap.
func (p *mirrorPlan) removeRoutes(have, want *vhost) {
	for _, x := range p.have.Exchanges(have.name) {
		switch w := want.exchanges[x.Name]; {
		case w != nil && sameStep(putExchange{exchange: *x}, p.localExchange(w)):
		case x.KeepsMessages() && p.want.byID[(x.DelayQueue|x.HistoryQueue)-queue.ID(p.Shift)] != nil:
			p.conflict(exchangeNamed(x.VHost, x.Name))
		case p.Remove:
			p.add(dropExchange{x.VHost, x.Name})
		default:
			p.postponedRoutes[postponedRoute{x.VHost, x.Name, 0}], p.kept = true, true
		}
	}
	for _, b := range p.have.Bindings(have.name) {
		switch w := want.bindings.find(b); {
		case w != nil && w.Serial == b.Serial:
		case p.Remove:
			p.add(dropBinding{*b})
		default:
			p.postponedRoutes[postponedRoute{b.VHost, b.Source, b.Serial}], p.kept = true, true
		}
	}
}

func (p *mirrorPlan) matchPolicies(have, want *vhost) {
	var changes []policyChange
	for _, operator := range [...]bool{false, true} {
		old, now := have.policies.rules(operator), want.policies.rules(operator)
		for _, one := range now.sorted() {
			if was := old.byName[one.Name]; was == nil || !samePolicy(was, one) {
				changes = append(changes, policyChange{operator: operator, policy: *one})
			}
		}
		for _, one := range old.sorted() {
			if now.byName[one.Name] == nil {
				changes = append(changes, policyChange{operator: operator, clear: true, policy: policy.Policy{Name: one.Name}})
			}
		}
	}
	if all := len(changes); all > 0 && !p.Remove {
		var risky bool
		if changes, risky = earlyPolicies(have, want, changes); len(changes) < all {
			p.postponedPolicies[have.name], p.kept = true, true
		}
		p.noteRisk(risky)
	}
	p.addPolicies(have.name, changes)
}

func (p *mirrorPlan) noteRisk(risky bool) {
	if risky && p.Risky != nil {
		p.Risky()
	}
}

// addPolicies adds one step for all changes, or several if they do not fit in a batch.
func (p *mirrorPlan) addPolicies(vhost string, changes []policyChange) {
	switch s := (changePolicies{vhost, changes}); {
	case len(changes) > 1 && len(encodeStep(s)) > maxMirrorBytes:
		p.addPolicies(vhost, changes[:len(changes)/2])
		p.addPolicies(vhost, changes[len(changes)/2:])
	case len(changes) > 0:
		p.add(s)
	}
}

func (p *mirrorPlan) matchParameters() {
	put := func(t *Topology, one Parameter) putParameter {
		link, _ := t.Link(one.VHost, one.Component, one.Name)
		return putParameter{one, link}
	}
	for _, one := range p.have.copiedParameters() {
		if _, wanted := p.want.parameters[one.key()]; !wanted {
			p.add(dropParameter{one.key()})
		}
	}
	for _, one := range p.want.copiedParameters() {
		if old, known := p.have.parameters[one.key()]; !known || !sameStep(put(p.have, old), put(p.want, one)) {
			p.add(put(p.want, one))
		}
	}
}

// putQueues adds and updates queues, and adds the exchanges that have a hidden queue. It goes by ascending ID, because each new queue
// raises the last ID, and a queue group drops a queue that is undefined although its ID is not above that.
func (p *mirrorPlan) putQueues() {
	for _, id := range slices.Sorted(maps.Keys(p.want.byID)) {
		if p.err != nil {
			return
		}
		want, old := p.want.byID[id], p.have.byID[p.localID(id)]
		q := *want
		q.ID, q.Home, q.HomeEpoch, q.Owner, q.move, q.Replicas = p.localID(id), "", 0, "", nil, 0
		if old != nil {
			q.Group, q.move, q.Replicas = old.Group, old.move, old.Replicas
		} else {
			q.Group, p.err = p.Place(want)
		}
		if p.Replicas != nil {
			q.Replicas = p.Replicas(want, q.Group)
		}
		switch {
		case old == nil && q.Hidden():
			s := p.localExchange(p.want.Exchange(q.VHost, q.Delays+q.Keeps))
			s.group = q.Group
			p.add(s)
		case old != nil && q.Hidden() && q.Replicas != old.Replicas:
			p.add(putQueue{q})
		case old != nil && (q.Hidden() || sameStep(putQueue{*old}, putQueue{q})):
		case old == nil, p.Remove, !p.postponedPolicies[q.VHost] && harmless(p.have.Settings(old), p.have.Settings(&q)):
			p.add(putQueue{q})
		case discardsMore(p.have.Settings(old), p.have.Settings(&q)):
			p.noteRisk(!harmless(p.have.Settings(old), p.have.Settings(&q)))
			p.add(putQueue{q})
		default:
			p.kept = true
		}
	}
}

func (p *mirrorPlan) putRoutes(vhost string) {
	for _, x := range p.want.Exchanges(vhost) {
		if p.have.Exchange(vhost, x.Name) == nil {
			p.add(p.localExchange(x))
		}
	}
	for b := range p.want.vhosts[vhost].bindings.all {
		waits := p.postponedRoutes[postponedRoute{vhost, b.Source, 0}] || p.postponedRoutes[postponedRoute{vhost, b.Source, b.Serial}]
		if !waits && !p.have.Bound(b) {
			p.add(putBinding{*b})
		}
	}
}
