package nodequery

import (
	"context"
	"maps"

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
