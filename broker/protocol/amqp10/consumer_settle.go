package amqp10

import (
	"context"
	"strings"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/broker/typed"
)

func (k *consumer) settle(_ context.Context, tags []uint64, state wire10.DeliveryState) error {
	k.progress.settled()
	if transactional, ok := state.(wire10.TransactionalState); ok {
		return k.settleInTransaction(tags, transactional)
	}
	return k.applyOutcome(tags, state)
}

// outcomeOf returns state if it is a terminal outcome, and the source's default outcome otherwise.
func (k *consumer) outcomeOf(state wire10.DeliveryState) wire10.DeliveryState {
	switch state.(type) {
	case wire10.Accepted, wire10.Rejected, wire10.Released, wire10.Modified:
		return state
	}
	return k.plan.answer.DefaultOutcome
}

// answerFor converts a delivery state to a queue settlement.
func (k *consumer) answerFor(state wire10.DeliveryState) leader.Outcome {
	switch outcome := k.outcomeOf(state).(type) {
	case wire10.Accepted:
		return leader.Ack
	case wire10.Rejected:
		return leader.Reject
	case wire10.Modified:
		if outcome.UndeliverableHere {
			return leader.Reject
		}
		if outcome.DeliveryFailed {
			return leader.Fail
		}
	}
	return leader.Requeue
}

// answerAtEnd returns the outcome for the messages that are unsettled when the link ends. The client may never have received them, so the
// result always requeues them, even if the link's default outcome is "accepted" or "rejected".
func (k *consumer) answerAtEnd(why ending) leader.Outcome {
	switch {
	case why.byBroker(), k.l.s.c.client.IsMover():
	case why.byClient && k.jms: // a JMS client settles all messages seen by the application, so the rest were only prefetched
	case why.scope != linkScope && !why.byClient, k.answerFor(nil) == leader.Fail:
		return leader.Fail // count a failed delivery, since a message may have crashed the client
	}
	return leader.Interrupt
}

// applyOutcome settles deliveries. If it fails, some may remain unsettled until the link ends and requeues them.
func (k *consumer) applyOutcome(tags []uint64, state wire10.DeliveryState) (err error) {
	var annotations queue.Annotations
	var notBefore int64
	if modified, ok := k.outcomeOf(state).(wire10.Modified); ok {
		if annotations, notBefore, err = modifiedAnnotations(modified.MessageAnnotations); err != nil {
			return err
		}
	}
	answer := k.answerFor(state)
	if answer == leader.Requeue && len(annotations) == 0 && k.releasesPrefetch() {
		answer = leader.Interrupt
	}
	// On a classic queue, requeue with Modify, because Settle would count the requeue as a failed delivery.
	modify := len(annotations) > 0 || (answer == leader.Requeue && k.core.Type == stats.Classic)
	for _, tag := range tags {
		if !modify {
			k.core.Settle(tag, answer)
		} else if err := k.core.Modify(tag, answer, annotations, notBefore); err != nil {
			return err
		}
	}
	return nil
}

// releasesPrefetch reports whether a "released" outcome returns prefetched messages that never reached the application. The caller requeues
// those with leader.Interrupt, so that they do not count as failed. Qpid JMS also releases a message when a MessageListener throws an
// exception. The link's credit tells the cases apart: the client revokes it only before releasing prefetched messages.
//
// The result is always false below cluster level 4, where a classic queue would count leader.Interrupt as a failed delivery.
func (k *consumer) releasesPrefetch() (yes bool) {
	s := k.l.s
	s.mu.Lock()
	stopped := k.l.credit == 0 || k.draining
	s.mu.Unlock()
	if (k.jms && stopped) || s.c.client.IsMover() {
		s.c.limits.Definitions.View(func(t *topology.Topology) { yes = t.Level() >= level.Fourth })
	}
	return yes
}

// redeliveryTimeKey is the annotation that delays redelivery. A client sets it in a "modified" outcome.
const redeliveryTimeKey = "x-opt-delivery-time"

// modifiedAnnotations validates and encodes the annotations of a "modified" outcome. The notBefore result is the earliest redelivery time
// in Unix milliseconds, or 0 for immediate redelivery.
func modifiedAnnotations(m wire10.Map) (annotations queue.Annotations, notBefore int64, err error) {
	var encoded []byte
	for _, entry := range m {
		key, _ := entry.Key.(wire10.Symbol)
		if !strings.HasPrefix(string(key), "x-") {
			return nil, 0, linkErrorf(wire10.InvalidField, "annotation '%.64v' of a modified outcome must be a symbol that begins with x-", entry.Key)
		}
		if key == redeliveryTimeKey {
			notBefore, err = typed.Time(entry.Value)
			if err != nil {
				return nil, 0, linkErrorf(wire10.InvalidField, "annotation '%s': %s %v", key, typed.Quote(entry.Value), err)
			}
		}
		encoded = wire10.AppendValue(encoded[:0], entry.Value)
		annotations = annotations.Append([]byte(key), encoded)
	}
	return annotations, notBefore, nil
}
