package policyeffect

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/moves"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xslices"
)

// QueryTime limits a preview's waits for memory and for the queues' figures. Figures that are missing by then are reported as unknown.
const QueryTime = 30 * time.Second

// AskLeaders returns a Counter for one preview. Once ctx has ended, all figures are unknown. leaderOf names the node that leads a queue.
func AskLeaders(ctx context.Context, peers nodequery.Client, leaderOf func(*topology.Queue) string) Counter {
	var lengths *census
	return func(queues []*topology.Queue) map[queue.ID]Backlog {
		if ctx.Err() != nil {
			return nil
		}
		backlogs := readBacklogs(ctx, peers, queues)
		for _, q := range queues {
			if _, reported := backlogs[q.ID]; reported || moves.StatusOf(q) != nil { // a moving queue can be between two groups
				continue
			}
			if lengths == nil {
				lengths = takeCensus(ctx, peers)
			}
			if lengths.answered[ledGroup{leaderOf(q), q.Group}] && lengths.messages[q.ID] == 0 {
				backlogs[q.ID] = Backlog{}
			}
		}
		return backlogs
	}
}

func readBacklogs(ctx context.Context, peers nodequery.Client, queues []*topology.Queue) map[queue.ID]Backlog {
	request := nodequery.Request{Kind: nodequery.Queues, Queues: xslices.Map(queues, func(q *topology.Queue) queue.ID { return q.ID })}
	backlogs := make(map[queue.ID]Backlog, len(queues))
	for _, response := range peers.Query(ctx, request) {
		for i := range response.Queues {
			f := &response.Queues[i]
			if other, twice := backlogs[f.Queue]; twice && other.Ready > f.Ready { // one of them is from a deposed leader
				continue
			}
			backlogs[f.Queue] = Backlog{
				Ready: f.Ready, Unacked: f.Unacked, Scheduled: f.Scheduled, DeadLetters: f.DeadLetters,
				Bytes: f.Bytes, Consumers: f.Consumers, OldestReady: f.OldestReady,
			}
		}
	}
	return backlogs
}

// census tells an empty queue from an unknown one. A node's response omits both a queue that was never used and a queue whose group it does
// not serve at that moment. Only the response to a column query names the groups that it covers.
type census struct {
	answered map[ledGroup]bool
	messages map[queue.ID]float64
}

type ledGroup struct {
	node  string
	group uint64
}

func takeCensus(ctx context.Context, peers nodequery.Client) *census {
	answered := make(map[ledGroup]bool)
	peers.Responded = func(_ context.Context, _ *nodequery.Request, responses []nodequery.Response) {
		for _, response := range responses {
			for group := range response.Values {
				answered[ledGroup{response.Node, group}] = true
			}
		}
	}
	column, err := peers.Column(ctx, "messages", nil, stats.Ranges{}, nodequery.Column{})
	if err != nil { // ctx has ended, and the preview reports the queues as unknown
		return new(census)
	}
	return &census{answered, column.Values}
}
