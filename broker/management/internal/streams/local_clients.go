package streams

import (
	"context"
	"fmt"
	"iter"
	"maps"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/clientlist"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
)

var (
	publisherKind = &clientlist.Kind[Publisher]{
		Query: nodequery.StreamClients, Variant: "publishers", Unpack: unpackPublishers,
		Names: func(x *Publisher) []string {
			return []string{x.Stream.Name, x.Reference, x.Connection.Name, x.Connection.UserProvidedName}
		},
	}
	consumerKind = &clientlist.Kind[positionedConsumer]{
		Query: nodequery.StreamClients, Variant: "consumers", Unpack: unpackConsumers,
		Names: func(x *positionedConsumer) []string {
			return []string{x.Stream.Name, x.Properties["name"], x.Connection.Name, x.Connection.UserProvidedName}
		},
	}
)

// positionedConsumer is a Consumer with the values that are needed to update its lag. It is sent between nodes.
type positionedConsumer struct {
	Consumer
	Queue queue.ID `json:"queue_id"`
	Next  uint64   `json:"next_offset"`
}

// withLag compares the position with the end of the stream, because a subscription without credit does not notice new messages. If the
// end is unknown, the lag stays as of the subscription's last read.
func (k positionedConsumer) withLag(bounds streamBounds) positionedConsumer {
	if b := bounds[k.Queue]; b.Next > 0 && k.Active {
		k.Lag = lagFrom(b, k.Next+1)
	}
	return k
}

func describePublisher(c Connection, vhost string, p *core.StreamPublisherInfo) Publisher {
	return Publisher{Name{p.Stream, vhost}, c, p.ID, p.Reference, p.Published, p.Confirmed, p.Errored}
}

func describeConsumer(c Connection, vhost string, k *core.StreamSubscriptionInfo) positionedConsumer {
	consumer := Consumer{
		Stream: Name{k.Stream, vhost}, Connection: c, ID: k.ID, Credits: k.Credits, Consumed: k.Consumed, Offset: max(k.Next, 1) - 1,
		Lag: k.Lag, Active: k.Active, ActivityStatus: ActivityStatus(k.SingleActive, k.Active), Properties: map[string]string{},
	}
	maps.Copy(consumer.Properties, k.Properties)
	if !k.Active { // it gets its position when it is activated
		consumer.Offset, consumer.Lag = 0, 0
	}
	return positionedConsumer{consumer, k.Queue, k.Next}
}

func itemOf[T any](stream Name, connection, user string, id uint8, describe func() T) clientlist.Item[T] {
	return clientlist.Item[T]{
		Key:    clientlist.Key{Connection: connection, Channel: uint16(id), Stream: stream.Name},
		Client: clientlist.Client{VHost: stream.VHost, User: user}, Describe: describe,
	}
}

// LocalClients responds to queries about this node's publishers and consumers.
type LocalClients struct {
	// Connections visits the stream connections. It may visit more than the scope selects.
	Connections func(*clientlist.Scope) iter.Seq[core.StreamConnectionInfo]
	Identify    func(*core.Info) Connection
}

// Respond serves a step of a listing.
func (s LocalClients) Respond(ctx context.Context, req *nodequery.Request, memory api.Memory) ([][]byte, error) {
	switch req.Command {
	case publisherKind.Variant:
		return publisherKind.Respond(ctx, req, s.publishers, memory)
	case consumerKind.Variant:
		return consumerKind.Respond(ctx, req, s.consumers, memory)
	}
	return nil, fmt.Errorf("unknown kind of stream client %q", req.Command)
}

func (s LocalClients) publishers(scope *clientlist.Scope) iter.Seq[clientlist.Item[Publisher]] {
	return func(yield func(clientlist.Item[Publisher]) bool) {
		var c core.StreamConnectionInfo
		var p core.StreamPublisherInfo
		describe := func() Publisher { return describePublisher(s.Identify(&c.Info), c.VHost, &p) } // one closure serves all items
		for c = range s.Connections(scope) {
			for _, p = range c.Publishers {
				if !yield(itemOf(Name{p.Stream, c.VHost}, c.Name, c.User, p.ID, describe)) {
					return
				}
			}
		}
	}
}

func (s LocalClients) consumers(scope *clientlist.Scope) iter.Seq[clientlist.Item[positionedConsumer]] {
	return func(yield func(clientlist.Item[positionedConsumer]) bool) {
		var c core.StreamConnectionInfo
		var k core.StreamSubscriptionInfo
		describe := func() positionedConsumer {
			return describeConsumer(s.Identify(&c.Info), c.VHost, &k).withLag(scope.Bounds)
		}
		for c = range s.Connections(scope) {
			for _, k = range c.Subscriptions {
				if !yield(itemOf(Name{k.Stream, c.VHost}, c.Name, c.User, k.ID, describe)) {
					return
				}
			}
		}
	}
}
