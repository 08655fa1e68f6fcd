package stream

import (
	"context"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// administration handles the requests that create, delete and find streams and super streams.
type administration struct{ c *conn }

// handle reports whether the command is one of those requests.
func (a administration) handle(ctx context.Context, id uint32, command frame.Command) bool {
	c := a.c
	streams := core.StreamAdmin{Session: c.session}
	super := core.SuperStreams{Session: c.session, MaxPartitions: c.server.cfg.MaxPartitions}
	switch m := command.(type) {
	case *frame.Create:
		c.respond(id, m, streams.Create(ctx, m.Stream, m.Arguments))
	case *frame.Delete:
		c.respond(id, m, streams.Delete(ctx, m.Stream))
		c.Attend(ctx, false) // free the IDs of the stream's publishers and subscriptions before the next request
	case *frame.Metadata:
		c.out.send(id, metadata{c}.locate(ctx, m.Streams))
	case *frame.CreateSuperStream:
		spec := core.SuperStreamSpec{Name: m.SuperStream, Partitions: m.Partitions, BindingKeys: m.BindingKeys, Arguments: m.Arguments}
		c.respond(id, m, super.Create(ctx, spec))
	case *frame.DeleteSuperStream:
		c.respond(id, m, super.Delete(ctx, m.SuperStream))
		c.Attend(ctx, false)
	case *frame.Route:
		names, err := super.Route(ctx, m.SuperStream, m.RoutingKey)
		c.respondToQuery(id, &frame.RouteResponse{Code: c.result(m.Key(), err), Streams: names})
	case *frame.Partitions:
		names, err := super.Partitions(ctx, m.SuperStream)
		c.respondToQuery(id, &frame.PartitionsResponse{Code: c.result(m.Key(), err), Streams: names})
	default:
		return false
	}
	return true
}
