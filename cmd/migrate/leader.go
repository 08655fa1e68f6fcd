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
	// countTimeout is RabbitMQ's timeout for getting a message count from a queue's leader. On a timeout, RabbitMQ reports an empty queue.
	countTimeout = 250 * time.Millisecond
	// countAttempts limits the attempts in recountIfSlow. On a slow network, every attempt can exceed countTimeout.
	countAttempts = 5
)

var errNoLeader = errors.New("it has no leader at the source, or is still recovering; start its RabbitMQ nodes and migrate again")

// awaitLeader waits until the source can report a queue's length correctly. RabbitMQ reports a leaderless quorum queue or stream as empty.
// A recovering quorum queue reports old counts and can deliver messages out of order.
func (v *mover) awaitLeader(ctx context.Context, j *job) error {
	if (j.listed.Type != "quorum" && !j.isStream()) || v.source.isWarren() {
		return nil
	}
	check := leaderCheck{source: v.source, queue: j.queueName, stream: j.isStream()}
	for deadline := time.Now().Add(leaderTimeout); ; {
		ready, err := check.ready(ctx)
		failedBefore, hasLeader := errors.Is(j.cause, errNoLeader), check.lastIndex > 0
		if ready && failedBefore {
			j.problem, j.cause = "", nil
		}
		switch {
		case ready, err != nil && !hasStatus(err, http.StatusInternalServerError): // keep waiting after status 500, which means that a queue member's node has just stopped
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

// recountIfSlow calls read again if a slow call returned 0. RabbitMQ reports 0 messages if the leader does not respond in time.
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
	// lastIndex is the Raft index that the leader must apply to count as recovered. Later polls do not update it, because a busy leader may
	// never catch up with the end of its growing log.
	lastIndex float64
}

// ready reports whether the queue has recovered and has a running leader. A majority of the queue's members must be running too.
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
	case c.stream, len(q.Online) < len(q.Members): // skip the Raft status request, which fails on RabbitMQ 4.2 for a stream or if a member is offline
		return true, nil
	}
	return c.recovered(ctx)
}

// recovered reports whether the leader has applied its log. It also returns true if the RabbitMQ version does not report Raft indexes.
func (c *leaderCheck) recovered(ctx context.Context) (bool, error) {
	var members []struct {
		State string `json:"Raft State"`
		// For a stopped member, RabbitMQ reports the indexes as empty strings.
		LastIndex any `json:"Last Log Index"`
		Applied   any `json:"Last Applied"`
	}
	err := c.source.get(ctx, control.Path("queues", "quorum", c.queue.vhost, c.queue.name, "status"), &members)
	if hasStatus(err, http.StatusNotFound) || hasStatus(err, http.StatusBadRequest) { // RabbitMQ returns 400 if a name contains a slash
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
