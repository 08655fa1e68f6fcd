package nodequery

import (
	"context"
	"maps"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// Column holds the value of one statistic for every queue in the cluster. A returned Column is immutable.
type Column struct {
	Values map[queue.ID]float64 // omits zero values and queues whose leader did not respond
	resume map[string]cursor    // per node, the queues whose first message is still to be read; nil when none are left
}

// Partial reports whether the column is incomplete, because the context ended before the first message of every queue was read.
func (c Column) Partial() bool { return c.resume != nil }

// Column collects the named statistic (see LookupColumn) from all nodes. HeadColumn requires reading each queue's first message, so it
// covers only the given vhosts and may take several time-limited rounds. If ctx ends, Column returns the completed rounds with ctx.Err().
// Pass that Partial result as "from" to continue, or the zero Column to start over.
func (c Client) Column(ctx context.Context, name string, vhosts []string, ranges stats.Ranges, from Column) (Column, error) {
	result := Column{Values: make(map[queue.ID]float64), resume: from.resume}
	maps.Copy(result.Values, from.Values)
	for {
		responses := c.Query(ctx, Request{Kind: column, Name: name, VHosts: vhosts, Ranges: ranges, resume: result.resume})
		if err := ctx.Err(); err != nil { // discard this round, which may lack some nodes' responses
			return result, err
		}
		for _, resp := range responses {
			for _, g := range resp.Values {
				for i := range min(len(g.Queues), len(g.Values)) {
					if g.Values[i] != 0 { // a zero from a deposed leader must not overwrite the real value
						result.Values[queue.ID(g.Queues[i])] = g.Values[i]
					}
				}
			}
		}
		if name != HeadColumn { // only HeadColumn needs more rounds, although older nodes also ask for them when reporting averages
			return result, nil
		}
		result.resume = cursors(responses)
		if !result.Partial() {
			return result, nil
		}
	}
}

// cursors returns, for each node, the queues whose first message it must read in the next round. It returns nil if there are none.
func cursors(responses []Response) map[string]cursor {
	next, unread := make(map[string]cursor), 0
	for _, resp := range responses {
		c := cursor{Rest: true, Again: make(map[uint64][]queue.ID), Groups: make(map[uint64]uint64)}
		for group, g := range resp.Column.Groups {
			c.Again[group], c.Groups[group] = g.Again, g.Position
			unread += len(g.Again)
		}
		next[resp.Node] = c
	}
	if unread == 0 {
		return nil
	}
	return next
}

// statistic computes one value of a queue.
type statistic func(group uint64, f *leader.Figures) float64

// ofJobs returns a statistic that is 0 for a queue without leader.JobStats.
func ofJobs(of func(*leader.JobStats) uint64) statistic {
	return func(_ uint64, f *leader.Figures) float64 {
		if f.Jobs == nil {
			return 0
		}
		return float64(of(f.Jobs))
	}
}

// HeadColumn is the timestamp of each queue's first message. It is the only column that requires reading messages.
const HeadColumn = "head_message_timestamp"

// LookupColumn looks up a queue statistic by its HTTP API name. The ranges argument gives the time ranges for averages.
func LookupColumn(name string, ranges *stats.Ranges) (observe.Column, bool) {
	c, ok := queueColumns[name]
	if c.Averages() {
		c.Samples = ranges[stats.QueueSchema[c.Sampled].Family]
	}
	return c, ok
}

var queueColumns = func() map[string]observe.Column {
	columns := map[string]observe.Column{
		"idle_since": {Kind: observe.IdleSince}, "consumer_capacity": {Kind: observe.Capacity}, "consumer_utilisation": {Kind: observe.Capacity},
		HeadColumn:                 {Kind: observe.HeadTimestamp},
		"oldest_message_at":        {Kind: observe.Age, Of: func(_ uint64, f *leader.Figures) float64 { return since(f.Oldest()) }},
		"oldest_ready_at":          {Kind: observe.Age, Of: func(_ uint64, f *leader.Figures) float64 { return since(f.OldestReady) }},
		"oldest_unacknowledged_at": {Kind: observe.Age, Of: func(_ uint64, f *leader.Figures) float64 { return since(f.OldestUnacked) }},
	}
	now := func(name string, of statistic) { columns[name] = observe.Column{Kind: observe.Figure, Of: of} }
	now("messages_deduplicated", func(_ uint64, f *leader.Figures) float64 { return float64(f.Duplicates) })
	now("group_keys_owned", func(_ uint64, f *leader.Figures) float64 { return float64(f.KeysOwned) })
	now("messages_waiting_for_key", func(_ uint64, f *leader.Figures) float64 { return float64(f.KeyWaiting) })
	now("deduplication_ids", func(_ uint64, f *leader.Figures) float64 { return float64(f.DeduplicationIDs) })
	now("fair_keys", ofJobs(func(j *leader.JobStats) uint64 { return j.FairKeys }))
	now("messages_unscanned", ofJobs(func(j *leader.JobStats) uint64 { return j.Unscanned }))
	now("consumers", func(_ uint64, f *leader.Figures) float64 { return float64(f.Consumers) })
	now("messages_scheduled", func(_ uint64, f *leader.Figures) float64 { return float64(f.Scheduled) })
	now("message_bytes", bytesOf)
	now("message_bytes_ready", func(_ uint64, f *leader.Figures) float64 { return float64(f.Bytes - f.OutBytes) })
	now("message_bytes_unacknowledged", func(_ uint64, f *leader.Figures) float64 { return float64(f.OutBytes) })
	now("message_bytes_dlx", func(_ uint64, f *leader.Figures) float64 { return float64(f.DeadBytes) })
	now("message_bytes_local", localBytesOf)
	now("message_bytes_remote", func(_ uint64, f *leader.Figures) float64 { return float64(f.RemoteBytes) })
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
		of := statistic(func(_ uint64, f *leader.Figures) float64 { return f.At(column) })
		if onDisk {
			of = where(false, of)
		}
		now(name, of)
		columns[name+"_details.rate"] = observe.Column{Kind: observe.Rate, Sampled: column, OnDisk: onDisk}
		columns[name+"_details.avg"] = observe.Column{Kind: observe.Average, Sampled: column, OnDisk: onDisk, Of: of}
		columns[name+"_details.avg_rate"] = observe.Column{Kind: observe.AverageRate, Sampled: column, OnDisk: onDisk}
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

func bytesOf(_ uint64, f *leader.Figures) float64    { return float64(f.Bytes) }
func messagesOf(_ uint64, f *leader.Figures) float64 { return float64(f.Ready + f.Unacked) }

func localBytesOf(_ uint64, f *leader.Figures) float64 {
	if !f.IsStream {
		return 0
	}
	return float64(f.Bytes - f.RemoteBytes)
}

// where restricts a statistic to transient queues if inMemory is set, and otherwise to replicated queues. Other queues get 0.
func where(inMemory bool, of statistic) statistic {
	return func(group uint64, f *leader.Figures) float64 {
		if (group == 0) != inMemory {
			return 0
		}
		return of(group, f)
	}
}

// since returns the sort key for a time. A missing time has key 0, so real times are shifted below 0 to make missing ones sort last.
func since(at time.Time) float64 {
	const end = 1 << 52 // a far-future Unix time in ms, small enough to keep the float64 result exact
	if at.IsZero() {
		return 0
	}
	return float64(at.UnixMilli() - end)
}
