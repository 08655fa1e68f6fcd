package management

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/clientlist"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/errcode"
)

// Channel is a channel in listings.
type Channel struct {
	Name              string            `json:"name"`
	Number            uint16            `json:"number"`
	Node              string            `json:"node"`
	VHost             string            `json:"vhost"`
	User              string            `json:"user"`
	WhoPerformed      string            `json:"user_who_performed_action"`
	ConnectionDetails ConnectionDetails `json:"connection_details"`
	State             string            `json:"state"`
	Confirm           bool              `json:"confirm"`
	Transactional     bool              `json:"transactional"`
	Prefetch          int               `json:"prefetch_count"`
	GlobalPrefetch    int               `json:"global_prefetch_count"`
	Consumers         int               `json:"consumer_count"`
	Unacked           int               `json:"messages_unacknowledged"`
	Unconfirmed       uint64            `json:"messages_unconfirmed"`
	Uncommitted       int64             `json:"messages_uncommitted"`
	UncommittedAcks   int64             `json:"acks_uncommitted"`
	PendingRaft       int               `json:"pending_raft_commands"` // always 0; pending publishes count as unconfirmed
	IdleSince         string            `json:"idle_since,omitempty"`
	MessageStats      statsMap          `json:"message_stats"`
	WaitingGetQueue   string            `json:"waiting_get_queue,omitempty"`  // the queue of a basic.get that waits for memory
	UserProvidedName  string            `json:"user_provided_name,omitempty"` // the name that the client chose for the connection
	erlangProcess
	*channelDetails
}

// ConnectionDetails identifies the connection of a channel.
type ConnectionDetails struct {
	Name     string `json:"name"`
	PeerHost string `json:"peer_host"`
	PeerPort int    `json:"peer_port"`
}

// channelDetails holds the extra fields that are returned when a single channel is requested.
type channelDetails struct {
	ConsumerDetails []Consumer `json:"consumer_details"`
	Publishes       []any      `json:"publishes"`  // always empty; RabbitMQ fills it in rates mode "detailed"
	Deliveries      []any      `json:"deliveries"` // always empty
}

// DescribeChannel returns a channel's API representation. The "second" parameter is the time of the latest sample, in seconds.
func DescribeChannel(node string, i *core.ChannelInfo, second int64, r *stats.Ranges) Channel {
	c := Channel{
		Name: i.Name(), Number: i.Number, Node: node,
		VHost: i.Connection.VHost, User: i.Connection.User, WhoPerformed: i.Connection.User,
		ConnectionDetails: ConnectionDetails{Name: i.Connection.Name},
		State:             i.State, Confirm: i.Confirms, Transactional: i.Transactional, Prefetch: i.Prefetch, GlobalPrefetch: i.SharedLimit,
		Consumers: i.Consumers, Unacked: i.Unacked, Unconfirmed: i.Unconfirmed, Uncommitted: i.Uncommitted, UncommittedAcks: i.UncommittedAcks,
		WaitingGetQueue: i.WaitingGetQueue, UserProvidedName: i.Connection.ClientName(),
	}
	c.ConnectionDetails.PeerHost, c.ConnectionDetails.PeerPort = hostPort(i.Connection.Peer)
	f := i.History.Figures(stats.MessageSchema, i.Messages.Row(), second, r)
	c.MessageStats = statsOf(stats.MessageSchema, &f, r, stats.Rates)
	if used := max(i.History.Changed(), i.OpenedAt.Unix()); second-used > stats.RateWindow {
		c.IdleSince = timestamp(time.Unix(used, 0))
	}
	return c
}

// listChannels lists all channels, or only those of the vhost in the request path.
func (s *clientAPI) listChannels(w http.ResponseWriter, r *http.Request, p api.Params) error {
	return replyClients(s, w, r, channelKind, visibleClients(r.Context(), p))
}

func (s *clientAPI) connectionChannels(w http.ResponseWriter, r *http.Request, p api.Params) error {
	c, err := s.findConnection(r, p)
	if err != nil {
		return err
	}
	return replyClients(s, w, r, channelKind, clientlist.Scope{Connections: []string{c.Name}})
}

