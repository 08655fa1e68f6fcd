package migrate

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/warrenmq/warren/cmd/control"
)

// leaderTimeout is how long a quorum queue at the source may take to elect a leader and recover.
const leaderTimeout = 30 * time.Second

var errNoLeader = errors.New("it has no leader at the source, or is still recovering; start its RabbitMQ nodes and migrate again")

// awaitLeader waits until the source can count a queue correctly. RabbitMQ reports a quorum queue without a leader
// as empty. While the queue recovers, it reports old counts, and can deliver messages out of order.
func (v *mover) awaitLeader(ctx context.Context, j *job) error {
	if j.listed.Type != "quorum" || v.source.isWarren() {
		return nil
	}
	check := leaderCheck{source: v.source, queue: j.queueName}
	for deadline := time.Now().Add(leaderTimeout); ; {
		if ready, err := check.ready(ctx); ready || err != nil {
			return err
		}
		if j.problem != "" || v.leaderTimedOut || time.Now().After(deadline) {
			v.leaderTimedOut = true
			return errNoLeader
		}
		if err := wait(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// leaderCheck polls one quorum queue in RabbitMQ.
type leaderCheck struct {
	source *broker
	queue  queueName
	// lastIndex is the end of the log when a leader was first seen. A busy leader never catches up with the current end.
	lastIndex float64
}

// ready reports whether the nodes of the queue's leader and of a majority are running, and the queue has recovered.
func (c *leaderCheck) ready(ctx context.Context) (bool, error) {
	var q struct {
		State           string
		Members, Online []string
	}
	switch err := c.source.get(ctx, control.Path("queues", c.queue.vhost, c.queue.name), &q); {
	case err != nil || q.State == "down" || q.State == "minority":
		return false, err
	case len(q.Online) < len(q.Members): // RabbitMQ 4.2 would fail the next request, and log a crash report
		return true, nil
	}
	return c.recovered(ctx)
}

// recovered reports whether a leader has applied its log. It assumes so if RabbitMQ is too old to report that.
func (c *leaderCheck) recovered(ctx context.Context) (bool, error) {
	var members []struct {
		State string `json:"Raft State"`
		// The indexes of a member that is not running are empty strings.
		LastIndex any `json:"Last Log Index"`
		Applied   any `json:"Last Applied"`
	}
	err := c.source.get(ctx, control.Path("queues", "quorum", c.queue.vhost, c.queue.name, "status"), &members)
	switch {
	case hasStatus(err, http.StatusNotFound):
		return true, nil
	case hasStatus(err, http.StatusInternalServerError): // a member's node has just stopped
		return false, nil
	case err != nil:
		return false, err
	}
	for _, m := range members {
		if m.State != "leader" {
			continue
		}
		if c.lastIndex == 0 {
			c.lastIndex, _ = m.LastIndex.(float64)
		}
		applied, _ := m.Applied.(float64)
		return applied >= c.lastIndex, nil
	}
	return false, nil
}
