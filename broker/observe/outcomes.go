package observe

import (
	"context"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// CountRefusals returns an observer that counts the published messages that queues refuse, and passes every removal on to next.
func CountRefusals(n *stats.Node, next queue.RemovalObserver) queue.RemovalObserver {
	return func(r *queue.Removal) {
		if k, refused := refusalOf(r); refused {
			n.Refusals.Add(k, r.Count, "", refusal.Client{})
		}
		next(r)
	}
}

func refusalOf(r *queue.Removal) (k refusal.Key, refused bool) {
	k = refusal.Key{Kind: refusal.Publish, VHost: r.Settings.VHost}
	switch s := r.Settings; {
	case r.Name == "": // a late publish re-created a deleted queue, whose virtual host is unknown
	case s.Delays != "" && r.NotStored == 0 && r.Counter == queue.DeadLetterNoTarget:
		k.Reason, k.Exchange = refusal.Unroutable, s.Delays
	case r.NotStored != queue.NotStoredFull:
	case s.Ageless, strings.HasPrefix(r.Name, topology.TailPrefix): // these queues hold only copies
	case s.Delays != "":
		k.Reason, k.Exchange = refusal.QueueFull, s.Delays
	case s.Stream:
		k.Reason, k.Queue = refusal.PublisherReplaced, r.Name
	default:
		k.Reason, k.Queue = refusal.QueueFull, r.Name
	}
	return k, k.Reason != ""
}

// ConsumerActivities calls core.Broker.ConsumerActivities, once the node serves clients.
func (r *Recorder) ConsumerActivities(wanted func(*core.ConsumerActivity) bool) []core.ConsumerActivity {
	if b := r.cfg.Clients(); b != nil {
		return b.ConsumerActivities(wanted)
	}
	return nil
}

// FirstMessages returns the first message of each queue that this node leads. Like Heads, it stops after headsTime.
func (r *Recorder) FirstMessages(ctx context.Context, ids []queue.ID) (list []leader.Head) {
	ctx, cancel := context.WithTimeout(ctx, headsTime)
	defer cancel()
	for _, e := range r.cfg.Engines() {
		if heads, err := e.Heads(ctx, ids); err == nil { // otherwise leadership was lost, or time ran out
			list = append(list, heads...)
		}
	}
	return list
}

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
