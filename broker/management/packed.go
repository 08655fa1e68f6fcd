package management

import (
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// packed are values of queues as they travel: package gob has short cuts for lists of plain numbers, and there may be one for each queue.
type packed struct {
	Queues []uint64
	Values []float64
}

// pack moves the values of a's Column to its Values.
func (a *nodeResponse) pack() {
	a.Values = make(map[uint64]packed, len(a.Column.Groups))
	for group, g := range a.Column.Groups {
		p := packed{make([]uint64, len(g.Values)), make([]float64, len(g.Values))}
		for i, v := range g.Values {
			p.Queues[i], p.Values[i] = uint64(v.Queue), v.Value
		}
		g.Values = nil
		a.Column.Groups[group], a.Values[group] = g, p
	}
}

// unpack moves them back.
func (a *nodeResponse) unpack() {
	for group, g := range a.Column.Groups {
		p, ok := a.Values[group]
		if !ok {
			continue
		}
		g.Values = make([]leader.Value, min(len(p.Queues), len(p.Values)))
		for i := range g.Values {
			g.Values[i] = leader.Value{Queue: queue.ID(p.Queues[i]), Value: p.Values[i]}
		}
		a.Column.Groups[group] = g
	}
	a.Values = nil
}
