// Package streams serves the routes of streams: the stream protocol's publishers and consumers, stored offsets, consumer groups and super
// streams. The routes under /api/stream are RabbitMQ's.
package streams

import (
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/topology"
)

// findStream returns the stream named in the path.
func findStream(defs api.Catalog, p api.Params) (topology.Queue, error) {
	q, err := defs.FindQueue(p)
	if err == nil && !q.Stream() {
		return q, api.NotFound(fmt.Sprintf("queue '%s' in vhost '%s' is not a stream", q.Name, q.VHost))
	}
	return q, err
}

// leaderError converts an error from a stream's leader.
func leaderError(err error) error {
	switch {
	case errors.Is(err, leader.ErrNoQueue):
		return api.ErrMissing
	case errors.Is(err, leader.ErrNoConsumerGroup):
		return api.NotFound("The group does not exist")
	case errors.Is(err, leader.ErrStreamLimit):
		return api.BadRequest(err.Error())
	}
	return err
}

// lagFrom returns the number of offsets from a sequence number up to the stream's newest message.
func lagFrom(b leader.StreamBounds, seq uint64) uint64 {
	end := b.Last() + 1
	return end - min(max(seq, b.First), end)
}
