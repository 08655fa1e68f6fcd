package routing

import (
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// random implements x-random, which picks one destination and ignores the routing key.
type random struct{ targets }

func (r *random) add(_ *topology.Binding, to target)    { r.targets.add(to) }
func (r *random) remove(_ *topology.Binding, to target) { r.targets.remove(to) }

func (r *random) match(w *walk) {
	n := len(r.queues) + len(r.exchanges)
	if n == 0 {
		return
	}
	w.take(r.at(w.chance(n)))
}

// at returns destination i, counting queues first and then exchanges.
func (t *targets) at(i int) target {
	if i < len(t.queues) {
		return target{queue: t.queues[i]}
	}
	return target{exchange: t.exchanges[i-len(t.queues)]}
}

// local implements x-local-random. It picks at random among the bound queues led by this node.
type local struct{ targets }

func (l *local) add(_ *topology.Binding, to target)    { l.targets.add(to) }
func (l *local) remove(_ *topology.Binding, to target) { l.targets.remove(to) }

func (l *local) match(w *walk) {
	w.on |= onChance // not cacheable, because leaders move
	if w.cfg.Local == nil {
		return
	}
	here := make([]queue.ID, 0, 16)
	for _, id := range l.queues {
		if w.cfg.Local(id) {
			here = append(here, id)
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
