package core

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/consume"
)

// ConsumerActivity says how a consumer settles its deliveries.
type ConsumerActivity struct {
	Connection *Info
	Queue      queue.ID
	Tag        string
	Prefetch   int
	Timeout    time.Duration // the acknowledgement timeout, if the consumer or its queue has its own

	Held   uint64 // unsettled deliveries
	NotDue uint64 // the part of Held that consists of tasks with a due time in the future
	// Silent is the time for which the consumer has held messages without settling any. A task counts only once it is due.
	Silent time.Duration
	// Usual is the longest recent value of Silent that ended with a settlement.
	Usual time.Duration
	// Refused counts the messages that were rejected or requeued since the last acknowledgement. It is 0 if none was in the last minute.
	Refused uint64
}

// ConsumerActivities lists the consumers that acknowledge, in no particular order. It omits those for which wanted returns false.
// The Connection is not set when wanted is called.
func (b *Broker) ConsumerActivities(wanted func(*ConsumerActivity) bool) (list []ConsumerActivity) {
	var subscribers []*Subscriber
	var a ConsumerActivity
	for _, c := range b.named("") {
		c.mu.Lock()
		subscribers = slices.AppendSeq(subscribers[:0], maps.Keys(c.subscribers))
		c.mu.Unlock()
		for _, k := range subscribers {
			w, ok := k.sub.(*watchedSubscription)
			if !ok {
				continue
			}
			if a = w.activity(); wanted(&a) {
				a.Connection = c.infoWithProperties()
				list = append(list, a)
			}
		}
	}
	return list
}

// watchedSubscription observes the deliveries and settlements of a consumer of any protocol, once per batch. Like namedSubscription, it
// sits between the subscription and the front end in both directions.
type watchedSubscription struct {
	consume.Subscription
	consume.Sink
	k *Subscriber

	mu        sync.Mutex
	held      uint64
	scheduled scheduledTasks // a part of held
	refused   uint64
	since     time.Duration // the latest settlement, or the delivery that ended an idle period; on the clock of Client.AckTime
	refusedAt time.Duration
	usual     time.Duration
}

func (w *watchedSubscription) Deliver(ds []leader.Delivery) {
	w.mu.Lock()
	idle := w.held <= uint64(len(w.scheduled))
	if added := w.scheduled.add(ds, w.k.session.c.AckTime); idle && added < len(ds) {
		w.since = w.k.session.c.AckTime()
	}
	w.held += uint64(len(ds))
	w.mu.Unlock()
	w.Sink.Deliver(ds)
}

func (w *watchedSubscription) Settle(outcome leader.Outcome, ranges []queue.Range) {
	w.record(outcome, ranges)
	w.Subscription.Settle(outcome, ranges)
}

func (w *watchedSubscription) Modify(outcome leader.Outcome, seq uint64, m leader.Modification) {
	w.record(outcome, []queue.Range{{First: seq, Last: seq}})
	w.Subscription.Modify(outcome, seq, m)
}

func (w *watchedSubscription) record(outcome leader.Outcome, ranges []queue.Range) {
	var n uint64
	for _, r := range ranges {
		n += r.Last - r.First + 1
	}
	now := w.k.session.c.AckTime()
	w.mu.Lock()
	defer w.mu.Unlock()
	held, due := w.held, w.scheduled.remove(ranges)
	w.held -= min(n, held)
	switch outcome {
	case leader.Ack:
		w.refused = 0
	case leader.Reject, leader.Requeue, leader.Fail:
		w.refused, w.refusedAt = w.refused+n, now
	default: // the broker settled the messages, so the client has shown no progress
		return
	}
	if held > 0 {
		w.usual = max(now-max(w.since, due), w.usual-w.usual/16)
	}
	w.since = now
}

func (w *watchedSubscription) activity() ConsumerActivity {
	now := w.k.session.c.AckTime()
	w.mu.Lock()
	defer w.mu.Unlock()
	a := ConsumerActivity{Queue: w.k.Queue.ID, Tag: w.k.Tag, Prefetch: w.k.Prefetch, Held: w.held, Usual: w.usual}
	if timeout := w.k.CurrentTimeout(); timeout != w.k.session.c.cfg.ConsumerTimeout {
		a.Timeout = timeout
	}
	notDue, since := w.scheduled.status(now)
	if w.held > uint64(len(w.scheduled)) || since < w.since {
		since = w.since
	}
	a.NotDue, a.Silent = notDue, max(now-since, 0)
	if now-w.refusedAt < refusal.Window {
		a.Refused = w.refused
	}
	return a
}
