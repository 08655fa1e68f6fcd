// Package xdeath reads a message's latest dead-lettering from its x-death header. The management API and the dead-letter router share it,
// so that a replay goes to the destination that the API has shown and checked. It also marks a message with that destination.
package xdeath

import (
	"math"
	"slices"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// Reasons lists the reasons for which a message is dead-lettered.
var Reasons = []string{queue.Rejected.String(), queue.Expired.String(), queue.MaxLen.String(), queue.DeliveryLimited.String()}

// NoAddress is the reason why a replay cannot restore an address.
const NoAddress = "the message's x-death header has no valid exchange and routing key"

// Death is the newest entry of x-death.
type Death struct {
	Reason, Queue        string
	Exchange, RoutingKey string // the address with which the message had reached Queue; valid only if HasAddress is set
	HasAddress           bool
	Unverified           bool // a client published the header, as a shovel or a migration does, so it can name anything
}

// Latest returns the latest death of m. It returns false if x-death does not begin with a known reason and a valid queue name.
func Latest(m *queue.Message) (d Death, died bool) {
	properties := m.Properties
	if !m.Died { // read the form that a list of messages shows, in which AMQP 1.0's x-opt-deaths is x-death
		properties = message.Converted(&queue.Message{Properties: m.Properties, Extensions: m.Extensions}).Properties
	}
	view := message.Stored(properties)
	header, _ := view.Header("x-death")
	entry, _ := first(header).(wire.Table)
	d.Reason, _ = entry["reason"].(string)
	d.Queue, _ = entry["queue"].(string)
	if !slices.Contains(Reasons, d.Reason) || d.Queue == "" || (!m.Died && (len(d.Queue) > math.MaxUint8 || !utf8.ValidString(d.Queue))) {
		return Death{}, false
	}
	exchange, hasExchange := entry["exchange"].(string)
	key, hasKey := first(entry["routing-keys"]).(string) // the other keys are those of CC
	d.Exchange, d.RoutingKey, d.Unverified = exchange, key, !m.Died
	d.HasAddress = hasExchange && hasKey && max(len(exchange), len(key)) <= math.MaxUint8
	if full, shortened := view.FullKey(key); shortened {
		d.RoutingKey = full
	}
	return d, true
}

// extensionMovedTo holds the name of the queue to which an operator last sent a message. The other tags are in package queue.
const extensionMovedTo queue.ExtensionTag = 100

// MarkMovedTo records that an operator replays or moves m to a queue, without routing.
func MarkMovedTo(m *queue.Message, name string) {
	m.Extensions = m.Extensions.Without(extensionMovedTo).Append(extensionMovedTo, []byte(name))
}

// ClearMovedTo removes that mark from a message that is routed again.
func ClearMovedTo(m *queue.Message) {
	if _, marked := m.Extensions.Get(extensionMovedTo); marked {
		m.Extensions = m.Extensions.Without(extensionMovedTo)
	}
}

// WasMovedTo reports whether m has that mark for a queue. If so, its address says nothing about which consumers should get it.
func WasMovedTo(m *queue.Message, name string) bool {
	value, ok := m.Extensions.Get(extensionMovedTo)
	return ok && string(value) == name
}

func first(array any) any {
	if items, _ := array.([]any); len(items) > 0 {
		return items[0]
	}
	return nil
}
