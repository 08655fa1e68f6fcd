package management

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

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

// publishersTo returns the cluster's publishers to the queues, as far as the caller may see them.
func publishersTo(ctx context.Context, peers nodequery.Client, queues []queue.ID) []Publisher {
	list := nodequery.Collect[Publisher](ctx, peers, nodequery.Request{Kind: nodequery.QueuePublishers, Queues: queues})
	slices.SortFunc(list, func(a, b Publisher) int {
		return cmp.Or(cmp.Compare(a.ConnectionName, b.ConnectionName), cmp.Compare(a.Channel, b.Channel))
	})
	return slices.DeleteFunc(list, func(p Publisher) bool { return !api.CallerOf(ctx).CanSeeUser(p.User) })
}

func (s *clientAPI) queuePublishers(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := s.defs.FindQueue(p)
	if err != nil {
		return err
	}
	return api.ReplyListBy(w, r, (*Publisher).names, publishersTo(r.Context(), s.peers, []queue.ID{q.ID}))
}
