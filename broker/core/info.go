package core

import (
	"crypto/tls"
	"fmt"
	"iter"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/xslices"
)

// Info describes a connection to operators and to Admission.
type Info struct {
	ID       string // unique in the cluster; identifies the owner of exclusive queues
	Name     string // "peer -> local"; unique on its node
	Protocol string // as the HTTP API shows it, such as "AMQP 0-9-1" or "Web STOMP 1.2"
	// ProtocolLabel is the protocol in metrics and login counters, such as "amqp091" or "mqtt311".
	ProtocolLabel string
	// Internal marks a client inside this process. It is not listed, and the node's connection limit does not apply.
	Internal         bool
	User, VHost      string
	Peer, Local      net.Addr
	ClientProperties map[string]any // as the client sent them; must not be changed
	Mechanism        string         // SASL mechanism
	TLS              *tls.ConnectionState
	ConnectedAt      time.Time
	ChannelMax       uint16
	FrameMax         uint32
	Heartbeat        time.Duration
	ContainerID      string // AMQP 1.0 only

	// Set only in listings.
	State         string // "running", "blocked" (by an alarm), "flow" (publishes are delayed by anything else) or "closing"
	Blocked       string // the reason for "blocked" or "flow"
	Channels      int
	Traffic       []uint64 // indexed by stats.ConnectionSchema
	Reads, Writes uint64
	Pending       int // bytes of responses that the client has not read
	History       *stats.History
	Details       map[string]any // from Detailer
}

// Detailer is a Conn that has more columns for its protocol's listing, such as list_mqtt_connections.
type Detailer interface {
	// Details returns strings, numbers and booleans by column name. It is called on any goroutine after Client.Start.
	Details() map[string]any
}

// PropertyLister is a Conn that builds Info.ClientProperties on demand. An idle connection then does not need to store the map.
type PropertyLister interface {
	// ClientProperties is called on any goroutine after Client.Start.
	ClientProperties() map[string]any
}

// ClientName returns the name that the client gave its connection, or "".
func (i *Info) ClientName() string {
	name, _ := i.ClientProperties["connection_name"].(string)
	return name
}

// ChannelInfo describes a channel to operators.
type ChannelInfo struct {
	Connection      *Info
	Number          uint16
	State           string // "running", "flow" (paused by the client) or "closing"
	Confirms        bool
	Transactional   bool
	Prefetch        int // applies to new consumers
	SharedLimit     int // prefetch of all consumers together
	Consumers       int
	Unacked         int
	Unconfirmed     uint64
	Uncommitted     int64 // publishes in the open transaction
	UncommittedAcks int64 // acknowledgements in the open transaction
	OpenedAt        time.Time
	WaitingGetQueue string // the queue of a basic.get that waits for memory, or ""

	Messages stats.Tally
	History  *stats.History
}

// Name returns the channel's name, which is unique on its node.
func (i *ChannelInfo) Name() string { return fmt.Sprintf("%s (%d)", i.Connection.Name, i.Number) }

// ConsumerInfo describes a consumer to operators.
type ConsumerInfo struct {
	Connection *Info
	Channel    uint16
	Queue      queue.ID
	Tag        string
	NoAck      bool
	Exclusive  bool
	Prefetch   int            // 0: no limit
	Timeout    time.Duration  // acknowledgement timeout; 0: none
	Arguments  map[string]any // as the client sent them; must not be changed
	Active     bool           // false while another consumer is the queue's single active consumer
	Filter     string         // x-filter
	Browse     bool
	StreamName string // x-stream-consumer-name
	NextSeq    uint64 // the position of a stream consumer that acknowledges or uses the stream protocol; otherwise 0

	WaitingForMemory bool // the next delivery does not fit in the node's memory budget

	Unacked *uint64 // nil if the consumer does not acknowledge

	History *stats.History // of the consumer's channel; nil in a protocol without channels
}

// Connections returns the named open connection. If name is "", it returns all open connections, sorted by name.
func (b *Broker) Connections(name string) []Info {
	clients := b.named(name)
	infos := xslices.Map(clients, (*Client).describe)
	slices.SortFunc(infos, func(a, b Info) int { return strings.Compare(a.Name, b.Name) })
	return infos
}

// infoWithProperties returns the client's Info with its client properties, which some protocols build only on request.
func (c *Client) infoWithProperties() *Info {
	p, ok := c.conn.(PropertyLister)
	if !ok {
		return &c.Info
	}
	i := c.Info
	i.ClientProperties = p.ClientProperties()
	return &i
}

func (c *Client) describe() Info {
	i, status := *c.infoWithProperties(), c.conn.Status()
	i.State, i.Pending = "running", status.Pending
	i.Traffic, i.Reads, i.Writes, i.History = c.traffic.Row(), c.traffic.Reads.Load(), c.traffic.Writes.Load(), &c.history
	i.Channels = int(c.channels.Load())
	if d, ok := c.conn.(Detailer); ok {
		i.Details = d.Details()
	}
	if status.Closing {
		i.State = "closing"
	} else if reason := c.flow.alarm.Load(); reason != nil {
		i.State, i.Blocked = "blocked", *reason
	} else if cause := c.flow.quota.full.Load(); cause != nil {
		i.State, i.Blocked = "blocked", cause.Reason
	} else if reason := c.flow.reason(c.flow.cause()); reason != "" {
		i.State, i.Blocked = "flow", reason
	}
	return i
}

// Owners returns the open connections with the given IDs. An exclusive queue identifies its owner by such an ID.
func (b *Broker) Owners(ids []string) (infos []Info) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		if c := b.byID[id]; c != nil {
			infos = append(infos, c.Info)
		}
	}
	return infos
}

