package streams

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
)

// consumerLag is how far a named consumer is behind in a stream, or in all partitions of a super stream.
type consumerLag struct {
	Name   string `json:"name"`
	Lag    uint64 `json:"lag"`
	Missed uint64 `json:"missed"` // the messages that were removed before the consumer processed them
}

// LagReport is a node's response to nodequery.StreamLagReports.
type LagReport struct {
	Node    string
	Streams map[queue.ID][]consumerLag
}

// ReportLags selects the requested part of a node's named consumers.
func ReportLags(node string, lags []leader.ConsumerLag, req *nodequery.Request) LagReport {
	all := make(map[queue.ID][]consumerLag)
	for _, l := range lags {
		all[l.Queue] = append(all[l.Queue], consumerLag{l.Name, l.Lag, l.Missed})
	}
	r := LagReport{node, make(map[queue.ID][]consumerLag)}
	for _, id := range req.Queues {
		if list := all[id]; list != nil {
			r.Streams[id] = furthestBehind(list, cmp.Or(req.Limit, len(list)))
		}
	}
	return r
}

// furthestBehind sorts the list in place, and returns its first elements.
func furthestBehind(list []consumerLag, limit int) []consumerLag {
	slices.SortFunc(list, func(a, b consumerLag) int {
		return cmp.Or(cmp.Compare(b.Lag, a.Lag), cmp.Compare(b.Missed, a.Missed), strings.Compare(a.Name, b.Name))
	})
	return list[:min(limit, len(list))]
}

// lagReports holds the reports by node.
type lagReports map[string]LagReport

func queryLags(ctx context.Context, peers nodequery.Client, streams []queue.ID, limit int) lagReports {
	reports := make(lagReports)
	if len(streams) == 0 {
		return reports
	}
	request := nodequery.Request{Kind: nodequery.StreamLagReports, Queues: streams, Limit: limit}
	for _, r := range nodequery.Collect[LagReport](ctx, peers, request) {
		reports[r.Node] = r
	}
	return reports
}

// of returns a stream's named consumers, if its leader has reported them.
func (r lagReports) of(stream *Summary) (list []consumerLag, known bool) {
	report, known := r[stream.Leader]
	return report.Streams[stream.id], known && stream.Usage != nil
}

// sumByName adds up each name's values in the given streams. The result is not nil.
func (r lagReports) sumByName(streams []Summary) []consumerLag {
	sums := make(map[string]consumerLag)
	for i := range streams {
		list, _ := r.of(&streams[i])
		for _, c := range list {
			sums[c.Name] = consumerLag{c.Name, sums[c.Name].Lag + c.Lag, sums[c.Name].Missed + c.Missed}
		}
	}
	return slices.AppendSeq([]consumerLag{}, maps.Values(sums))
}
