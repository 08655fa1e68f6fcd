package find

import (
	"fmt"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// The values of location.State.
const (
	stateReady      = "ready"
	stateUnacked    = "unacknowledged"
	stateScheduled  = "scheduled"
	stateRetry      = "waiting_for_retry"
	stateDeadLetter = "pending_dead_letter"
	stateStream     = "in_stream"
	stateLeaving    = "being_removed"
)

// location is a stored copy of a message. Times are in Unix milliseconds.
type location struct {
	Text          string `json:"text"`
	State         string `json:"state"`
	Queue         string `json:"queue,omitempty"` // omitted if the message is waiting in a delayed message exchange
	Exchange      string `json:"exchange"`
	RoutingKey    string `json:"routing_key"`
	MessageID     string `json:"message_id,omitempty"`
	CorrelationID string `json:"correlation_id,omitempty"`
	Number        uint64 `json:"number"` // as in the lists of messages, scheduled messages and pending dead letters
	Requeues      uint32 `json:"requeue_count"`
	PublishedAt   int64  `json:"published_at,omitempty"`
	ExpiresAt     int64  `json:"expires_at,omitempty"`
	DeliverAt     int64  `json:"deliver_at,omitempty"` // the end of a schedule or of a retry delay
	Reason        string `json:"reason,omitempty"`     // why a pending dead letter was dead-lettered
	Consumer      string `json:"consumer_tag,omitempty"`
	// Connections has the consumer's connection. It has several if they share the node, the queue and the consumer tag.
	Connections []Connection `json:"connections,omitempty"`
}

// locationOf describes a match. connections lists the connections that may hold the message.
func locationOf(q *topology.Queue, m *match, connections []Connection, now time.Time) location {
	l := location{
		Queue: q.Name, Exchange: m.Exchange, RoutingKey: m.RoutingKey, MessageID: m.MessageID, CorrelationID: m.CorrelationID,
		Number: m.Number, Requeues: m.Requeues, PublishedAt: api.Milliseconds(m.PublishedAt),
	}
	switch {
	case q.Delays != "":
		l.State, l.Queue, l.Exchange, l.DeliverAt = stateScheduled, "", q.Delays, api.Milliseconds(m.Until)
		l.Text = fmt.Sprintf("scheduled in the delayed message exchange %s until %s", q.Delays, clock(m.Until, now))
		if m.Part == leader.SearchDeadLetters || m.Leaving { // such an exchange routes a due message as a dead letter
			l.Text = fmt.Sprintf("due in the delayed message exchange %s; its queues have not accepted it yet", q.Delays)
		}
	case m.Part == leader.SearchScheduled:
		l.State, l.DeliverAt = stateScheduled, api.Milliseconds(m.Until)
		l.Text = fmt.Sprintf("scheduled in %s until %s", q.Name, clock(m.Until, now))
	case m.Part == leader.SearchDeadLetters:
		l.State, l.Reason = stateDeadLetter, m.Reason.String()
		l.Text = fmt.Sprintf("a pending dead letter in %s: it %s at %s, and a target queue has not accepted it yet",
			q.Name, deathOf(m.Reason), clock(m.DeadLetteredAt, now))
	case q.Stream():
		l.State, l.Text = stateStream, fmt.Sprintf("stored in the stream %s at offset %d", q.Name, m.Number-1)
	default:
		l.describeQueued(q, m, connections, now)
	}
	return l
}

func (l *location) describeQueued(q *topology.Queue, m *match, connections []Connection, now time.Time) {
	l.ExpiresAt = api.Milliseconds(m.Until)
	switch {
	case m.Unacked:
		l.State, l.Consumer, l.Connections = stateUnacked, m.Consumer, connections
		l.Text = fmt.Sprintf("unacknowledged in %s; %s", q.Name, holderOf(m, connections))
	case m.Leaving:
		l.State, l.Text = stateLeaving, fmt.Sprintf("being removed from %s; search again for the outcome", q.Name)
	case !m.RetryAt.IsZero():
		l.State, l.DeliverAt = stateRetry, api.Milliseconds(m.RetryAt)
		l.Text = fmt.Sprintf("waiting in %s for a retry at %s", q.Name, clock(m.RetryAt, now))
	default:
		l.State, l.Text = stateReady, fmt.Sprintf("ready in %s, published at %s", q.Name, clock(m.PublishedAt, now))
		if q.Paused {
			l.Text += "; the queue is paused"
		}
	}
	switch {
	case m.Requeues == 1:
		l.Text += "; it was requeued once"
	case m.Requeues > 1:
		l.Text += fmt.Sprintf("; it was requeued %d times", m.Requeues)
	}
}

func holderOf(m *match, connections []Connection) string {
	switch {
	case m.Edge == "":
		return "an operator is moving it"
	case m.Consumer == "":
		return fmt.Sprintf("a client of node %s fetched it with basic.get", nodeName(m.Edge))
	case len(connections) == 0:
		return fmt.Sprintf("consumer %s on node %s holds it", m.Consumer, nodeName(m.Edge))
	}
	names := make([]string, len(connections))
	for i, c := range connections {
		names[i] = c.Name
		if c.ClientName != "" {
			names[i] = fmt.Sprintf("%s (%s)", c.ClientName, c.Name)
		}
	}
	return fmt.Sprintf("consumer %s of connection %s holds it", m.Consumer, strings.Join(names, " or "))
}

func deathOf(r queue.Reason) string {
	switch r {
	case queue.Rejected:
		return "was rejected"
	case queue.Expired:
		return "expired"
	case queue.MaxLen:
		return "exceeded the queue's length limit"
	case queue.DeliveryLimited:
		return "exceeded the delivery limit"
	}
	return "was dead-lettered"
}

// clock formats t in UTC. It omits the date if that is today's.
func clock(t, now time.Time) string {
	if t.UTC().Format(time.DateOnly) == now.UTC().Format(time.DateOnly) {
		return t.UTC().Format(time.TimeOnly) + " UTC"
	}
	return t.UTC().Format(time.DateTime) + " UTC"
}

// nodeName returns the name in a ServerID, which has the form name@incarnation.
func nodeName(serverID string) string {
	name, _, _ := strings.CutLast(serverID, "@")
	return name
}
