package core

import (
	"iter"
	"maps"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/typed"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Listing visits a node's connections, channels and consumers in no particular order. It describes only those that the caller asks for, and
// holds no lock while the caller runs. The zero value visits nothing.
type Listing struct {
	b *Broker

	// Names selects connections by name. If it is nil, all connections are selected.
	Names []string
	// Keep narrows the selection, and may be nil. It must not block or call the Broker.
	Keep func(*Info) bool
	// Queues selects the consumers of these queues. If it is nil, the consumers of all queues are selected.
	Queues []queue.ID
}

// Listing returns a Listing of all clients.
func (b *Broker) Listing() Listing { return Listing{b: b} }

// Listed identifies a connection, a channel or a consumer.
type Listed[T any] struct {
	Connection *Info // without the fields that are set only in listings
	Channel    uint16
	Queue      queue.ID // consumers only
	Tag        string   // consumers only

	object interface{ describe() T }
}

// Describe returns the object's current state.
func (l Listed[T]) Describe() T { return l.object.describe() }

func (l Listing) keeps(c *Client) bool { return l.Keep == nil || l.Keep(&c.Info) }

func (l Listing) clients() (list []*Client) {
	if l.b == nil {
		return nil
	}
	if l.Names == nil {
		return l.b.clientsWhere(l.keeps)
	}
	l.b.mu.Lock()
	defer l.b.mu.Unlock()
	for _, name := range l.Names {
		if c := l.b.clients[name]; c != nil && l.keeps(c) {
			list = append(list, c)
		}
	}
	return list
}

// clientsWhere calls keep under the Broker's lock.
func (b *Broker) clientsWhere(keep func(*Client) bool) (list []*Client) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.clients {
		if keep(c) {
			list = append(list, c)
		}
	}
	return list
}

// Connections visits the selected connections.
func (l Listing) Connections() iter.Seq[Listed[Info]] {
	return func(yield func(Listed[Info]) bool) {
		for _, c := range l.clients() {
			if !yield(Listed[Info]{Connection: &c.Info, object: c}) {
				return
			}
		}
	}
}

// Channels visits the channels of the selected connections.
func (l Listing) Channels() iter.Seq[Listed[ChannelInfo]] {
	return func(yield func(Listed[ChannelInfo]) bool) {
		var sessions []*Session
		for _, c := range l.clients() {
			c.mu.Lock()
			sessions = append(sessions[:0], c.sessions...)
			c.mu.Unlock()
			for _, s := range sessions {
				if s.options.Channel != 0 && !yield(Listed[ChannelInfo]{Connection: &c.Info, Channel: s.options.Channel, object: s}) {
					return
				}
			}
		}
	}
}

// Consumers visits the consumers of the selected connections and queues.
func (l Listing) Consumers() iter.Seq[Listed[ConsumerInfo]] {
	return func(yield func(Listed[ConsumerInfo]) bool) {
		for k := range l.subscribers {
			if !yield(Listed[ConsumerInfo]{&k.session.c.Info, k.session.options.Channel, k.Queue.ID, k.Tag, k}) {
				return
			}
		}
	}
}

func (l Listing) subscribers(yield func(*Subscriber) bool) {
	var batch []*Subscriber
	if l.b != nil && l.Queues != nil && l.Names == nil {
		for _, id := range l.Queues {
			batch = l.b.consumers.appendOf(batch[:0], id)
			for _, k := range batch {
				if l.keeps(k.session.c) && !yield(k) {
					return
				}
			}
		}
		return
	}
	for _, c := range l.clients() {
		c.mu.Lock()
		batch = slices.AppendSeq(batch[:0], maps.Keys(c.subscribers))
		for _, k := range c.streamSubscriptions {
			batch = append(batch, k.listed)
		}
		c.mu.Unlock()
		for _, k := range batch {
			if (l.Queues == nil || slices.Contains(l.Queues, k.Queue.ID)) && !yield(k) {
				return
			}
		}
	}
}

func (k *Subscriber) describe() ConsumerInfo {
	if k.chunks != nil {
		return k.chunks.describe()
	}
	filter, err := typed.Text(k.Arguments[FilterArgument])
	if err != nil {
		filter = k.Filters.Text()
	}
	i := ConsumerInfo{
		Connection: k.session.c.infoWithProperties(), Channel: k.session.options.Channel, Queue: k.Queue.ID, Tag: k.Tag, NoAck: k.NoAck || k.Presettled,
		Exclusive: k.Exclusive, Prefetch: k.Prefetch, Timeout: k.CurrentTimeout(), Arguments: k.Arguments, Active: k.sub.Active(),
		Filter: filter, Browse: k.Browse, StreamName: k.StreamName, WaitingForMemory: k.Memory.Waiting(), History: k.session.channelHistory(),
	}
	if w, ok := k.sub.(*watchedSubscription); ok {
		i.Unacked, i.NextSeq = new(w.activity().Held), w.nextSeq()
	}
	return i
}

// consumerIndex finds the listed consumers of a queue.
type consumerIndex struct {
	mu sync.Mutex
	of map[queue.ID][]*Subscriber
}

func (x *consumerIndex) add(k *Subscriber) {
	x.mu.Lock()
	defer x.mu.Unlock()
	xmaps.Put(&x.of, k.Queue.ID, append(x.of[k.Queue.ID], k))
	k.position = len(x.of[k.Queue.ID])
}

// remove does nothing if the consumer is not in the index.
func (x *consumerIndex) remove(k *Subscriber) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if k.position == 0 {
		return
	}
	list := x.of[k.Queue.ID]
	last := len(list) - 1
	moved := list[last]
	list[k.position-1], moved.position = moved, k.position
	k.position = 0
	if x.of[k.Queue.ID] = slices.Delete(list, last, last+1); last == 0 {
		delete(x.of, k.Queue.ID)
	}
}

// removeAll removes the consumers that a closing client's front end has not unlisted yet.
func (x *consumerIndex) removeAll(c *Client) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for k := range c.subscribers {
		x.remove(k)
	}
	for _, k := range c.streamSubscriptions {
		x.remove(k.listed)
	}
}

func (x *consumerIndex) appendOf(list []*Subscriber, id queue.ID) []*Subscriber {
	x.mu.Lock()
	defer x.mu.Unlock()
	return append(list, x.of[id]...)
}