func (s *clientAPI) getChannel(w http.ResponseWriter, r *http.Request, p api.Params) error {
	c, err := s.findChannel(r, p["name"])
	if err != nil {
		return err
	}
	if caller := api.CallerOf(r.Context()); !caller.CanSeeUser(c.User) {
		return api.Refuse(caller, errcode.MissingTag, "User not authorised to access object")
	}
	own := clientlist.Scope{VHost: c.VHost, Connections: []string{c.ConnectionDetails.Name}, Channel: c.Number}
	return queryOf(s, consumerKind, own).With(api.WithoutWarnings(r.Context()), func(consumers []Consumer) error { // other nodes have none
		c.channelDetails = &channelDetails{ConsumerDetails: consumers, Publishes: []any{}, Deliveries: []any{}}
		return api.ReplyOne(w, r, c)
	})
}

// findChannel returns the channel with a name of the form "<connection> (<number>)".
func (s *clientAPI) findChannel(r *http.Request, name string) (c Channel, err error) {
	sampling, err := ranges(r)
	if err != nil {
		return c, err
	}
	connection, rest, _ := strings.Cut(name, " (")
	number, err := strconv.ParseUint(strings.TrimSuffix(rest, ")"), 10, 16)
	if err != nil || number == 0 {
		return c, api.ErrMissing
	}
	q := queryOf(s, channelKind, clientlist.Scope{Connections: []string{connection}, Channel: uint16(number)})
	q.Ranges = sampling
	err = q.With(r.Context(), func(list []Channel) error {
		if len(list) == 0 || list[0].Name != name {
			return api.ErrMissing
		}
		c = list[0]
		return nil
	})
	return c, err
}

// Publisher is an open channel that has published to a queue. In a protocol without channels, it is a connection.
type Publisher struct {
	Queue            queue.ID `json:"queue_id"`
	ConnectionName   string   `json:"connection_name"`
	UserProvidedName string   `json:"user_provided_name,omitempty"`
	Channel          uint16   `json:"channel"`
	User             string   `json:"user"`
	Node             string   `json:"node"`
	ChannelRate      *float64 `json:"channel_publish_rate,omitempty"` // messages per second to all queues; nil without a channel
}

// PublisherLister is an optional interface of Local. Without it, the API names no publishers.
type PublisherLister interface {
	// PublishersTo lists this node's publishers to the queues. The "second" parameter is the time of the latest sample.
	PublishersTo(queues []queue.ID, second int64) []Publisher
}

// DescribePublisher returns a publisher's API representation.
func DescribePublisher(node string, i *core.PublisherInfo, second int64) Publisher {
	return Publisher{
		Queue: i.Queue, ConnectionName: i.Connection.Name, UserProvidedName: displayedName(i.Connection), Channel: i.Channel,
		User: i.Connection.User, Node: node, ChannelRate: channelRate(i.History, "publish", second),
	}
}

// displayedName returns the name that a client chose: its connection name, AMQP 1.0 container ID or MQTT client ID.
func displayedName(i *core.Info) string {
	clientID, _ := i.ClientProperties["client_id"].(string)
	return cmp.Or(i.ClientName(), i.ContainerID, clientID)
}

// channelRate returns the rate of a column of stats.MessageSchema, or nil if there are no samples.
func channelRate(h *stats.History, column string, second int64) *float64 {
	if h == nil {
		return nil
	}
	return new(h.Rate(stats.MessageSchema, columnOf(stats.MessageSchema, column), second))
}

func columnOf(s stats.Schema, name string) int {
	return slices.IndexFunc(s, func(c stats.Column) bool { return c.Name == name })
}

func (p *Publisher) names() []string { return []string{p.ConnectionName, p.UserProvidedName} }

// publishersTo returns the cluster's publishers to the queues, as far as the caller may see them. With a positive limit,
// the nodes may return only that many of each queue's busiest publishers.
func publishersTo(ctx context.Context, peers nodequery.Client, queues []queue.ID, limit int) []Publisher {
	request := nodequery.Request{Kind: nodequery.QueuePublishers, Queues: queues, Limit: limit}
	if caller := api.CallerOf(ctx); !caller.CanMonitor() {
		request.Name = caller.User()
	}
	list := nodequery.Collect[Publisher](ctx, peers, request)
	slices.SortFunc(list, func(a, b Publisher) int {
		return cmp.Or(cmp.Compare(a.ConnectionName, b.ConnectionName), cmp.Compare(a.Channel, b.Channel))
	})
	return slices.DeleteFunc(list, func(p Publisher) bool { return !api.CallerOf(ctx).CanSeeUser(p.User) })
}

func (s *clientAPI) queuePublishers(w http.ResponseWriter, r *http.Request, q topology.Queue) error {
	return api.ReplyListBy(w, r, (*Publisher).names, publishersTo(r.Context(), s.peers, []queue.ID{q.ID}, 0))
}
