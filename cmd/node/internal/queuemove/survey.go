package queuemove

import (
	"context"

	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
)

// messageOverhead estimates the stored bytes of a message besides its body.
const messageOverhead = 256

// Survey implements Space with queries to all nodes.
type Survey struct{ Peers nodequery.Client }

// QueueBytes implements Space. The statistics lack the size of scheduled messages, so it takes them to be as large as the others.
func (s Survey) QueueBytes(ctx context.Context, id queue.ID) (bytes uint64, ok bool) {
	for _, response := range s.Peers.Query(ctx, nodequery.Request{Kind: nodequery.Queues, Queues: []queue.ID{id}}) {
		for i := range response.Queues {
			q := &response.Queues[i]
			bodies, messages := q.Bytes+q.DeadBytes, q.Ready+q.Unacked+q.DeadLetters
			bodies += bodies / max(messages, 1) * q.Scheduled
			bytes, ok = max(bytes, bodies+(messages+q.Scheduled)*messageOverhead), true
		}
	}
	return bytes, ok
}

// SpareBytes implements Space.
func (s Survey) SpareBytes(ctx context.Context) map[string]uint64 {
	type disk struct {
		Name  string `json:"name"`
		Free  uint64 `json:"disk_free"`
		Limit uint64 `json:"disk_free_limit"`
		Alarm bool   `json:"disk_free_alarm"`
	}
	spare := make(map[string]uint64)
	for _, d := range nodequery.Collect[disk](ctx, s.Peers, nodequery.Request{Kind: nodequery.Node}) {
		if spare[d.Name] = d.Free - min(d.Free, d.Limit); d.Alarm {
			spare[d.Name] = 0
		}
	}
	return spare
}
