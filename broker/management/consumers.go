package management

import (
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/clientlist"
	"github.com/warrenmq/warren/broker/management/internal/streams"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// Consumer is a consumer in listings.
type Consumer struct {
	Queue          QueueName      `json:"queue"`
	ChannelDetails ChannelDetails `json:"channel_details"`
	Tag            string         `json:"consumer_tag"`
	Timeout        int64          `json:"consumer_timeout"` // in ms; 0 if there is none (RabbitMQ returns a string then, which breaks strictly typed clients)
	Exclusive      bool           `json:"exclusive"`
	AckRequired    bool           `json:"ack_required"`
	Prefetch       int            `json:"prefetch_count"`
	Active         bool           `json:"active"`
	ActivityStatus string         `json:"activity_status"`
	Arguments      map[string]any `json:"arguments"`
	Filter         string         `json:"filter"` // x-filter; empty: none
	Browse         bool           `json:"browse"` // the consumer reads without removing messages

	StreamName string `json:"stream_consumer_name,omitempty"` // the name under which the consumer's offset is stored
	// StreamOffset is the offset that a stream consumer reads next.
	StreamOffset *uint64 `json:"stream_next_offset,omitempty"`

	WaitingForMemory bool `json:"waiting_for_memory,omitempty"` // the next delivery does not fit in the node's memory budget

	UserProvidedName string   `json:"user_provided_name,omitempty"`   // the name that the client chose
	ChannelRate      *float64 `json:"channel_deliver_rate,omitempty"` // messages per second to all consumers of the channel; nil without a channel

	Unacked *uint64 `json:"messages_unacknowledged,omitempty"` // nil if the consumer does not acknowledge
}

// names returns the fields matched by the "name" query parameter.
func (c *Consumer) names() []string {
	return []string{c.Queue.Name, c.Tag, c.ChannelDetails.ConnectionName, c.UserProvidedName, c.StreamName}
}

// QueueName identifies a queue.
type QueueName struct {
	Name  string `json:"name"`
	VHost string `json:"vhost"`
}

// ChannelDetails identifies a channel, its connection and its user.
type ChannelDetails struct {
	Name           string `json:"name"`
	Number         uint16 `json:"number"`
	User           string `json:"user"`
	ConnectionName string `json:"connection_name"`
	PeerHost       string `json:"peer_host"`
	PeerPort       int    `json:"peer_port"`
	Node           string `json:"node"`
}

// DescribeConsumer returns the API representation of a consumer of q. s holds the settings of q.
func DescribeConsumer(node string, q *topology.Queue, s *queue.Settings, i *core.ConsumerInfo) Consumer {
	c := Consumer{
		Queue: QueueName{q.Name, q.VHost}, Tag: i.Tag, Timeout: i.Timeout.Milliseconds(), Exclusive: i.Exclusive, AckRequired: !i.NoAck,
		Prefetch: i.Prefetch, Active: true, ActivityStatus: "up", Arguments: message.JSONTable(i.Arguments), Filter: i.Filter, Browse: i.Browse,
		StreamName: i.StreamName, WaitingForMemory: i.WaitingForMemory, UserProvidedName: displayedName(i.Connection),
		ChannelRate: channelRate(i.History, "deliver_get", time.Now().Unix()-1), Unacked: i.Unacked,
		ChannelDetails: ChannelDetails{
			Number: i.Channel, User: i.Connection.User, ConnectionName: i.Connection.Name, Node: node,
		},
	}
	if i.Channel != 0 { // MQTT, AMQP 1.0 and the stream protocol have no channels
		c.ChannelDetails.Name = (&core.ChannelInfo{Connection: i.Connection, Number: i.Channel}).Name()
	}
	c.ChannelDetails.PeerHost, c.ChannelDetails.PeerPort = hostPort(i.Connection.Peer)
	switch {
	case i.Browse:
	case i.Connection.Protocol == streamProtocol:
		c.StreamName, _ = i.Arguments["name"].(string)
		c.Active, c.ActivityStatus = i.Active, streams.ActivityStatus(i.Arguments["single-active-consumer"] == "true", i.Active)
	case s.SingleActive && i.Active:
		c.ActivityStatus = "single_active"
	case s.SingleActive:
		c.Active, c.ActivityStatus = false, "waiting"
	}
	if i.NextSeq > 0 {
		c.StreamOffset = new(i.NextSeq - 1)
	}
	return c
}

func (s *clientAPI) listConsumers(w http.ResponseWriter, r *http.Request, p api.Params) error {
	return queryOf(s, consumerKind, visibleClients(r.Context(), p)).Reply(w, r)
}

func (s *clientAPI) consumersOf(q *topology.Queue) clientlist.Query[Consumer] {
	return queryOf(s, consumerKind, clientlist.Scope{VHost: q.VHost, Queue: q.Name, QueueID: q.ID})
}

func (s *clientAPI) queueConsumers(w http.ResponseWriter, r *http.Request, q topology.Queue) error {
	return s.consumersOf(&q).Reply(w, r)
}
