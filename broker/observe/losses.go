package observe

import (
	"slices"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// LossWindow is the number of seconds for which lost messages count as recent.
const LossWindow = 60

// recentLosses holds the messages that queues have lost, oldest first, with at most one entry for each second and counter.
type recentLosses map[queue.ID][]loss

type loss struct {
	second   int64
	group    uint64
	counter  queue.Counter
	messages uint64
}

func (r recentLosses) note(group uint64, f *leader.Figures, second int64) {
	for counter, n := range f.NewLosses {
		list := r[f.Queue]
		if i := slices.IndexFunc(list, func(l loss) bool { return l.second == second && l.counter == counter }); i >= 0 {
			list[i].messages += n
		} else {
			r[f.Queue] = append(list, loss{second, group, counter, n})
		}
	}
}

// expire drops the losses that are no longer recent.
func (r recentLosses) expire(second int64) {
	for id, list := range r {
		for len(list) > 0 && list[0].second <= second-LossWindow {
			list = list[1:]
		}
		r[id] = list
		if len(list) == 0 {
			delete(r, id)
		}
	}
}

// of sums a queue's losses by counter. It returns nil if there are none.
func (r recentLosses) of(id queue.ID) map[queue.Counter]uint64 {
	if len(r[id]) == 0 {
		return nil
	}
	sums := make(map[queue.Counter]uint64)
	for _, l := range r[id] {
		sums[l.counter] += l.messages
	}
	return sums
}

// addTo appends each queue's total to the column of its group, if the group has a column.
func (r recentLosses) addTo(groups map[uint64]leader.Column) {
	for id, list := range r {
		v, group := leader.Value{Queue: id}, list[len(list)-1].group
		for _, l := range list {
			v.Value += float64(l.messages)
		}
		if g, led := groups[group]; led {
			groups[group] = leader.Column{Values: append(g.Values, v)}
		}
	}
}
