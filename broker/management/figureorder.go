package management

import (
	"cmp"
	"context"
	"maps"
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
	last      int64                        // of the samples that averages are of
}

// told is what a node has said of the queues of a group, where that is not 0.
type told struct {
	node    string
	values  map[queue.ID]float64
	again   map[queue.ID]struct{} // to be asked about
	many    bool                  // likewise, but not named
	current bool                  // its last answer was about the group, and builds on this
}

// moved is a figure that has changed.
type moved struct {
	queue    queue.ID
	from, to float64
}

func newFigureOrder(column string) *figureOrder {
	o := &figureOrder{column: column, told: make(map[uint64][]*told)}
	o.compare = cmp.Compare[float64]
	if column == headColumn {
		o.compare = noneLast
	}
	return o
}

// noneLast orders figures of which 0 says that there is none.
func noneLast(a, b float64) int {
	switch {
	case a == b:
		return 0
	case b == 0 || a != 0 && a < b:
		return -1
	}
	return 1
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

// ask asks the nodes what has changed. Averages that move on with time are asked for again when it has made a step. First
// messages are read for a while only, and the rest is asked for at once: each answer leaves fewer, until ctx ends at the latest.
func (o *figureOrder) ask(ctx context.Context, s *Server, sel *selection) (moves []moved) {
	q := nodeRequest{About: aboutColumn, Name: o.column, Ranges: sel.ranges}
	if o.column == headColumn {
		q.Order.VHosts = sel.vhosts
	}
	if last := samplesOf(o.column, &sel.ranges).Last; last != o.last {
		o.last = last
		o.askAgain(false)
	}
	for more := true; more; more = o.column == headColumn && ctx.Err() == nil && o.askAgain(true) {
		q.Since = o.positions
		moves = o.hear(moves, s.queryNodes(ctx, q))
	}
	return moves
}

// askAgain puts what nodes want to be asked about again into the next question, and says whether there is any.
func (o *figureOrder) askAgain(alone bool) bool {
	due := make(map[string]observe.Positions)
	for group, list := range o.told {
		for _, t := range list {
			if len(t.again) == 0 && !t.many {
				continue
			}
			if _, begun := due[t.node]; !begun {
				due[t.node] = observe.Positions{Again: make(map[uint64][]queue.ID), Many: make(map[uint64]bool)}
			}
			if due[t.node].Many[group] = t.many; !t.many {
				due[t.node].Again[group] = slices.Collect(maps.Keys(t.again))
			}
			clear(t.again)
			t.many = false
		}
	}
	if len(due) == 0 {
		return false
	}
	for node, p := range o.positions {
		p.Again, p.Many, p.Rest = due[node].Again, due[node].Many, alone
		o.positions[node] = p
	}
	return true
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
func (o *figureOrder) hear(moves []moved, answers []nodeResponse) []moved {
	o.positions = make(map[string]observe.Positions, len(answers))
	for i := range answers {
		a := &answers[i]
		o.positions[a.Node] = a.Column.Positions()
		for group, changes := range a.Column.Groups {
			at := slices.IndexFunc(o.told[group], func(t *told) bool { return t.node == a.Node })
			if at < 0 || changes.Whole {
				at = len(o.told[group])
				o.told[group] = append(o.told[group], &told{
					node: a.Node, values: make(map[queue.ID]float64, len(changes.Values)), again: make(map[queue.ID]struct{}, len(changes.Again)),
				})
			}
			t := o.told[group][at]
			t.current, t.many = true, t.many || changes.Many
			for _, id := range changes.Again {
				t.again[id] = struct{}{}
			}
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
