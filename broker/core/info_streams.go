package core

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/queue"
)

// StreamLister is a Conn of the stream protocol.
type StreamLister interface {
	// Streams returns the publishers and subscriptions, sorted by ID. It is called on any goroutine after Client.Start, and must not wait for
	// the client's goroutine.
	Streams() ([]StreamPublisherInfo, []StreamSubscriptionInfo)
}

// StreamConnectionInfo describes a connection of the stream protocol to operators.
type StreamConnectionInfo struct {
	Info
	Publishers    []StreamPublisherInfo
	Subscriptions []StreamSubscriptionInfo
}

// StreamPublisherInfo describes a publisher of the stream protocol. Its counts are of entries, so a sub-batch counts once.
type StreamPublisherInfo struct {
	ID                            uint8
	Stream                        string
	Queue                         queue.ID
	Reference                     string
	Published, Confirmed, Errored uint64
}

// StreamSubscriptionInfo describes a subscription of the stream protocol.
type StreamSubscriptionInfo struct {
	ID           uint8
	Stream       string
	Queue        queue.ID
	Properties   map[string]string // as the client sent them; must not be changed
	SingleActive bool
	Active       bool // false while the subscription is not the single active consumer
	Credits      int
	Consumed     uint64 // messages sent to the client
	// Next is the offset of the next message that the client will get or that its filter will skip.
	Next uint64
	// Lag is the number of messages from Next to the end of the stream, as of the subscription's last read. A subscription without credit
	// does not read, so compare Next with the stream's bounds for a current value.
	Lag uint64
}

// StreamConnections returns the named connection if it uses the stream protocol. If name is "", it returns all such connections, sorted by
// name.
func (b *Broker) StreamConnections(name string) (list []StreamConnectionInfo) {
	for _, c := range b.named(name) {
		if l, ok := c.conn.(StreamLister); ok {
			i := StreamConnectionInfo{Info: c.describe()}
			i.Publishers, i.Subscriptions = l.Streams()
			list = append(list, i)
		}
	}
	slices.SortFunc(list, func(a, b StreamConnectionInfo) int { return strings.Compare(a.Name, b.Name) })
	return list
}
