package workload

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
)

// ChangeLocalLimits keeps changing and removing a policy that tiers all streams, until the final drain. The limits are multiples of
// segmentBytes, or a few seconds. No check depends on the outcome of a request, because clients must not notice where messages are stored.
func (o Operator) ChangeLocalLimits(ctx context.Context, segmentBytes int) {
	const path = policies + "tiering"
	rng := o.c.random("local limits")
	for ok := true; ok; ok = o.c.pace(ctx, between(rng, time.Second, 8*time.Second)) {
		limits := object{}
		if !oneIn(rng, 3) {
			limits["local-max-length-bytes"] = pick(rng, 0, 0, 1, 3) * segmentBytes
		}
		if oneIn(rng, 2) {
			limits["local-max-age"] = pick(rng, "1s", "5s", "1h")
		}
		e := history.Event{Type: history.Note, Node: 1 + rng.IntN(len(o.c.hosts)), Name: fmt.Sprint("local limits ", limits)}
		var err error
		if len(limits) == 0 {
			err = o.c.deleteResource(ctx, e.Node, path)
		} else {
			err = o.c.callJSON(ctx, e.Node, http.MethodPut, path, streamPolicy(0, limits), nil)
		}
		if err != nil {
			e.Detail = err.Error()
		}
		o.c.rec.Record(e)
	}
}

// FixLocalLimit gives all streams a local length limit, which takes precedence over the policy of ChangeLocalLimits.
func (o Operator) FixLocalLimit(ctx context.Context, bytes int) error {
	policy := streamPolicy(1, object{"local-max-length-bytes": bytes})
	return o.c.retry(ctx, func() error { return o.c.callJSON(ctx, 1, http.MethodPut, policies+"fixed-tiering", policy, nil) })
}

func streamPolicy(priority int, definition object) object {
	return object{"pattern": ".*", "apply-to": "streams", "priority": priority, "definition": definition}
}

// DeleteStreams deletes the streams of the streams workload, if it is in use. Call it after the clients have stopped.
func (c *Clients) DeleteStreams(ctx context.Context) error {
	if c.streams == nil {
		return nil
	}
	for _, stream := range allStreams {
		if err := c.retry(ctx, func() error { return c.deleteResource(ctx, 1, "/api/queues/%2F/"+stream) }); err != nil {
			return fmt.Errorf("delete the stream %s: %w", stream, err)
		}
	}
	return nil
}
