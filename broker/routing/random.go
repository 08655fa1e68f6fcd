package routing

import (
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// random implements x-random, which picks one destination and ignores the routing key.
type random struct{ targetSet }

func (r *random) add(_ *topology.Binding, to target)    { r.targetSet.add(to) }
func (r *random) remove(_ *topology.Binding, to target) { r.targetSet.remove(to) }

func (r *random) match(w *walk) {
	n := r.queues.len() + len(r.exchanges)
	if n == 0 {
		return
	}
	w.take(r.at(w.chance(n)))
}

// at returns destination i, counting queues first and then exchanges.
func (t *targetSet) at(i int) target {
	for _, block := range t.queues {
		if i < len(block) {
			return target{queue: block[i]}
		}
		i -= len(block)
	}
	return target{exchange: t.exchanges[i]}
}

// local implements x-local-random. It picks at random among the bound queues led by this node.
type local struct{ random }

func (l *local) match(w *walk) {
	w.on |= onChance // not cacheable, because leaders move
	if w.cfg.Local == nil {
		return
	}
	here := make([]queue.ID, 0, 16)
	for _, block := range l.queues {
		for _, id := range block {
			if w.cfg.Local(id) {
				here = append(here, id)
			}
		}
	}
	if len(here) > 0 {
		w.take(target{queue: here[w.chance(len(here))]})
	}
}

// chance returns a random number in [0, n) and marks the route as not cacheable.
func (w *walk) chance(n int) int {
	w.on |= onChance
	if n < 2 || w.cfg.Random == nil {
		return 0
	}
	return w.cfg.Random(n)
}
