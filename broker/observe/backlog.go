package observe

import (
	"slices"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/stats"
)

// BacklogSchema has one column: the ready messages outside streams. A stream's messages stay ready when they are consumed.
var BacklogSchema = stats.Schema{{Name: "messages_backlog", Family: stats.Lengths, Falls: true}}

// vhostLengthSchema lists the sampled message counts of a virtual host.
var vhostLengthSchema = slices.Concat(stats.LengthSchema, BacklogSchema)

// lengthRow returns the counts in vhostLengthSchema order.
func lengthRow(n leader.Length) []uint64 {
	return []uint64{n.Ready + n.Unacked, n.Ready, n.Unacked, n.Ready - n.InStreams}
}

// splitLengths divides the columns of vhostLengthSchema. They are reported separately, because older nodes cannot sum an extra column.
func splitLengths(f stats.Figures) (lengths, backlog stats.Figures) {
	lengths, backlog = f, stats.Figures{Incomplete: f.Incomplete}
	backlog.Gaps.Add(f.Gaps)
	lengths.Now, backlog.Now = splitColumns(f.Now)
	lengths.From, backlog.From = splitColumns(f.From)
	lengths.To, backlog.To = splitColumns(f.To)
	lengths.Samples, backlog.Samples = splitColumns(f.Samples)
	return lengths, backlog
}

func splitColumns[T any](columns []T) (lengths, backlog []T) {
	if columns == nil {
		return nil, nil
	}
	n := len(stats.LengthSchema)
	return columns[:n:n], columns[n:]
}
