package topology

import (
	"cmp"
	"maps"
	"strings"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/errcode"
)

func (t *Topology) declareQueue(c DeclareQueue) (Result, error) {
	q := c.Queue
	v, err := t.vhost(q.VHost)
	if err != nil {
		return Result{}, err
	}
	q.Durable = q.Durable && !q.Exclusive // an exclusive queue cannot outlive its connection
	if !q.Exclusive {
		q.Owner = ""
	}
	q.Delays, q.Keeps = "", "" // only exchanges create hidden queues
	q.Paused, q.sinceLevel3 = false, t.declarationLevel(c.Legacy) >= level.Third
	q.aside, q.move, q.Replicas = false, nil, 0
	q.sinceLevel4 = t.declarationLevel(c.Legacy) >= level.Fourth
	t.Complete(&q)
	if old := v.queues[q.Name]; old != nil {
		if err := checkQueueEquivalent(old, &q, t.level); err != nil {
			return Result{}, err
		}
		return Result{Queue: old}, nil
	}
	if err := checkNewQueue(&q, c.ServerNamed, t.declarationLevel(c.Legacy)); err != nil {
		return Result{}, err
	}
	if err := t.checkQueueLimits(v, c); err != nil {
		return Result{}, err
	}
	t.lastID++
	q.ID, q.VHost, q.Arguments = t.lastID, v.name, t.arguments.share(q.Arguments)
	t.keep(v, &q)
	change := Change{Kind: QueueAdded, VHost: q.VHost, Queue: &q}
	return Result{Queue: &q, Created: true, Changes: []Change{change}}, nil
}

// Complete fills in the vhost's default queue type if the declaration has no type (compatibility row E15). It also
// removes x-name-prefix, which is not stored.
func (t *Topology) Complete(q *Queue) {
	_, prefixed := q.Arguments[namePrefix]
	kind, typed := q.Arguments[queueType]
	none := typed && (kind == "" || kind == "undefined") // some clients send these values to mean that no type is specified
	if v := t.vhosts[q.VHost]; v != nil && (!typed || none) {
		if kind = v.def.DefaultQueueType; (kind == quorum || kind == stream) && (!q.Durable || q.Exclusive || q.AutoDelete) {
			kind = "" // a quorum queue or stream cannot be transient, exclusive or auto-delete, so use classic, as RabbitMQ does
		}
		typed, none = kind != "", none || kind != ""
	}
	if !prefixed && !none {
		return
	}
	args := make(Arguments, len(q.Arguments)+1)
	maps.Copy(args, q.Arguments)
	delete(args, namePrefix)
	delete(args, queueType)
	if typed {
		args[queueType] = kind
	}
	q.Arguments = args
}

// checkNewQueue validates the declaration of a new queue.
func checkNewQueue(q *Queue, serverNamed bool, at uint64) error {
	check := checkName
	if serverNamed {
		check = checkLength
	}
	if err := check("queue", q.Name); err != nil {
		return err
	}
	if q.Name == "" {
		return refuse(ErrPreconditionFailed, "queue name cannot be empty")
	}
	if q.Exclusive && q.Owner == "" { // an exclusive queue without an owner would never be deleted
		return refuse(ErrPreconditionFailed, "exclusive %v has no owner", queueNamed(q.VHost, q.Name))
	}
	if serverNamed && q.Type() == stream {
		return refuse(ErrPreconditionFailed, "Cannot declare a server-named queue for type rabbit_stream_queue")
	}
	return cmp.Or(checkQueueArguments(q, at), checkGroupKey(q, at), checkDeduplication(q.Arguments, false, queueNamed(q.VHost, q.Name), at))
}

// CheckQueueEquivalent compares an existing queue with its redeclaration. For an exclusive queue, declared.Owner is the
// declaring connection.
func CheckQueueEquivalent(old, declared *Queue) error {
	return checkQueueEquivalent(old, declared, level.Known)
}

func checkQueueEquivalent(old, declared *Queue, at uint64) error {
	r := queueNamed(old.VHost, old.Name)
	if old.Exclusive != declared.Exclusive || (old.Exclusive && old.Owner != declared.Owner) {
		return locked(r)
	}
	if durable := declared.Durable && !declared.Exclusive; durable != old.Durable {
		return inequivalent("durable", r, quoted(durable), quoted(old.Durable))
	}
	if declared.AutoDelete != old.AutoDelete {
		return inequivalent("auto_delete", r, quoted(declared.AutoDelete), quoted(old.AutoDelete))
	}
	for _, s := range setting.Compared(old.Arguments, at) {
		err := checkArgumentEquivalent(s.Name(), r, old.Arguments, declared.Arguments)
		if err == nil {
			continue
		}
		if at < level.Second && checkQueueEquivalent(old, declared, level.Second) == nil {
			return untilUpgraded(err, "ignoring this difference", at)
		}
		return err
	}
	return checkOwnArgumentsEquivalent(old, declared, at)
}