// Channels lists the channels of the named open connection, in no particular order. An empty name selects all connections.
func (b *Broker) Channels(connection string) (list []ChannelInfo) {
	l := b.Listing()
	if connection != "" {
		l.Names = []string{connection}
	}
	for c := range l.Channels() {
		list = append(list, c.Describe())
	}
	return list
}

func (s *Session) describe() ChannelInfo {
	i := ChannelInfo{
		Connection: &s.c.Info, Number: s.options.Channel, State: "running", OpenedAt: s.openedAt,
		Messages: s.messages.Read(), History: &s.history,
	}
	s.c.mu.Lock()
	consumers := slices.Clone(s.consumers)
	s.c.mu.Unlock()
	for _, k := range consumers {
		i.Consumers++
		i.Unacked += k.Unacked()
	}
	if g := s.waitingGet.Load(); g != nil {
		i.WaitingGetQueue = g.name
	}
	if s.options.Describe != nil {
		s.options.Describe(&i)
	}
	if sent, done := s.publishes.progress(); i.Confirms && sent > done {
		i.Unconfirmed = sent - done
	}
	if s.stopped.Load() {
		i.State = "closing"
	}
	return i
}

// channelHistory returns the session's samples. Only channels are sampled, so it returns nil for any other session.
func (s *Session) channelHistory() *stats.History {
	if s.options.Channel == 0 {
		return nil
	}
	return &s.history
}

// Consumers lists the consumers of all open connections, in no particular order.
func (b *Broker) Consumers() (list []ConsumerInfo) {
	for k := range b.Listing().Consumers() {
		list = append(list, k.Describe())
	}
	return list
}

// SessionLister is a Conn that has AMQP 1.0 sessions and links.
type SessionLister interface {
	// Sessions returns a copy of the sessions' state, in any order. It is called on any goroutine after Client.Start. It must not wait for
	// the client's goroutine, because an alarm can block that goroutine.
	Sessions() []SessionInfo
}

// SessionInfo describes an AMQP 1.0 session to operators. Incoming and outgoing are relative to the broker.
type SessionInfo struct {
	Channel              uint16
	HandleMax            uint32
	NextIncomingID       uint32
	IncomingWindow       uint32
	NextOutgoingID       uint32
	RemoteIncomingWindow uint32
	RemoteOutgoingWindow uint32
	OutgoingUnsettled    int
	Incoming             []LinkInfo // links on which the client sends
	Outgoing             []LinkInfo // links on which the client receives
}

// LinkInfo describes an AMQP 1.0 link to operators.
type LinkInfo struct {
	Handle         uint32
	Name           string
	Address        string // target of an incoming link ("" if null), or source of an outgoing link
	SettleMode     string // the sender's mode: "unsettled", "settled" or "mixed"
	MaxMessageSize uint64 // 0: no limit
	DeliveryCount  uint32
	Credit         uint32

	Unconfirmed int // incoming links only

	Queue   string       // outgoing links only
	Filters []LinkFilter // outgoing links only: the effective filters
}

// LinkFilter is one entry of a source's filter set.
type LinkFilter struct {
	Name       string
	Descriptor any // a string or a uint64
	Value      any // nil, a bool, a number, a string, or a []any or map[string]any of these; must not be changed
}

// Sessions lists the AMQP 1.0 sessions of the named open connection, in no particular order.
func (b *Broker) Sessions(connection string) (list []SessionInfo) {
	for _, c := range b.named(connection) {
		if l, ok := c.conn.(SessionLister); ok {
			list = append(list, l.Sessions()...)
		}
	}
	return list
}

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
func (b *Broker) StreamConnections(name string) []StreamConnectionInfo {
	l := b.Listing()
	if name != "" {
		l.Names = []string{name}
	}
	return l.streamConnections()
}

// streamConnections returns the selected connections of the stream protocol, sorted by name. If Queues is set, it returns only those with a
// publisher or a subscription for one of these streams.
func (l Listing) streamConnections() (list []StreamConnectionInfo) {
	for _, c := range l.clientsOfQueues() {
		if conn, ok := c.conn.(StreamLister); ok {
			i := StreamConnectionInfo{Info: c.describe()}
			i.Publishers, i.Subscriptions = conn.Streams()
			list = append(list, i)
		}
	}
	slices.SortFunc(list, func(a, b StreamConnectionInfo) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// Streams visits the same connections as StreamConnections, in no particular order. It leaves out their state and statistics.
func (l Listing) Streams() iter.Seq[StreamConnectionInfo] {
	return func(yield func(StreamConnectionInfo) bool) {
		for _, c := range l.clientsOfQueues() {
			conn, ok := c.conn.(StreamLister)
			if !ok {
				continue
			}
			publishers, subscriptions := conn.Streams()
			if !yield(StreamConnectionInfo{*c.infoWithProperties(), publishers, subscriptions}) {
				return
			}
		}
	}
}

// clientsOfQueues is like clients, but applies Queues to publishers and consumers.
func (l Listing) clientsOfQueues() []*Client {
	if l.b == nil || l.Queues == nil {
		return l.clients()
	}
	found := make(map[*Client]bool)
	for k := range l.subscribers {
		found[k.session.c] = true
	}
	for _, p := range l.b.publishers.find(l.Queues) {
		if c := p.session.c; l.keeps(c) && (l.Names == nil || slices.Contains(l.Names, c.Info.Name)) {
			found[c] = true
		}
	}
	return slices.Collect(maps.Keys(found))
}
