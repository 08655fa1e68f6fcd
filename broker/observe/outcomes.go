package observe

import (
	"context"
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
