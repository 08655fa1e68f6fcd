package roundtrip

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

// endMarker is the body of a sentinel message. The sentinel marks the end of a stream queue or an MQTT subscription.
const endMarker = "end"

// observer reads one broker.
type observer struct {
	*client
	built *Built
	seen  Observation
}

// Observe consumes all messages from a broker, including scheduled messages that are due soon. It then publishes test messages to see how
// the broker handles them. The broker is either the original or a copy. Observe is destructive, so call it only once per broker.
func (b *Built) Observe(t testing.TB, broker Broker) Observation {
	o := observer{&client{Broker: broker, t: t}, b, Observation{}}
	defer o.close()
	o.connect()
	if b.features == AllFeatures {
		o.awaitReleases()
	}
	o.readPolicies()
	for _, q := range slices.Backward(b.queues) { // reverse order reads a shovel's target before its source stream, because reading a stream appends an end marker to it
		o.readBacklog(q)
	}
	for _, q := range b.queues {
		o.probeQueue(q)
	}
	for _, e := range b.exchanges {
		for _, q := range e.queues {
			o.seen[Subject{Messages, q}] = o.records(q, o.drain(q))
		}
		o.publish(b.began, e.probes...)
		for _, q := range e.queues {
			o.noteArrivals(Subject{Routing, e.name}, q, o.drain(q))
		}
	}
	for _, s := range b.sessions {
		s.observe(o.client, b.received[s.id], o.seen)
	}
	return o.seen
}

// awaitReleases resumes the shovel and waits for the messages that are due soon. It then records the remaining scheduled messages.
func (o observer) awaitReleases() {
	for _, q := range o.built.queues {
		if q.MirrorOf != "" {
			o.request("PUT", "shovels/vhost/"+o.VHost+"/"+q.Name+"/resume", nil, nil)
		}
	}
	time.Sleep(max(time.Until(o.built.began.Add(lastDue)), 0) + shovelTime)
	for _, q := range o.built.queues {
		var scheduled struct{ Messages []object }
		o.request("GET", "queues/"+o.VHost+"/"+q.Name+"/scheduled", nil, &scheduled)
		for _, m := range scheduled.Messages {
			delete(m, "number") // a copy preserves sequence numbers only for streams
			o.seen.add(Subject{Scheduled, q.Name}, newRecord(fmt.Sprint(m["message_id"]), m))
		}
	}
}

func (o observer) readPolicies() {
	var policies []object
	o.request("GET", "policies/"+o.VHost, nil, &policies)
	for _, p := range policies {
		delete(p, "vhost")
		o.seen.add(Subject{Policy, fmt.Sprint(p["name"])}, newRecord("policy", p))
	}
}

func (o observer) readBacklog(q queue) {
	subject := Subject{Messages, q.Name}
	if q.Stream {
		o.publish(o.built.began, q.probes...) // publish the probes now, because a stream is read only once
		o.seen[subject] = o.records(q.Name, o.readStream(q.Name))
		return
	}
	held := o.ready(q.Name)
	o.drainWithPending(q, func() {
		if q.readOver10 {
			o.seen[subject] = append(o.seen[subject], o.drain10(q.Name)...)
		} else {
			o.seen[subject] = append(o.seen[subject], o.records(q.Name, o.drain(q.Name))...)
		}
	})
	late := o.seen[subject][min(held, len(o.seen[subject])):] // sort dead letters that arrived late, because their order depends on retry timers
	slices.SortStableFunc(late, func(a, b Record) int { return cmp.Compare(a.ID, b.ID) })
}

// drainWithPending calls drain repeatedly until all dead letters bound for q have arrived. One call is not enough, because a full queue
// rejects dead letters, and they arrive only after the queue has been drained.
func (o observer) drainWithPending(q queue, drain func()) {
	hasPending := func(source queue) bool {
		var state struct{ Ledger history.Counts }
		if source.DeadLetterTo == q.Name {
			o.request("GET", "queues/"+o.VHost+"/"+source.Name, nil, &state)
		}
		return state.Ledger.DeadLetters["pending"] > 0
	}
	staysFull := len(o.seen[Subject{Scheduled, q.Name}]) >= q.MaxLength // scheduled messages count toward the length limit, so they can keep even a drained queue full
	for o.built.features == AllFeatures && q.Overflow != "" && !staysFull && slices.ContainsFunc(o.built.queues, hasPending) {
		drain()
		time.Sleep(time.Second)
	}
	drain()
}

// probeQueue publishes test messages to an empty queue, to observe its bindings, limits, deduplication and dead-lettering.
func (o observer) probeQueue(q queue) {
	if q.Stream || q.MirrorOf != "" {
		return
	}
	o.publish(o.built.began, q.probes...)
	subject, path := Subject{Probes, q.Name}, o.built.deadLetterPath(q)
	if !q.expiresAtOnce() {
		d, ok, err := o.ch.Get(q.Name, false)
		o.check(err)
		if ok {
			o.noteArrivals(subject, q.Name, []amqp.Delivery{d})
			o.check(d.Reject(false))
		}
	}
	o.awaitDeadLetters(path)
	for _, reached := range path {
		o.drainWithPending(reached, func() { o.noteArrivals(subject, reached.Name, o.drain(reached.Name)) })
	}
}

func (o observer) noteArrivals(subject Subject, queue string, deliveries []amqp.Delivery) {
	for _, d := range deliveries {
		o.seen.add(subject, Record{ID: fmt.Sprintf("%s:%.40s", queue, d.Body)})
	}
}

func (o observer) records(queue string, deliveries []amqp.Delivery) (records []Record) {
	for _, d := range deliveries {
		d.Acknowledger, d.ConsumerTag, d.DeliveryTag, d.MessageCount = nil, "", 0, 0
		d.Redelivered = d.Redelivered && o.built.requeued[queue+" "+d.MessageId] // brokers may flag any message, so compare the flag only if Build requeued the message
		records = append(records, newRecord(cmp.Or(d.MessageId, string(d.Body)), d))
	}
	return records
}

func (o observer) drain(queue string) (deliveries []amqp.Delivery) {
	for {
		d, ok, err := o.ch.Get(queue, true)
		o.check(err)
		if !ok {
			return deliveries
		}
		deliveries = append(deliveries, d)
	}
}

func (o observer) drain10(queue string) (records []Record) {
	ctx, count := o.t.Context(), o.ready(queue)
	receiver, err := o.session.NewReceiver(ctx, "/queues/"+queue, &amqp10.ReceiverOptions{Credit: -1})
	o.check(err)
	for range count {
		o.check(receiver.IssueCredit(1))
		m, err := receiver.Receive(ctx, nil)
		o.check(err)
		o.check(receiver.AcceptMessage(ctx, m))
		id := fmt.Sprint(m.Properties.MessageID)
		m.DeliveryTag, m.Header.FirstAcquirer = nil, m.Header.FirstAcquirer && o.built.requeued[queue+" "+id]
		records = append(records, newRecord(id, m))
	}
	o.check(receiver.Close(ctx))
	return records
}

func (o observer) readStream(stream string) (deliveries []amqp.Delivery) {
	o.publish(o.built.began, message{key: stream, Publishing: amqp.Publishing{Body: []byte(endMarker)}})
	o.check(o.ch.Qos(1000, 0, false))
	all, err := o.ch.Consume(stream, stream, false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	o.check(err)
	for d := range all {
		if string(d.Body) == endMarker {
			break
		}
		deliveries = append(deliveries, d)
	}
	o.check(o.ch.Cancel(stream, false))
	return deliveries
}
