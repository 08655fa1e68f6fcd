package queuemove

import (
	"cmp"
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
)

const (
	// messageOverhead estimates the stored bytes of a message besides its body and its properties.
	messageOverhead = 128
	// assumedProperties is the size of a message's properties if none can be read.
	assumedProperties = 256
	// The properties are measured in sampleLength messages at each of samplePlaces, or in fewer once sampleBytes have been read.
	samplePlaces, sampleLength, sampleBytes = 16, 4, 32 << 20
	// sizesAtOnce is the number of queues in one query of Sizes.
	sizesAtOnce = 1000
	// marginBytes stays free above a node's limit, because its log grows by segments of 32 MiB, and a copy checks only now and then.
	marginBytes = 32<<20 + checkBytes
)

// Survey implements Space with queries to all nodes.
type Survey struct {
	Peers  nodequery.Client
	Browse func(ctx context.Context, id queue.ID, b leader.Browse, filter string) (leader.BrowsePage, error)
}

// QueueBytes implements Space. The statistics lack the size of scheduled messages, so it takes them to be as large as the others.
func (s Survey) QueueBytes(ctx context.Context, id queue.ID) (bytes uint64, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, measureWait) // Browse retries until ctx ends
	defer cancel()
	for _, response := range s.Peers.Query(ctx, nodequery.Request{Kind: nodequery.Queues, Queues: []queue.ID{id}}) {
		for i := range response.Queues {
			q := &response.Queues[i]
			bodies, messages := q.Bytes+q.DeadBytes, q.Ready+q.Unacked+q.DeadLetters
			size := bodies + s.propertyBytes(ctx, id, q.Ready+q.Unacked, false) + s.propertyBytes(ctx, id, q.DeadLetters, true)
			size += size/max(messages, 1)*q.Scheduled + (messages+q.Scheduled)*messageOverhead
			bytes, ok = max(bytes, size), true
		}
	}
	return bytes, ok
}

// Sizes estimates the sizes of many queues from their statistics alone. It omits a queue whose leader does not respond before ctx ends.
func (s Survey) Sizes(ctx context.Context, ids []queue.ID) map[queue.ID]uint64 {
	sizes := make(map[queue.ID]uint64)
	for ; len(ids) > 0 && ctx.Err() == nil; ids = ids[min(len(ids), sizesAtOnce):] {
		for _, response := range s.Peers.Query(ctx, nodequery.Request{Kind: nodequery.Queues, Queues: ids[:min(len(ids), sizesAtOnce)]}) {
			for i := range response.Queues {
				q := &response.Queues[i]
				messages := q.Ready + q.Unacked + q.DeadLetters + q.Scheduled
				sizes[q.Queue] = max(sizes[q.Queue], q.Bytes+q.DeadBytes+messages*(messageOverhead+assumedProperties))
			}
		}
	}
	return sizes
}

// propertyBytes estimates the size of the properties and headers of a queue's messages or dead letters, which no statistic has.
// The place with the largest properties may be an exception, as the head often is, so it counts only for its own messages.
func (s Survey) propertyBytes(ctx context.Context, id queue.ID, messages uint64, dead bool) (bytes uint64) {
	var sampled, read uint64
	var means []uint64 // of each place
	b, gap := leader.Browse{Letters: dead, Limit: sampleLength}, max(messages/samplePlaces, sampleLength)-sampleLength
	for len(means) < samplePlaces && sampled < messages && (len(means) < 2 || read < sampleBytes) {
		page, err := s.Browse(ctx, id, b, "")
		if err != nil || len(page.Messages) == 0 { // an unreadable message must not prevent the move, and the copy checks the real sizes
			break
		}
		before := bytes
		for i := range page.Messages {
			m := &page.Messages[i]
			bytes += uint64(m.Message.PayloadSize() + len(m.Message.Exchange) + len(m.Message.RoutingKey))
			sampled, read, b.After = sampled+1, read+uint64(m.BodyBytes), m.Number+gap
		}
		means = append(means, (bytes-before)/uint64(len(page.Messages)))
	}
	slices.Sort(means)
	var sum uint64
	for _, mean := range means {
		sum += min(mean, means[max(len(means)-2, 0)])
	}
	return bytes + cmp.Or(sum/uint64(max(len(means), 1)), assumedProperties)*(messages-min(sampled, messages))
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
		if spare[d.Name] = d.Free - min(d.Free, d.Limit+marginBytes); d.Alarm {
			spare[d.Name] = 0
		}
	}
	return spare
}
