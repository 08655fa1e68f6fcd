package management

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// figureOrder sorts by one of queueColumns. Nodes tell it that figure of all their queues once,
// and from then on of those that have changed.
type figureOrder struct {
	selected[float64]
	column    string
	positions map[string]observe.Positions // by node
	told      map[uint64][]*told           // by group; for a while two nodes may think that they lead one
}

// told is what a node has said of the queues of a group, where that is not 0.
type told struct {
	node    string
	values  map[queue.ID]float64
	current bool // its last answer was about the group, and builds on this
}

// moved is a figure that has changed.
type moved struct {
	queue    queue.ID
	from, to float64
}

func newFigureOrder(column string) *figureOrder {
	o := &figureOrder{column: column, told: make(map[uint64][]*told)}
	o.compare = cmp.Compare[float64]
	if column == headColumn { // a queue without a timestamp comes after all others
		o.compare = func(a, b float64) int { return cmp.Compare(cmp.Or(a, math.Inf(1)), cmp.Or(b, math.Inf(1))) }
	}
	return o
}

func (o *figureOrder) update(ctx context.Context, s *Server, sel *selection) {
	moves := o.ask(ctx, s, sel)
	s.cfg.Definitions.View(func(t *topology.Topology) {
		for _, m := range moves {
			if q := t.QueueByID(m.queue); q != nil { // else it is about to be swept out, or to come
				o.move(nameOfQueue(q), m.from, m.to)
			}
		}
	})
	o.follow(s.allQueueNames(), sel, func(came []queueName) []float64 {
		values := make([]float64, len(came))
		for i, q := range came {
			values[i] = o.value(q.group, q.id)
		}
		return values
	})
}

// ask asks the nodes what has changed. They read first messages for a while only: those that they have not come to are
// asked for at once, as long as they become fewer.
func (o *figureOrder) ask(ctx context.Context, s *Server, sel *selection) (moves []moved) {
	for before := math.MaxInt; ; {
		moves = o.hear(moves, s.ask(ctx, question{About: aboutColumn, Name: o.column, Ranges: sel.ranges, Since: o.positions}))
		left := 0
		for _, p := range o.positions {
			for _, ids := range p.Again {
				left += len(ids)
			}
		}
		if o.column != headColumn || left == 0 || left >= before {
			return moves
		}
		before = left
	}
}

// value is 0 for a queue of which nobody has told.
func (o *figureOrder) value(group uint64, id queue.ID) float64 {
	for _, t := range o.told[group] {
		if v := t.values[id]; v != 0 {
			return v
		}
	}
	return 0
}

// hear takes over what nodes answer, and forgets what they have said of groups that they do not answer for any more.
// It appends what that means for the list.
func (o *figureOrder) hear(moves []moved, answers []answer) []moved {
	o.positions = make(map[string]observe.Positions, len(answers))
	for i := range answers {
		a := &answers[i]
		o.positions[a.Node] = a.Column.Positions()
		for group, changes := range a.Column.Groups {
			at := slices.IndexFunc(o.told[group], func(t *told) bool { return t.node == a.Node })
			if at < 0 || changes.Whole {
				at = len(o.told[group])
				o.told[group] = append(o.told[group], &told{node: a.Node, values: make(map[queue.ID]float64, len(changes.Values))})
			}
			t := o.told[group][at]
			t.current = true
			for _, v := range changes.Values {
				moves = o.set(moves, group, t, v)
			}
		}
	}
	for group, list := range o.told {
		var left []*told
		for _, t := range list {
			if t.current {
				t.current, left = false, append(left, t)
				continue
			}
			for id := range t.values {
				moves = o.set(moves, group, t, leader.Value{Queue: id})
			}
		}
		o.told[group] = left
	}
	return moves
}

// set takes over one figure, and appends what that means for the list. When that is too much, the list is to be made anew.
func (o *figureOrder) set(moves []moved, group uint64, t *told, v leader.Value) []moved {
	var from float64
	if o.length > 0 {
		from = o.value(group, v.Queue)
	}
	if v.Value == 0 {
		delete(t.values, v.Queue)
	} else {
		t.values[v.Queue] = v.Value
	}
	if o.length > 0 {
		if to := o.value(group, v.Queue); to != from {
			moves = append(moves, moved{v.Queue, from, to})
		}
	}
	if len(moves) > len(o.all)/anewPart {
		o.forget()
		return nil
	}
	return moves
}
