package streams

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
)

// These constants limit the queries for the ends of streams, so that a stream without a leader cannot hold up a listing.
const (
	boundsTimeout    = 2 * time.Second
	maxBoundsQueries = 16 // concurrent
)

// Clients serves the publishers and consumers of the stream protocol.
type Clients struct {
	Defs     api.Catalog
	Peers    nodequery.Client
	Tracking core.StreamTracking
	// CheckConnection fails unless the path names a stream connection that the caller may see.
	CheckConnection func(*http.Request, api.Params) error
}

// Routes returns the route table.
func (s *Clients) Routes() []api.Route {
	return []api.Route{
		{
			Match: "GET /api/stream/publishers /api/stream/publishers/{vhost} /api/stream/connections/{vhost}/{name}/publishers",
			Tag:   api.Management, VHost: api.AnyVHost, MustExist: true, Cost: api.Total, Handler: s.listPublishers, Query: api.Listing, Response: []Publisher{},
		},
		{
			Match: "GET /api/stream/publishers/{vhost}/{queue}", Tag: api.Management, VHost: api.VHostAccess,
			Cost: api.Result, Handler: s.listPublishers, Query: api.Listing, Response: []Publisher{},
		},
		{
			Match: "GET /api/stream/consumers /api/stream/consumers/{vhost} /api/stream/connections/{vhost}/{name}/consumers",
			Tag:   api.Management, VHost: api.AnyVHost, MustExist: true, Cost: api.Total, Handler: s.listConsumers, Query: api.Listing, Response: []Consumer{},
		},
		{
			Match: "GET /api/warren/streams/{vhost}/{queue}/consumers", Tag: api.Management, VHost: api.VHostAccess,
			Cost: api.Result, Handler: s.listConsumers, Query: api.Listing, Response: []Consumer{},
		},
	}
}

// Name identifies a stream.
type Name struct {
	Name  string `json:"name"`
	VHost string `json:"vhost"`
}

// Connection identifies the connection of a publisher or a consumer.
type Connection struct {
	Name             string `json:"name"`
	UserProvidedName string `json:"user_provided_name,omitempty"`
	User             string `json:"user"`
	Node             string `json:"node"`
	PeerHost         string `json:"peer_host"`
	PeerPort         int    `json:"peer_port"`
}

// Publisher is a publisher of the stream protocol. A sub-batch counts as one message.
type Publisher struct {
	Stream     Name       `json:"queue"`
	Connection Connection `json:"connection_details"`
	ID         uint8      `json:"publisher_id"`
	Reference  string     `json:"reference"`
	Published  uint64     `json:"published"`
	Confirmed  uint64     `json:"confirmed"`
	Errored    uint64     `json:"errored"`
}

// Consumer is a subscription of the stream protocol.
type Consumer struct {
	Stream         Name              `json:"queue"`
	Connection     Connection        `json:"connection_details"`
	ID             uint8             `json:"subscription_id"`
	Credits        int               `json:"credits"`
	Consumed       uint64            `json:"consumed"`
	Offset         uint64            `json:"offset"` // the offset before the next one to be sent, or 0
	Lag            uint64            `json:"offset_lag"`
	Active         bool              `json:"active"`
	ActivityStatus string            `json:"activity_status"`
	Properties     map[string]string `json:"properties"`
}

// Report is the response to nodequery.StreamClients for one connection.
type Report struct {
	Publishers    []Publisher
	Subscriptions []subscription
}

// subscription is a Consumer with the values that are needed to update its lag.
type subscription struct {
	Consumer Consumer
	Queue    queue.ID
	Next     uint64 // an offset
}

// Describe returns the report on a connection of this node.
func Describe(c Connection, i *core.StreamConnectionInfo) (r Report) {
	for _, p := range i.Publishers {
		r.Publishers = append(r.Publishers, Publisher{Name{p.Stream, i.VHost}, c, p.ID, p.Reference, p.Published, p.Confirmed, p.Errored})
	}
	for _, k := range i.Subscriptions {
		consumer := Consumer{
			Stream: Name{k.Stream, i.VHost}, Connection: c, ID: k.ID, Credits: k.Credits, Consumed: k.Consumed, Offset: max(k.Next, 1) - 1,
			Lag: k.Lag, Active: k.Active, ActivityStatus: ActivityStatus(k.SingleActive, k.Active), Properties: map[string]string{},
		}
		maps.Copy(consumer.Properties, k.Properties)
		if !k.Active { // it gets its position when it is activated
			consumer.Offset, consumer.Lag = 0, 0
		}
		r.Subscriptions = append(r.Subscriptions, subscription{consumer, k.Queue, k.Next})
	}
	return r
}

