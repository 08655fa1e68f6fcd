package management

import (
	"cmp"
	"iter"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/clientlist"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

// ClientLister is an optional interface of Local. Without it, a node describes all its clients to list a few of them.
type ClientLister interface {
	Listing() core.Listing
}

var (
	connectionKind = &clientlist.Kind[Connection]{
		Query: nodequery.Connections, Names: (*Connection).names,
		Identify: func(c *Connection) (clientlist.Key, clientlist.Client) {
			return clientlist.Key{Connection: c.Name}, clientlist.Client{VHost: c.VHost, User: c.User, Protocol: c.Protocol}
		},
	}
	channelKind = &clientlist.Kind[Channel]{
		Query: nodequery.Channels,
		NameOf: func(k clientlist.Key) string {
			return (&core.ChannelInfo{Connection: &core.Info{Name: k.Connection}, Number: k.Channel}).Name()
		},
		Identify: func(c *Channel) (clientlist.Key, clientlist.Client) {
			return clientlist.Key{Connection: c.ConnectionDetails.Name, Channel: c.Number}, clientlist.Client{VHost: c.VHost, User: c.User}
		},
	}
	consumerKind = &clientlist.Kind[Consumer]{
		Query: nodequery.Consumers, Names: (*Consumer).names,
		Identify: func(c *Consumer) (clientlist.Key, clientlist.Client) {
			d := &c.ChannelDetails
			key := clientlist.Key{VHost: c.Queue.VHost, Queue: c.Queue.Name, Connection: d.ConnectionName, Channel: d.Number, Tag: c.Tag}
			return key, clientlist.Client{VHost: c.Queue.VHost, User: d.User}
		},
	}
)

// clientSource visits this node's clients.
type clientSource struct {
	node   string
	defs   api.Catalog
	local  Local
	second int64 // the time of the latest sample
	ranges *stats.Ranges
	// notable allows leaving out the channels and consumers that the stuck report does not list.
	notable bool
}

func clientOf(i *core.Info) clientlist.Client {
	return clientlist.Client{VHost: i.VHost, User: i.User, Protocol: protocolOf(i)}
}

func protocolOf(i *core.Info) string { return cmp.Or(i.Protocol, "AMQP 0-9-1") }

// listing returns false if Local is no ClientLister.
func (s clientSource) listing(scope *clientlist.Scope) (core.Listing, bool) {
	lister, ok := s.local.(ClientLister)
	if !ok {
		return core.Listing{}, false
	}
	l := lister.Listing()
	l.Names, l.Keep = scope.Connections, func(i *core.Info) bool { return scope.Admits(clientOf(i)) }
	if scope.QueueID != 0 {
		l.Queues = []queue.ID{scope.QueueID}
	}
	return l, true
}

// onlyConnection returns the name of the scope's connection, or "" unless it has exactly one.
func onlyConnection(scope *clientlist.Scope) string {
	if len(scope.Connections) != 1 {
		return ""
	}
	return scope.Connections[0]
}

// itemsOf converts the objects of a core.Listing. key returns false to leave an object out.
func itemsOf[I, T any](all iter.Seq[core.Listed[I]], key func(*core.Listed[I]) (clientlist.Key, bool), describe func(*I) T) iter.Seq[clientlist.Item[T]] {
	return func(yield func(clientlist.Item[T]) bool) {
		var current core.Listed[I]
		describeCurrent := func() T { return describe(new(current.Describe())) } // one closure serves all items
		var pacer wait.Pacer
		for current = range all {
			pacer.Step()
			if k, listed := key(&current); listed && !yield(clientlist.Item[T]{Key: k, Client: clientOf(current.Connection), Describe: describeCurrent}) {
				return
			}
		}
	}
}

func (s clientSource) connections(scope *clientlist.Scope) iter.Seq[clientlist.Item[Connection]] {
	l, ok := s.listing(scope)
	if !ok {
		return connectionKind.Items(s.local.Connections(onlyConnection(scope), s.second, s.ranges))
	}
	key := func(c *core.Listed[core.Info]) (clientlist.Key, bool) {
		return clientlist.Key{Connection: c.Connection.Name}, true
	}
	return itemsOf(l.Connections(), key, func(i *core.Info) Connection { return DescribeConnection(s.node, i, s.second, s.ranges) })
}

func (s clientSource) channels(scope *clientlist.Scope) iter.Seq[clientlist.Item[Channel]] {
	l, ok := s.listing(scope)
	if !ok {
		return channelKind.Items(s.local.Channels(onlyConnection(scope), s.second, s.ranges))
	}
	key := func(c *core.Listed[core.ChannelInfo]) (clientlist.Key, bool) {
		return clientlist.Key{Connection: c.Connection.Name, Channel: c.Channel}, !s.notable || isNotable(c.Describe())
	}
	return itemsOf(l.Channels(), key, func(i *core.ChannelInfo) Channel { return DescribeChannel(s.node, i, s.second, s.ranges) })
}

func isNotable(i core.ChannelInfo) bool {
	return i.Transactional || i.WaitingGetQueue != "" || i.Messages[stats.Return]+i.Messages[stats.Drop] > 0
}

// consumers omits direct reply-to consumers, because their queues are hidden from operators.
func (s clientSource) consumers(scope *clientlist.Scope) iter.Seq[clientlist.Item[Consumer]] {
	l, ok := s.listing(scope)
	if !ok {
		return consumerKind.Items(s.local.Consumers(scope.VHost))
	}
	var id queue.ID
	var q *topology.Queue // of the current consumer
	var settings queue.Settings
	find := func(t *topology.Topology) { q = t.QueueByID(id) }
	key := func(c *core.Listed[core.ConsumerInfo]) (clientlist.Key, bool) {
		if s.notable && !c.Describe().WaitingForMemory {
			return clientlist.Key{}, false
		}
		id = c.Queue
		if s.defs.View(find); q == nil || topology.IsReplyQueue(q.Name) {
			return clientlist.Key{}, false
		}
		return clientlist.Key{VHost: q.VHost, Queue: q.Name, Connection: c.Connection.Name, Channel: c.Channel, Tag: c.Tag}, true
	}
	return itemsOf(l.Consumers(), key, func(i *core.ConsumerInfo) Consumer {
		s.defs.View(func(t *topology.Topology) { settings = t.Settings(q) })
		return DescribeConsumer(s.node, q, &settings, i)
	})
}
