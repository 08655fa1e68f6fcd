package topology

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/warrenmq/warren/internal/ordered"
	"github.com/warrenmq/warren/internal/varint"
)

// snapshotVersion is the first byte of a snapshot.
const snapshotVersion = 1

// AppendSnapshot appends the whole state to dst. The snapshot starts with the format version, the last queue ID and the last serial number.
// Each vhost follows, with its limits, policies, exchanges, queues and bindings. The parameters, the skipped IDs and the links come
// last. All lists are sorted.
func (t *Topology) AppendSnapshot(dst []byte) []byte { return t.outline(t.Parameters()).append(dst) }

// PrepareSnapshot returns a function that appends a snapshot of the current state, and that may run while later commands are applied. The
// cost of PrepareSnapshot does not depend on the number of queues and bindings. It may run concurrently with reads, but not with itself.
func (t *Topology) PrepareSnapshot() func(dst []byte) []byte {
	return t.outline(t.Parameters()).detach().append
}

// snapshotOutline is a snapshot in which everything is encoded except the queues and the bindings.
type snapshotOutline struct {
	head   []byte // the version and the counters of IDs and serial numbers
	vhosts []vhostOutline

	parameters, skips, links []byte
}

type vhostOutline struct {
	head     []byte // the bytes between the previous vhost's bindings and this vhost's queues
	hidden   []*Queue
	queues   ordered.Tree[*Queue]
	bindings ordered.Tree[*indexedBinding]
}

// detach makes the outline independent of later commands.
func (s snapshotOutline) detach() snapshotOutline {
	for i, v := range s.vhosts {
		s.vhosts[i].queues, s.vhosts[i].bindings = v.queues.Clone(), v.bindings.Clone() // copy-on-write
	}
	return s
}

func (s snapshotOutline) append(dst []byte) []byte {
	w := &writer{buf: append(dst, s.head...)}
	for _, v := range s.vhosts {
		w.buf = append(w.buf, v.head...)
		w.uint(uint64(len(v.hidden) + v.queues.Len()))
		for _, q := range v.hidden {
			w.queue(q)
		}
		for q := range v.queues.Ascend {
			w.queue(q)
		}
		w.uint(uint64(v.bindings.Len()))
		for b := range v.bindings.Ascend {
			w.binding(&b.Binding)
		}
	}
	return append(append(append(w.buf, s.parameters...), s.skips...), s.links...)
}

func (t *Topology) outline(parameters []Parameter) (s snapshotOutline) {
	w := &writer{buf: []byte{snapshotVersion}}
	w.uint(uint64(t.lastID))
	w.uint(t.serial)
	s.head, w.buf = w.buf, nil
	w.uint(uint64(len(t.vhosts)))
	for _, name := range slices.Sorted(maps.Keys(t.vhosts)) {
		v := t.vhosts[name]
		w.vhost(v.def)
		w.limits(v.limits)
		for _, operator := range [...]bool{false, true} {
			list := t.Policies(name, operator)
			w.uint(uint64(len(list)))
			for _, p := range list {
				w.policy(p)
			}
		}
		exchanges := t.Exchanges(name)
		w.uint(uint64(len(exchanges)))
		for _, x := range exchanges {
			w.exchange(x)
		}
		s.vhosts, w.buf = append(s.vhosts, vhostOutline{w.buf, sortedQueues(v.hidden), v.sorted, v.bindings.bySource}), nil
	}
	w.uint(uint64(len(parameters)))
	for i := range parameters {
		w.parameter(&parameters[i])
	}
	s.parameters, s.skips, w.buf = w.buf, t.skips.encode(), nil
	t.appendLinks(w, parameters)
	s.links = w.buf
	return s
}

// RestoreTopology builds a Topology from a snapshot. It rejects malformed or inconsistent snapshots.
func RestoreTopology(snapshot []byte) (*Topology, error) {
	r := &reader{in: varint.NewReader(snapshot)}
	if v := r.byte(); r.err == nil && v != snapshotVersion {
		return nil, fmt.Errorf("topology: snapshot has format version %d, but this node supports version %d", v, snapshotVersion)
	}
	t := empty()
	t.lastID, t.serial = r.id(), r.uint(math.MaxUint64)
	for range r.count() {
		t.restoreVHost(r)
		if r.err != nil {
			return nil, r.err
		}
	}
	t.restoreParameters(r)
	t.restoreSkips(r)
	t.restoreLinks(r)
	if err := r.end(); err != nil {
		return nil, err
	}
	return t, nil
}

func (t *Topology) restoreVHost(r *reader) {
	def := r.vhost()
	if t.vhosts[def.Name] != nil {
		r.fail("vhost twice")
		return
	}
	v := t.newVHost(def)
	v.limits = r.limits()
	for _, operator := range [...]bool{false, true} {
		for range r.count() {
			p := r.policy()
			if !v.policies.add(operator, &p) {
				r.fail("policy twice")
				return
			}
		}
	}
	v.policies.rank(t.level)
	t.restoreExchanges(v, r)
	t.restoreQueues(v, r)
	t.restoreBindings(v, r)
}

func (t *Topology) restoreExchanges(v *vhost, r *reader) {
	for range r.count() {
		x := r.exchange(v.name)
		if v.exchanges[x.Name] != nil || x.Serial > t.serial {
			r.fail("exchange twice or out of range")
			return
		}
		x.alternate, x.hasAlternate = v.policies.alternate(&x)
		x.deduplication = v.exchangeDeduplication(&x)
		t.keepExchange(v, &x)
	}
}

func (t *Topology) restoreQueues(v *vhost, r *reader) {
	for range r.count() {
		q := r.queue(v.name)
		if q.ID == 0 || q.ID > t.lastID || t.byID[q.ID] != nil || v.queues[q.Name] != nil || v.hidden[q.Name] != nil {
			r.fail("queue twice or out of range")
			return
		}
		if q.Hidden() && !v.owns(&q) {
			r.fail("hidden queue without its exchange")
			return
		}
		q.Arguments = t.arguments.share(q.Arguments)
		t.keep(v, &q)
	}
	for _, x := range v.exchanges {
		if q := t.hiddenQueue(x); x.KeepsMessages() != (q != nil) || (x.DelayQueue|x.HistoryQueue != 0 && (q == nil || q.Keeps+q.Delays != x.Name)) {
			r.fail("exchange without its hidden queue")
		}
	}
}

// owns reports whether the hidden queue q and its owning exchange refer to each other.
func (v *vhost) owns(q *Queue) bool {
	if q.Delays != "" {
		x := v.exchanges[q.Delays]
		return q.Keeps == "" && x != nil && x.Type == Delayed && x.DelayQueue == q.ID && x.HistoryQueue == 0
	}
	x := v.exchanges[q.Keeps]
	return x != nil && x.Type == RecentHistory && x.HistoryQueue == q.ID && x.DelayQueue == 0
}

func (t *Topology) restoreBindings(v *vhost, r *reader) {
	for i := range r.count() {
		b := r.binding(v.name)
		if v.exchanges[b.Source] == nil || !v.has(b.end()) || b.Serial > t.serial {
			r.fail("binding out of range or without its ends")
			return
		}
		if v.exchanges[b.Source].RoutingType() == JMSTopic && checkSelector(&b) != nil {
			r.fail("binding with an invalid JMS selector")
			return
		}
		v.link(b)
		if v.bindings.len() != i+1 {
			r.fail("binding twice")
			return
		}
	}
}
