// Package stats counts a node's messages, connections, channels and queues.
//
// The goroutine that does the work adds to the counters in batches, without locks, and any goroutine
// may read them at any time. Counters only increase until their owner is deleted. The package reads
// no clock, starts no goroutines and does not format its statistics.
package stats

import "sync/atomic"

// QueueType tells apart the kinds of queues that messages come from.
type QueueType uint8

// The kinds of queues. NoQueue is for what happens before a message is in one.
const (
	NoQueue QueueType = iota
	Classic
	Quorum
	Stream
	MQTTQoS0 // stands for the in-memory delivery of QoS 0 messages, which has no acknowledgements
	queueTypes
)

// QueueTypes are the types of queues that store messages.
var QueueTypes = [...]QueueType{Classic, Quorum, Stream}

func (t QueueType) String() string {
	return [queueTypes]string{"", "classic", "quorum", "stream", "mqtt_qos0"}[t]
}

// TypeOf is the type with that name, classic for an unknown one.
func TypeOf(name string) QueueType {
	switch name {
	case "quorum":
		return Quorum
	case "stream":
		return Stream
	}
	return Classic
}

// Event is what happens to messages. Its text is RabbitMQ's name in message_stats.
type Event uint8

// What happens to messages on their way in, of NoQueue, and on their way out, by the
// type of their queue.
const (
	Publish        Event = iota // taken from a client
	PublishConfirm              // of those: on a channel with confirms
	Routed                      // of those: to one queue at least
	Return                      // unroutable, and given back as they were mandatory
	Drop                        // unroutable, and not given back
	Confirm                     // acknowledged to their publishers

	Deliver      // to consumers that acknowledge
	DeliverNoAck // to others
	Get          // by basic.get that acknowledges
	GetNoAck     // by others
	GetEmpty     // basic.get that found nothing
	Redeliver    // of all those: once more
	Ack          // acknowledged by clients
	DiskRead     // read from disk on their way out, as they were in memory no more: of single queues alone
	events
)

var eventNames = [events]string{
	"publish", "publish_confirm", "routed", "return_unroutable", "drop_unroutable", "confirm",
	"deliver", "deliver_no_ack", "get", "get_no_ack", "get_empty", "redeliver", "ack", "disk_reads",
}

func (e Event) String() string { return eventNames[e] }

// Tally is how often each event happened, by Event.
type Tally [events]uint64

// Add adds u to t.
func (t *Tally) Add(u *Tally) {
	for e := range t {
		t[e] += u[e]
	}
}

// DeliverGet is all that was handed out, as RabbitMQ's deliver_get.
func (t *Tally) DeliverGet() uint64 { return t[Deliver] + t[DeliverNoAck] + t[Get] + t[GetNoAck] }

// Messages counts events of one owner: a channel, or all queues of a type.
type Messages struct{ n [events]atomic.Uint64 }

// Add counts n of e.
func (m *Messages) Add(e Event, n uint64) { m.n[e].Add(n) }

// AddAll counts a whole tally.
func (m *Messages) AddAll(t *Tally) {
	for e, n := range t {
		if n > 0 {
			m.n[e].Add(n)
		}
	}
}

// Read is how things stand.
func (m *Messages) Read() (t Tally) {
	for e := range t {
		t[e] = m.n[e].Load()
	}
	return t
}
