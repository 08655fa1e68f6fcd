package migrate

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/warrenmq/warren/cmd/control"
)

const (
	// leaderTimeout is how long a queue at the source may take to elect a leader and recover.
	leaderTimeout = 30 * time.Second
	// countTimeout is how long RabbitMQ waits for a leader's count before it reports the queue as empty.
	countTimeout = 250 * time.Millisecond
	// countAttempts limits the retries of a slow count, because network latency alone can exceed countTimeout.
	countAttempts = 5
)

var errNoLeader = errors.New("it has no leader at the source, or is still recovering; start its RabbitMQ nodes and migrate again")

// awaitLeader waits until the source can count a queue correctly. RabbitMQ reports a quorum queue or stream
// without a leader as empty. While a quorum queue recovers, it reports old counts, and can deliver messages out of order.
func (v *mover) awaitLeader(ctx context.Context, j *job) error {
	if (j.listed.Type != "quorum" && !j.isStream()) || v.source.isWarren() {
		return nil
	}
	check := leaderCheck{source: v.source, queue: j.queueName, stream: j.isStream()}
	for deadline := time.Now().Add(leaderTimeout); ; {
		ready, err := check.ready(ctx)
		failedBefore, hasLeader := j.problem == errNoLeader.Error(), check.lastIndex > 0
		if ready && failedBefore {
			j.problem = ""
		}
		switch {
		case ready, err != nil && !hasStatus(err, http.StatusInternalServerError): // 500: a member's node has just stopped
			return err
		case time.Now().After(deadline), !hasLeader && (failedBefore || v.leaderTimedOut):
			v.leaderTimedOut = true
			return cmp.Or(err, errNoLeader)
		}
		if err := pause(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// recountIfSlow repeats a count that was slow and returned 0, because RabbitMQ reports 0 if the leader does not respond in time.
func recountIfSlow(read func() (count, error)) (c count, err error) {
	for range countAttempts {
		began := time.Now()
		if c, err = read(); err != nil || c != (count{}) || time.Since(began) < countTimeout {
			break
		}
	}
	return c, err
}

// leaderCheck polls one quorum queue or stream in RabbitMQ.
type leaderCheck struct {
	source *broker
	queue  queueName
	stream bool
	// lastIndex is the index that the leader must apply. It is set once, because a busy leader never catches up with its newest index.
	lastIndex float64
}

// ready reports whether the queue's leader and a majority of its members are running, and the queue has recovered.
func (c *leaderCheck) ready(ctx context.Context) (bool, error) {
	var q struct {
		State           string
		Members, Online []string
	}
	switch err := c.source.get(ctx, control.Path("queues", c.queue.vhost, c.queue.name), &q); {
	case err != nil || q.State == "down" || q.State == "minority":
		return false, err
	case q.Online != nil && len(q.Online) <= len(q.Members)/2: // RabbitMQ 3.10 does not report a lost majority in q.State
		return false, nil
	case c.stream, len(q.Online) < len(q.Members): // skip c.recovered, whose request RabbitMQ 4.2 would fail
		return true, nil
	}
	return c.recovered(ctx)
}

// recovered reports whether a leader has applied its log. It returns true if RabbitMQ is too old to expose this.
func (c *leaderCheck) recovered(ctx context.Context) (bool, error) {
	var members []struct {
		State string `json:"Raft State"`
		// The indexes of a member that is not running are empty strings.
		LastIndex any `json:"Last Log Index"`
		Applied   any `json:"Last Applied"`
	}
	err := c.source.get(ctx, control.Path("queues", "quorum", c.queue.vhost, c.queue.name, "status"), &members)
	if hasStatus(err, http.StatusNotFound) || hasStatus(err, http.StatusBadRequest) { // 400 if a name contains a slash
		return true, nil
	} else if err != nil {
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