// CheckRelaxed is like CheckQueueEquivalent, but lets a client redeclare a quorum queue as classic. In that case, only the properties
// common to both types are compared, as in RabbitMQ.
func CheckRelaxed(old, declared *Queue) error {
	if old.Type() != quorum || declared.Type() != classic {
		return CheckQueueEquivalent(old, declared)
	}
	if err := CheckExclusive(old, declared.Owner); err != nil {
		return err
	}
	for _, s := range setting.RelaxedOrder {
		if err := checkArgumentEquivalent(s.Name(), queueNamed(old.VHost, old.Name), old.Arguments, declared.Arguments); err != nil {
			return err
		}
	}
	return checkOwnArgumentsEquivalent(old, declared, level.Known)
}

// CheckExclusive refuses a queue that belongs to another connection.
func CheckExclusive(q *Queue, connection string) error {
	if q.Exclusive && q.Owner != connection {
		return locked(queueNamed(q.VHost, q.Name))
	}
	return nil
}

func locked(r resource) error {
	return errcode.Locked.Wrap(refuse(ErrResourceLocked, "cannot obtain exclusive access to locked %v. It could be originally declared on "+
		"another connection or the exclusive property value does not match that of the original declaration.", r))
}

func (t *Topology) deleteQueue(c DeleteQueue) (Result, error) {
	v, err := t.vhost(c.VHost)
	if err != nil {
		return Result{}, err
	}
	q := v.queues[c.Name]
	if q == nil || (c.ID != 0 && c.ID != q.ID) {
		return Result{}, nil
	}
	if c.Connection != "" {
		if err := CheckExclusive(q, c.Connection); err != nil {
			return Result{}, err
		}
	}
	return Result{Queue: q, Changes: t.removeQueue(q, nil)}, nil
}

func (t *Topology) deleteOwned(c DeleteOwned) (Result, error) {
	var changes []Change
	for _, q := range t.owned.sorted(c.Owner) {
		changes = t.removeQueue(q, changes)
	}
	return Result{Changes: changes}, nil
}

func (t *Topology) dropTransient(c DropTransient) (Result, error) {
	var changes []Change
	for _, q := range t.homes.sorted(c.Home) {
		if q.HomeEpoch < c.BeforeEpoch {
			changes = t.removeQueue(q, changes)
		}
	}
	return Result{Changes: markLost(changes)}, nil
}

func markLost(changes []Change) []Change {
	for i, c := range changes {
		changes[i].Lost = c.Kind == QueueRemoved || c.Kind == ExchangeRemoved
	}
	return changes
}

// removeQueue removes q, its bindings, and any auto-delete exchanges that are left without bindings.
func (t *Topology) removeQueue(q *Queue, changes []Change) []Change {
	v := t.vhosts[q.VHost]
	sources, changes := v.removeBindings(v.bindings.to(end{q.Name, false}), changes)
	t.forget(q)
	changes = append(changes, Change{Kind: QueueRemoved, VHost: q.VHost, Queue: q})
	return t.autoDelete(v, sources, changes)
}

// keep adds a queue to all indexes.
func (t *Topology) keep(v *vhost, q *Queue) {
	v.edits++
	if q.Hidden() {
		v.hidden[q.Name] = q
	} else {
		v.queues[q.Name] = q
		v.sorted.ReplaceOrInsert(q)
		v.policies.effective.store(q, v.policies.ofQueue(q))
		t.outdatePrepared(v, q)
		if IsReplyQueue(q.Name) {
			v.replies++
		} else {
			t.used.queues++
		}
	}
	t.index(q)
	if rest := t.deletion.restFor(v); rest != nil {
		rest.index(q)
	}
}

// forget removes a queue from all indexes.
func (t *Topology) forget(q *Queue) {
	v := t.vhosts[q.VHost]
	v.edits++
	if q.Hidden() {
		delete(v.hidden, q.Name)
	} else {
		delete(v.queues, q.Name)
		v.sorted.Delete(q)
		v.policies.leave(q)
		t.outdatePrepared(v, q)
		if IsReplyQueue(q.Name) {
			v.replies--
		} else {
			t.used.queues--
		}
	}
	t.unindex(q)
	if rest := t.deletion.restFor(v); rest != nil {
		rest.unindex(q)
	}
}

const (
	// TailArgument is the queue argument that requests a tail queue. Its value is the name of an exchange. A tail queue receives copies of
	// the messages that clients publish to that exchange. It has no binding, so it does not affect routing.
	TailArgument = "x-tail-exchange"
	// TailPrefix starts the name of a tail queue. The rest of the name has no hyphen. Clients cannot create such a name: "amq." is
	// reserved, and a name generated from x-name-prefix always has a hyphen.
	TailPrefix = "amq.tail."
)

// Tails returns the exchange that q tails. ok is false if q is not a tail queue.
func (q *Queue) Tails() (exchange string, ok bool) {
	if !q.Exclusive || !strings.HasPrefix(q.Name, TailPrefix) || strings.Contains(q.Name, "-") {
		return "", false
	}
	exchange, ok = q.Arguments[TailArgument].(string)
	return exchange, ok
}
