package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/xslices"
)

// queueNames returns the configured queue names, or else generates unique names.
func queueNames(cfg *Config) []string {
	if len(cfg.QueueNames) > 0 {
		return cfg.QueueNames
	}
	prefix := "warren-bench-" + strings.ToLower(rand.Text()[:12])
	names := make([]string, cfg.Queues)
	for i := range names {
		names[i] = fmt.Sprintf("%s-%d", prefix, i+1)
	}
	return names
}

// share returns the queues assigned to one client. Each client gets at least one queue, and each queue gets at least one client.
func share(queues []string, index, clients int) []string {
	var own []string
	for i := index % len(queues); i < len(queues); i += clients {
		own = append(own, queues[i])
	}
	return own
}

// createdQueue records a queue created by the run, along with the endpoint used to declare it.
type createdQueue struct {
	name     string
	endpoint int
}

// admin is a connection that creates and deletes queues.
type admin interface {
	// declare adds the queue to run.created, unless it already exists.
	declare(q createdQueue) error
	delete(name string) error
	close()
}

func (r *run) connectAdmin(ctx context.Context, e endpoint, name string) (admin, error) {
	if e.stream {
		return r.connectStreamAdmin(ctx, e, name)
	}
	return r.connect(ctx, e, name)
}

// declareQueues spreads the declarations over the endpoints, because RabbitMQ places a queue's leader on the declaring client's node. It
// logs in to every endpoint once, which also verifies the endpoint.
func (r *run) declareQueues(ctx context.Context) error {
	for i := range r.endpoints {
		if err := r.declareThrough(ctx, i); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) declareThrough(ctx context.Context, endpoint int) error {
	c, err := r.connectAdmin(ctx, r.endpoints[endpoint], "setup")
	if err != nil {
		return err
	}
	defer c.close()
	// Do not interrupt a declaration in progress. If abandoned, it could create its queue after the cleanup has run.
	for i := endpoint; i < len(r.queues) && ctx.Err() == nil; i += len(r.endpoints) {
		if err := c.declare(createdQueue{r.queues[i], endpoint}); err != nil {
			return fmt.Errorf("cannot declare queue %q on %v: %w", r.queues[i], r.endpoints[endpoint], err)
		}
	}
	return ctx.Err()
}

func (c *conn) delete(name string) error {
	_, err := call[*wire.QueueDeleteOk](c, channelID, &wire.QueueDelete{Queue: name})
	return err
}

func (c *conn) declare(q createdQueue) error {
	r := c.run
	if len(r.cfg.QueueNames) > 0 {
		existing, err := call[*wire.QueueDeclareOk](c, channelID, &wire.QueueDeclare{Queue: q.name, Passive: true})
		if err == nil {
			r.existing = true
			r.backlog += int64(existing.MessageCount)
			r.logf("Using existing queue %q with %d messages and %d consumers.", q.name, existing.MessageCount, existing.ConsumerCount)
			return nil
		}
		if !isNotFound(err) {
			return err
		}
		if err := c.openChannel(); err != nil {
			return err
		}
	}
	request := &wire.QueueDeclare{Queue: q.name, Durable: true, Arguments: wire.Table{"x-queue-type": r.cfg.QueueType}}
	switch r.cfg.QueueType {
	case "transient":
		request.Durable, request.Arguments["x-queue-type"] = false, "classic"
	case "default":
		request.Arguments = nil
	}
	reply, err := call[*wire.QueueDeclareOk](c, channelID, request)
	_, refused := errors.AsType[*closeError](err)
	switch {
	case err == nil && (reply.MessageCount > 0 || reply.ConsumerCount > 0): // another client created the queue first, so this run must not delete it
	case err == nil, !refused && len(r.cfg.QueueNames) == 0: // delete the queue later; an unanswered declare counts too, but only for a name that this run generated
		r.created = append(r.created, q)
	}
	return err
}

// isNotFound reports whether err is the broker's NOT_FOUND error. RabbitMQ also returns it if a queue exists but its node is down. That is
// harmless: the attempt to create the queue then fails too, so the run never treats the queue as its own and deletes it.
func isNotFound(err error) bool {
	closed, ok := errors.AsType[*closeError](err)
	return ok && closed.scope == "channel" && closed.code == wire.NotFound
}

// deleteQueues deletes the queues created by the run. It opens new connections, because the existing connections may be blocked or broken.
// If a deletion fails, the queue stays in r.created.
func (r *run) deleteQueues(ctx context.Context) error {
	var errs []error
	for i := 0; i < len(r.endpoints) && len(r.created) > 0; i++ {
		errs = append(errs, r.deleteThrough(ctx, i, func(q createdQueue) bool { return q.endpoint == i }))
	}
	// If a node is down, delete its queues through another URL. Do so only for generated names, because that URL may point to a different
	// cluster, where a user-specified name could match an unrelated queue.
	if i := slices.Index(errs, nil); i >= 0 && len(r.created) > 0 && len(r.cfg.QueueNames) == 0 {
		errs = append(errs, r.deleteThrough(ctx, i, func(createdQueue) bool { return true }))
	}
	if len(r.created) == 0 {
		return nil
	}
	return fmt.Errorf("cannot delete the run's queues; delete them manually (%s): %w", listQueues(r.remainingQueues()), errors.Join(errs...))
}

func (r *run) deleteThrough(ctx context.Context, endpoint int, selected func(createdQueue) bool) error {
	c, err := r.connectAdmin(ctx, r.endpoints[endpoint], "cleanup")
	if err != nil {
		return err
	}
	defer c.close()
	r.created = slices.DeleteFunc(r.created, func(q createdQueue) bool {
		if err != nil || !selected(q) {
			return false
		}
		err = c.delete(q.name)
		return err == nil
	})
	return err
}

func (r *run) remainingQueues() []string {
	return xslices.Map(r.created, func(q createdQueue) string { return q.name })
}

// listQueues formats queue names as a single line.
func listQueues(names []string) string {
	const shown = 3
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}
