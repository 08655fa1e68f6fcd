// Package stats counts a node's messages, connections, channels and queues.
//
// Each goroutine counts its own work, in batches and without locks. Any goroutine may read the counters at any time. A counter never
// decreases during the lifetime of its object. The package reads no clock, starts no goroutines and does not format its statistics.
//
// # Locks
//
// registry.mu is taken before the History.mu of its entries.
package stats

import "sync/atomic"

// QueueType is the queue type under which an event is counted.
type QueueType uint8

// Queue types. NoQueue is for events that occur before a message is enqueued.
const (
	NoQueue QueueType = iota
	Classic
	Quorum
	Stream
	MQTTQoS0 // pseudo-type for in-memory QoS 0 delivery, which has no acknowledgements
	queueTypes
)

// QueueTypes are the types of queues that store messages.
var QueueTypes = [...]QueueType{Classic, Quorum, Stream}

func (t QueueType) String() string {
	return [queueTypes]string{"", "classic", "quorum", "stream", "mqtt_qos0"}[t]
}

// TypeOf returns the queue type with the given name, or Classic if the name is unknown.
func TypeOf(name string) QueueType {
	switch name {
	case "quorum":
		return Quorum
	case "stream":
		return Stream
	}
	return Classic
}

// Event is a kind of message event. Its String method returns the field name in RabbitMQ's message_stats.
type Event uint8

// Message events. Publish events are counted under NoQueue. Delivery events are counted under the queue's type.
const (
	Publish        Event = iota // received from a client
	PublishConfirm              // received on a channel in confirm mode
	Routed                      // routed to at least one queue
	Return                      // returned to the publisher (mandatory but unroutable)
	Drop                        // unroutable and dropped
	Confirm                     // confirmed to the publisher

	Deliver      // delivered with manual acknowledgement
	DeliverNoAck // delivered with no-ack
	Get          // basic.get with manual acknowledgement
	GetNoAck     // basic.get with no-ack
	GetEmpty     // basic.get that found nothing
	Redeliver    // delivered or fetched again
	Ack          // acknowledged by clients
	DiskRead     // read from disk for delivery; counted only per queue
	events
)

var eventNames = [events]string{
	"publish", "publish_confirm", "routed", "return_unroutable", "drop_unroutable", "confirm",
	"deliver", "deliver_no_ack", "get", "get_no_ack", "get_empty", "redeliver", "ack", "disk_reads",
}

func (e Event) String() string { return eventNames[e] }

// Tally holds a count for each Event.
type Tally [events]uint64

// Add adds u to t.
func (t *Tally) Add(u *Tally) {
	for e := range t {
		t[e] += u[e]
	}
}

// DeliverGet returns RabbitMQ's deliver_get: all deliveries plus all successful gets.
func (t *Tally) DeliverGet() uint64 { return t[Deliver] + t[DeliverNoAck] + t[Get] + t[GetNoAck] }

// Messages counts the message events of one channel or one queue type.
type Messages struct{ n [events]atomic.Uint64 }

// Add adds n to the counter for e.
func (m *Messages) Add(e Event, n uint64) { m.n[e].Add(n) }

// AddAll adds all counts in t.
func (m *Messages) AddAll(t *Tally) {
	for e, n := range t {
		if n > 0 {
			m.n[e].Add(n)
		}
	}
}

// Read returns the current counts.
func (m *Messages) Read() (t Tally) {
	for e := range t {
		t[e] = m.n[e].Load()
	}
	return t
}
