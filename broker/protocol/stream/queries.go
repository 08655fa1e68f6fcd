package stream

import (
	"context"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// queries handles the commands about a stream's offsets and publishing IDs.
type queries struct{ c *conn }

// handle reports whether the command is one of those.
func (q queries) handle(ctx context.Context, id uint32, command frame.Command) bool {
	c := q.c
	switch m := command.(type) {
	case *frame.StoreOffset:
		if err := c.queries.StoreOffset(ctx, m.Stream, m.Reference, m.Offset); err != nil { // the command has no response
			c.server.refusals.Log(c.client.Logger(), "offset not stored", "error", err)
		}
	case *frame.QueryOffset:
		offset, found, err := c.queries.Offset(ctx, m.Stream, m.Reference)
		code := c.result(m.Key(), err)
		if err == nil && !found {
			code = frame.NoOffset
		}
		c.respondToQuery(id, &frame.QueryOffsetResponse{Code: code, Offset: offset})
	case *frame.QueryPublisherSequence:
		sequence, err := c.publishers.sequence(ctx, m)
		c.respondToQuery(id, &frame.QueryPublisherSequenceResponse{Code: c.result(m.Key(), err), Sequence: sequence})
	case *frame.StreamStats:
		bounds, err := c.queries.Bounds(ctx, m.Stream)
		r := &frame.StreamStatsResponse{Code: c.result(m.Key(), err)}
		if err == nil {
			r.Stats = statistics(bounds)
		}
		c.out.send(id, r)
	case *frame.ResolveOffsetSpec:
		offset, err := q.resolve(ctx, m)
		c.out.send(id, &frame.ResolveOffsetSpecResponse{Code: c.result(m.Key(), err), Start: frame.OffsetSpec{Type: frame.OffsetAbsolute, Offset: offset}})
	default:
		return false
	}
	return true
}

// respondToQuery sends the response to a query for an offset, a publishing ID or partitions. The Java client gets no response in place of a
// temporary error, because it would read that error as "no offset", ID 0 or no partitions. After its own timeout, it retries or throws.
func (c *conn) respondToQuery(id uint32, response frame.Command) {
	code, client := codeIn(response), c.client.Info.ClientProperties
	if (code == frame.Unavailable || code == frame.InternalError) && client["platform"] == "Java" && client["product"] == "RabbitMQ Stream" {
		return
	}
	c.out.send(id, response)
}

func (q queries) resolve(ctx context.Context, m *frame.ResolveOffsetSpec) (offset uint64, err error) {
	start, err := startOf(m.Start)
	if err != nil {
		return 0, err
	}
	seq, err := q.c.queries.Resolve(ctx, m.Stream, start)
	return max(seq, 1) - 1, err
}

// statistics returns the offsets of StreamStats, which are all -1 for an empty stream. A chunk's ID is the offset of its first message.
func statistics(b leader.StreamBounds) map[string]int64 {
	first, lastChunk, last := int64(-1), int64(-1), int64(-1)
	if b.First < b.Next {
		first, lastChunk, last = int64(b.First-1), int64(b.LastChunk-1), int64(b.Last()-1)
	}
	return map[string]int64{"first_chunk_id": first, "last_chunk_id": lastChunk, "committed_chunk_id": lastChunk, "committed_offset": last}
}
