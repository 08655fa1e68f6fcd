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
	resume map[string]cursor    // each node's cursor for the next round; nil when nothing is left to read
}

// Partial reports whether the context ended before all head messages were read.
func (c Column) Partial() bool { return c.resume != nil }

// Column collects the named statistic (see LookupColumn). For HeadColumn, the nodes read messages in time-limited rounds, and only from the
// given vhosts. If ctx is done, Column returns ctx.Err() and the result of the completed rounds. To continue a Partial result, pass it as
// the "from" argument. To start from the beginning, pass the zero Column.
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
		if name != HeadColumn { // only HeadColumn needs more rounds; ignore the Again field that older nodes also set for averages
			return result, nil
		}
		result.resume = cursors(responses)
		if !result.Partial() {
			return result, nil
		}
	}
}

// cursors returns each node's cursor for the next round, or nil if all nodes are done.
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
