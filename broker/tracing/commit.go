package tracing

import (
	"context"

	trace "go.opentelemetry.io/proto/slim/otlp/trace/v1"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
)

// Committer wraps next to trace transactional publishes. Each message's span covers the whole commit.
func (t *Tracer) Committer(next core.Committer) core.Committer { return committer{t, next} }

type committer struct {
	t    *Tracer
	next core.Committer
}

func (c committer) Commit(ctx context.Context, messages []queue.Routed, settlements []core.Settlement) error {
	var spans []*trace.Span
	for i := range messages {
		if from, traced := parentOf(&messages[i].Message); traced {
			spans = append(spans, beginPublish(from, messages[i].Queues, &messages[i].Message))
		}
	}
	err := c.next.Commit(ctx, messages, settlements)
	for _, span := range spans {
		c.t.end(span, err)
	}
	return err
}
