package stream

import (
	"context"
	"testing"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// laggingDefinitions runs a pending step in the next read barrier.
type laggingDefinitions struct {
	core.Definitions
	pending chan func() error
}

func (d laggingDefinitions) Current(ctx context.Context) error {
	select {
	case step := <-d.pending:
		return step()
	default:
		return d.Definitions.Current(ctx)
	}
}

func TestMetadataSeesADeletionThatAnotherNodeHasReported(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		pending := make(chan func() error, 1)
		r.coreCfg.Definitions = laggingDefinitions{r.coreCfg.Definitions, pending}
		c, other := r.connect("s"), r.connect()
		request := &frame.Metadata{Streams: []string{"s"}}
		code := func() frame.Code { return c.next().(*frame.MetadataResponse).Streams[0].Code }
		pending <- func() error { return leader.ErrUnavailable } // without a majority, the node's own copy is used
		c.send(request)
		equal(t, code(), frame.OK)
		equal(t, len(pending), 0)

		caughtUp := make(chan error)
		pending <- func() error { return <-caughtUp }
		c.send(request)
		other.expectCode(&frame.Delete{Stream: "s"}, frame.OK)
		close(caughtUp)
		equal(t, code(), frame.NoStream)
	})
}
