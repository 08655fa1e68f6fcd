package management

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// ordering asks for the beginning of a list of queues that is sorted by a figure. Each node
// tells the first of its own.
type ordering struct {
	Falling bool // the greatest come first
	Most    int  // so many at most
	VHosts  []string
}

// ranked is a queue with the figure that it is sorted by.
type ranked struct {
	queueName
	value float64
}

// compare orders by the figure, then by name; a falling order is the same list from its end.
func (o *ordering) compare(a, b ranked) int {
	c := cmp.Or(cmp.Compare(a.value, b.value), a.queueName.compare(b.queueName))
	if o.Falling {
		return -c
	}
	return c
}

// early says whether a figure stands before all queues that have none.
func (o *ordering) early(value float64) bool { return value != 0 && value > 0 == o.Falling }

// figure is what a queue is sorted by. A queue of which there is none counts as 0.
type figure func(group uint64, f *leader.Figures) float64

// headColumn is the one for which a message of each queue is read.
const headColumn = "head_message_timestamp"

// queueColumns are the figures that lists of queues can be sorted by.
var queueColumns = func() map[string]observe.Column {
	columns := map[string]observe.Column{
		"idle_since": {Kind: observe.IdleSince}, "consumer_capacity": {Kind: observe.Capacity}, "consumer_utilisation": {Kind: observe.Capacity},
		headColumn:                 {Kind: observe.HeadTimestamp},
		"oldest_ready_at":          {Kind: observe.Age, Of: func(_ uint64, f *leader.Figures) float64 { return since(f.OldestReady) }},
		"oldest_unacknowledged_at": {Kind: observe.Age, Of: func(_ uint64, f *leader.Figures) float64 { return since(f.OldestUnacked) }},
	}
	now := func(name string, of figure) { columns[name] = observe.Column{Kind: observe.Figure, Of: of} }
	now("consumers", func(_ uint64, f *leader.Figures) float64 { return float64(f.Consumers) })
	now("message_bytes", bytesOf)
	now("message_bytes_ready", func(_ uint64, f *leader.Figures) float64 { return float64(f.Bytes - f.OutBytes) })
	now("message_bytes_unacknowledged", func(_ uint64, f *leader.Figures) float64 { return float64(f.OutBytes) })
	now("message_bytes_dlx", func(_ uint64, f *leader.Figures) float64 { return float64(f.DeadBytes) })
	now("message_bytes_persistent", where(false, bytesOf))
	residentBytes := where(true, func(_ uint64, f *leader.Figures) float64 { return float64(f.Resident().Bytes) })
	now("message_bytes_ram", residentBytes)
	now("messages_persistent", where(false, messagesOf))
	now("messages_ram", where(true, func(_ uint64, f *leader.Figures) float64 { return float64(f.Resident().Ready + f.Resident().Unacked) }))
	now("messages_ready_ram", where(true, func(_ uint64, f *leader.Figures) float64 { return float64(f.Resident().Ready) }))
	now("messages_unacknowledged_ram", where(true, func(_ uint64, f *leader.Figures) float64 { return float64(f.Resident().Unacked) }))
	now("memory", func(group uint64, f *leader.Figures) float64 {
		return float64(f.Memory()) + residentBytes(group, f)
	})
	sampled := func(name string, column int, onDisk bool) {
		of := figure(func(_ uint64, f *leader.Figures) float64 { return f.At(column) })
		if onDisk {
			of = where(false, of)
		}
		now(name, of)
		for detail, kind := range map[string]observe.ColumnKind{"rate": observe.Rate, "avg": observe.Average, "avg_rate": observe.AverageRate} {
			columns[name+"_details."+detail] = observe.Column{Kind: kind, Sampled: column, OnDisk: onDisk}
		}
	}
	for i, c := range stats.QueueSchema {
		name := c.Name
		if c.Family == stats.Rates {
			name = "message_stats." + name
		}
		sampled(name, i, false)
	}
	sampled("message_stats.disk_writes", stats.Publishes, true)
	return columns
}()

// samplesOf are the samples, of those that are asked for, that a column is an average of.
func samplesOf(column string, asked *stats.Ranges) stats.Range {
	if c := queueColumns[column]; c.Averages() {
		return asked[stats.QueueSchema[c.Sampled].Family]
	}
	return stats.Range{}
}

func bytesOf(_ uint64, f *leader.Figures) float64    { return float64(f.Bytes) }
func messagesOf(_ uint64, f *leader.Figures) float64 { return float64(f.Ready + f.Unacked) }

// where is a figure of the queues that are in the memory of one node, or of all others.
func where(inMemory bool, of figure) figure {
	return func(group uint64, f *leader.Figures) float64 {
		if (group == 0) != inMemory {
			return 0
		}
		return of(group, f)
	}
}

// since orders times before none: the oldest is what is looked for.
func since(at time.Time) float64 {
	const end = 1 << 52 // ms; such numbers are exact
	if at.IsZero() {
		return 0
	}
	return float64(at.UnixMilli() - end)
}

// first are the queues that begin the order, those of them that the list shows and that are early.
func (s *Server) first(ctx context.Context, values []leader.Value, o *ordering) (best []ranked) {
	if o.Most < 1 {
		return nil
	}
	vhosts := make(map[string]bool, len(o.VHosts))
	for _, vhost := range o.VHosts {
		vhosts[vhost] = true
	}
	full := false // then best[:Most] are sorted, and the last of them is the one to beat
	s.cfg.Definitions.View(func(t *topology.Topology) {
		for _, v := range values {
			if !o.early(v.Value) || full && v.Value != best[o.Most-1].value && v.Value < best[o.Most-1].value == o.Falling {
				continue
			}
			q := t.QueueByID(v.Queue)
			if q == nil || q.Hidden() || topology.IsReplyQueue(q.Name) || !vhosts[q.VHost] {
				continue
			}
			best = append(best, ranked{nameOfQueue(q), v.Value})
			if len(best) >= 2*o.Most {
				best = o.prune(best)
				full = len(best) == o.Most
			}
		}
	})
	return o.prune(best)
}

// prune sorts, and keeps the first. A queue that two nodes think they lead counts once.
func (o *ordering) prune(list []ranked) []ranked {
	slices.SortFunc(list, o.compare)
	seen := make(map[queue.ID]bool, len(list))
	list = slices.DeleteFunc(list, func(q ranked) bool {
		twice := seen[q.id]
		seen[q.id] = true
		return twice
	})
	return list[:min(o.Most, len(list))]
}