// ActivityStatus returns RabbitMQ's name for the state of a consumer.
func ActivityStatus(singleActive, active bool) string {
	switch {
	case !singleActive:
		return "up"
	case active:
		return "single_active"
	}
	return "waiting"
}

// reports queries all nodes about the connection and the virtual host in the path. An absent parameter selects all. If streams
// are given, a node may leave out the connections that do not use them.
func reports(ctx context.Context, peers nodequery.Client, p api.Params, streams ...queue.ID) []Report {
	request := nodequery.Request{Kind: nodequery.StreamClients, Name: p["name"], Queues: streams}
	if vhost, named := p["vhost"]; named {
		request.VHosts = []string{vhost}
	}
	return nodequery.Collect[Report](ctx, peers, request)
}

// reportsOfPath checks the connection or the stream that the path names, and returns the reports.
func (s *Clients) reportsOfPath(r *http.Request, p api.Params) ([]Report, error) {
	var streams []queue.ID
	if p["name"] != "" {
		if err := s.CheckConnection(r, p); err != nil {
			return nil, err
		}
	} else if p["queue"] != "" {
		q, err := s.Defs.FindQueue(p)
		if err != nil {
			return nil, err
		}
		streams = append(streams, q.ID)
	}
	return reports(r.Context(), s.Peers, p, streams...), nil
}

func (s *Clients) listPublishers(w http.ResponseWriter, r *http.Request, p api.Params) error {
	all, err := s.reportsOfPath(r, p)
	if err != nil {
		return err
	}
	caller, list := api.CallerOf(r.Context()), []Publisher{}
	for _, report := range all {
		for _, x := range report.Publishers {
			if caller.CanSeeUser(x.Connection.User) && (p["queue"] == "" || p["queue"] == x.Stream.Name) {
				list = append(list, x)
			}
		}
	}
	slices.SortFunc(list, func(a, b Publisher) int {
		return cmp.Or(cmp.Compare(a.Connection.Name, b.Connection.Name), cmp.Compare(a.ID, b.ID))
	})
	return api.ReplyListBy(w, r, func(x *Publisher) []string {
		return []string{x.Stream.Name, x.Reference, x.Connection.Name, x.Connection.UserProvidedName}
	}, list)
}

func (s *Clients) listConsumers(w http.ResponseWriter, r *http.Request, p api.Params) error {
	all, err := s.reportsOfPath(r, p)
	if err != nil {
		return err
	}
	var visible []subscription
	for _, report := range all {
		for _, k := range report.Subscriptions {
			selected := p["queue"] == "" || p["queue"] == k.Consumer.Stream.Name
			if selected && api.CallerOf(r.Context()).CanSeeUser(k.Consumer.Connection.User) {
				visible = append(visible, k)
			}
		}
	}
	list := s.withCurrentLag(r.Context(), visible)
	slices.SortFunc(list, func(a, b Consumer) int {
		return cmp.Or(cmp.Compare(a.Connection.Name, b.Connection.Name), cmp.Compare(a.ID, b.ID))
	})
	return api.ReplyListBy(w, r, func(x *Consumer) []string {
		return []string{x.Stream.Name, x.Properties["name"], x.Connection.Name, x.Connection.UserProvidedName}
	}, list)
}

// withCurrentLag compares each subscription's position with the end of its stream, because a subscription without credit does not notice
// new messages. If the stream's leader does not respond, the lag stays as of the subscription's last read.
func (s *Clients) withCurrentLag(ctx context.Context, subscriptions []subscription) []Consumer {
	ctx, cancel := context.WithTimeout(ctx, boundsTimeout)
	defer cancel()
	bounds := make(map[queue.ID]*leader.StreamBounds) // zero if unknown
	slots := make(chan struct{}, maxBoundsQueries)
	var queries sync.WaitGroup
	for _, k := range subscriptions {
		if bounds[k.Queue] != nil || !k.Consumer.Active || ctx.Err() != nil {
			continue
		}
		result := new(leader.StreamBounds)
		bounds[k.Queue] = result
		slots <- struct{}{}
		queries.Go(func() {
			defer func() { <-slots }()
			if b, err := s.Tracking.Bounds(ctx, k.Queue); err == nil {
				*result = b
			}
		})
	}
	queries.Wait()
	list := make([]Consumer, len(subscriptions))
	for i, k := range subscriptions {
		list[i] = k.Consumer
		if b := bounds[k.Queue]; b != nil && b.Next > 0 && k.Consumer.Active {
			list[i].Lag = lagFrom(*b, k.Next+1)
		}
	}
	return list
}
