package topology

import (
	"math"

	"github.com/warrenmq/warren/broker/internal/before/policy"
	"github.com/warrenmq/warren/broker/queue"
)

// The kinds of mirror steps. Numbers are never reused.
const (
	stepPutVHost = iota + 1
	stepDropVHost
	stepChangePolicies
	stepPutParameter
	stepDropParameter
	stepPutExchange
	stepDropExchange
	stepPutQueue
	stepDropQueue
	stepSetAside
	stepPutBinding
	stepDropBinding
	stepRaiseCounters
	stepRenameExchange
)

// maxCounter limits the IDs, serial numbers and revisions in mirror steps, so that no counter can wrap around after a promotion.
const maxCounter = math.MaxInt64

// mirrorStep puts or removes one exact object. Unlike a Command, it assigns no numbers, ignores limits and auto-deletes nothing. A step
// that fails changes nothing, and removing a missing object is not an error.
type mirrorStep interface {
	encode(w *writer)
	apply(t *Topology) ([]Change, error)
}

type (
	putVHost struct {
		def    VHost
		limits map[string]int64
	}
	dropVHost struct{ name string }
	// changePolicies makes several changes at once, so that no queue passes through settings that it never had on the primary.
	changePolicies struct {
		vhost   string
		changes []policyChange
	}
	policyChange struct {
		operator, clear bool
		policy          policy.Policy
	}
	putParameter struct {
		parameter Parameter
		link      Link // zero unless the parameter is a link
	}
	dropParameter struct{ key parameterKey }
	putExchange   struct {
		exchange Exchange
		group    uint64 // of the hidden queue
	}
	dropExchange struct{ vhost, name string }
	// renameExchange gives a new name and new arguments to the exchange that has the same hidden queue. It keeps that queue and all its
	// bindings, and replaces any other exchange of that name.
	renameExchange struct{ exchange Exchange }
	putQueue       struct{ queue Queue }
	dropQueue      struct{ id queue.ID }
	// setAside renames a queue that the primary has deleted, and removes everything that could make it lose messages: its policies, its
	// limits and all expiry. It keeps its bindings.
	setAside struct {
		id   queue.ID
		name string
	}
	putBinding    struct{ binding Binding }
	dropBinding   struct{ binding Binding }
	raiseCounters struct {
		lastID               queue.ID
		serial, linkRevision uint64
	}
)

func (s putVHost) encode(w *writer) {
	w.begin(stepPutVHost)
	w.vhost(&s.def)
	w.limits(s.limits)
}

func (s dropVHost) encode(w *writer) { w.begin(stepDropVHost, s.name) }

func (s changePolicies) encode(w *writer) {
	w.begin(stepChangePolicies, s.vhost)
	w.uint(uint64(len(s.changes)))
	for i := range s.changes {
		c := &s.changes[i]
		w.bool(c.operator)
		w.bool(c.clear)
		w.policy(&c.policy)
	}
}

func (s putParameter) encode(w *writer) {
	w.begin(stepPutParameter)
	w.parameter(&s.parameter)
	w.uint(s.link.Revision)
	w.uint(uint64(s.link.Pause))
}

func (s dropParameter) encode(w *writer) {
	w.begin(stepDropParameter, s.key.vhost, s.key.component, s.key.name)
}

func (s putExchange) encode(w *writer) {
	w.begin(stepPutExchange, s.exchange.VHost)
	w.exchange(&s.exchange)
	w.uint(s.group)
}

func (s dropExchange) encode(w *writer) { w.begin(stepDropExchange, s.vhost, s.name) }

func (s renameExchange) encode(w *writer) {
	w.begin(stepRenameExchange, s.exchange.VHost)
	w.exchange(&s.exchange)
}

func (s putQueue) encode(w *writer) {
	w.begin(stepPutQueue, s.queue.VHost)
	w.queue(&s.queue)
}

func (s dropQueue) encode(w *writer) {
	w.begin(stepDropQueue)
	w.uint(uint64(s.id))
}

func (s setAside) encode(w *writer) {
	w.begin(stepSetAside)
	w.uint(uint64(s.id))
	w.string(s.name)
}

func (s putBinding) encode(w *writer) {
	w.begin(stepPutBinding, s.binding.VHost)
	w.binding(&s.binding)
}

func (s dropBinding) encode(w *writer) {
	w.begin(stepDropBinding, s.binding.VHost)
	w.binding(&s.binding)
}

func (s raiseCounters) encode(w *writer) {
	w.begin(stepRaiseCounters)
	w.uint(uint64(s.lastID))
	w.uint(s.serial)
	w.uint(s.linkRevision)
}

func (r *reader) mirrorStep() mirrorStep {
	switch r.byte() {
	case stepPutVHost:
		return putVHost{r.vhost(), r.limits()}
	case stepDropVHost:
		return dropVHost{r.string()}
	case stepChangePolicies:
		s := changePolicies{vhost: r.string()}
		for n := r.count(); n > 0 && r.err == nil; n-- {
			s.changes = append(s.changes, policyChange{r.bool(), r.bool(), r.policy()})
		}
		return s
	case stepPutParameter:
		return putParameter{r.parameter(), Link{Revision: r.uint(maxCounter), Pause: Pause(r.uint(uint64(PausedByUpgrade)))}}
	case stepDropParameter:
		return dropParameter{parameterKey{r.string(), r.string(), r.string()}}
	case stepPutExchange:
		return putExchange{r.exchange(r.string()), r.uint(math.MaxUint64)}
	case stepDropExchange:
		return dropExchange{r.string(), r.string()}
	case stepRenameExchange:
		return renameExchange{r.exchange(r.string())}
	case stepPutQueue:
		return putQueue{r.queue(r.string())}
	case stepDropQueue:
		return dropQueue{r.id()}
	case stepSetAside:
		return setAside{r.id(), r.string()}
	case stepPutBinding:
		return putBinding{r.binding(r.string())}
	case stepDropBinding:
		return dropBinding{r.binding(r.string())}
	case stepRaiseCounters:
		return raiseCounters{queue.ID(r.uint(maxCounter)), r.uint(maxCounter), r.uint(maxCounter)}
	default:
		r.fail("unknown kind of mirror step")
		return nil
	}
}
