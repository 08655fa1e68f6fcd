package management

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/doctor"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// This file recognizes the queues whose backlog or losses are what their settings ask for.

// keepsLastValue reports whether each message is meant to replace the previous one.
func keepsLastValue(s *queue.Settings) bool {
	return s.MaxLength.Set && s.MaxLength.N <= 1 && s.Overflow == queue.DropHead
}

// deliversOrDrops reports whether a message is meant only for a consumer that is ready for it.
func deliversOrDrops(s *queue.Settings) bool { return s.MessageTTL.Set && s.MessageTTL.N == 0 }

func isMQTTSession(queue string) bool { return strings.HasPrefix(queue, "mqtt-subscription-") }

// intendedLoss reports whether the settings ask for the losses of a counter.
func intendedLoss(s *queue.Settings, c queue.Counter) bool {
	return (c == queue.DiscardedMaxLen && keepsLastValue(s)) || (c == queue.DiscardedExpired && deliversOrDrops(s))
}

// parks reports whether a queue is meant to hold messages without a consumer. An MQTT session's queue and a last-value queue are. So is a
// delay queue, which dead-letters its expired messages and has never been consumed from.
func parks(s *queue.Settings, l *queue.Ledger) bool {
	delays := s.DeadLetters && (s.MessageTTL.Set || l.Count(queue.DeadLetteredExpired) > 0) && l.Count(queue.CountAcknowledged) == 0
	return delays || isMQTTSession(s.Name) || keepsLastValue(s)
}

// isUnread reports whether an exclusive queue's owner does not read it. No other application can, so none is missing.
func isUnread(def *topology.Queue, q *observe.Queue) bool {
	return def.Exclusive && q.Consumers == 0 && q.Unacked == 0 && q.Polling == nil
}

func isBounded(s *queue.Settings) bool {
	return s.MessageTTL.Set || s.MaxLength.Set || s.MaxLengthBytes.Set
}

// pollingFacts returns nil unless workers serve the queue with basic.get.
func pollingFacts(q *observe.Queue, s *queue.Settings) *doctor.Polling {
	p := q.Polling
	if p == nil || q.Consumers > 0 {
		return nil
	}
	return &doctor.Polling{
		Idle: time.Duration(p.Idle) * time.Second, Usual: time.Duration(p.Usual) * time.Second, Held: time.Duration(p.Held) * time.Second,
		Timeout: time.Duration(min(s.ConsumerTimeout.N, math.MaxInt32)) * time.Millisecond,
	}
}

// mayBeIntended reports whether the definitions suggest that a queue's symptoms will not count.
func mayBeIntended(t *topology.Topology, q *topology.Queue) bool {
	if q.Exclusive || isMQTTSession(q.Name) {
		return true
	}
	user, operator := t.QueuePolicies(q)
	for _, p := range [...]*policy.Policy{user, operator} {
		if p != nil && p.Definition[policy.SilenceKey] != nil {
			return true
		}
	}
	s := t.Settings(q)
	return keepsLastValue(&s) || deliversOrDrops(&s) || (s.DeadLetters && s.MessageTTL.Set)
}

// unconsumedQueue is a queue that has never been consumed from.
type unconsumedQueue struct {
	facts       *doctor.Queue
	deadLetters bool // it has a dead-letter exchange
}

// readPurposes reads the first message of each queue to learn what the settings do not show. The queue is a delay queue if it will
// dead-letter that message when it expires. It is a dead-letter queue if that message has failed elsewhere.
func readPurposes(ctx context.Context, o Observer, queues map[queue.ID]unconsumedQueue) {
	observer, ok := o.(outcomeObserver)
	if !ok || len(queues) == 0 {
		return
	}
	ids := slices.Collect(maps.Keys(queues))
	for _, head := range observer.FirstMessages(ctx, ids) {
		q, m := queues[head.Queue], message.Stored(head.Properties)
		if _, expires, err := m.TTL(); err == nil && expires && q.deadLetters {
			q.facts.Parks = true
		}
		headers := m.Headers()
		reason, _ := headers["x-last-death-reason"].(string)
		source, _ := headers["x-last-death-queue"].(string)
		if reason != "" && reason != queue.Expired.String() && source != q.facts.Name { // a replayed message is back in its source queue
			q.facts.DeadLettersOf = source
		}
	}
}
