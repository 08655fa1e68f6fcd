package streams

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/clientlist"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xslices"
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
	Memory   api.Memory
	Tracking core.StreamTracking
	// Visible selects the clients that the caller may see in the path's virtual host.
	Visible func(context.Context, api.Params) clientlist.Scope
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

// scopeOf checks the connection or the stream that the path names, and selects its clients that the caller may see.
func (s *Clients) scopeOf(r *http.Request, p api.Params) (clientlist.Scope, error) {
	scope := s.Visible(r.Context(), p)
	switch {
	case p["name"] != "":
		scope.Connections = []string{p["name"]}
		return scope, s.CheckConnection(r, p)
	case p["queue"] != "":
		q, err := s.Defs.FindQueue(p)
		scope.Queue, scope.QueueID = q.Name, q.ID
		return scope, err
	}
	return scope, nil
}

func (s *Clients) listPublishers(w http.ResponseWriter, r *http.Request, p api.Params) error {
	scope, err := s.scopeOf(r, p)
	if err != nil {
		return err
	}
	return clientlist.Query[Publisher]{Kind: publisherKind, Peers: s.Peers, Memory: s.Memory, Scope: scope}.Reply(w, r)
}

func (s *Clients) listConsumers(w http.ResponseWriter, r *http.Request, p api.Params) error {
	scope, err := s.scopeOf(r, p)
	if err != nil {
		return err
	}
	bounds := make(streamBounds)
	if r.URL.Query().Get("sort") == "offset_lag" { // the nodes need the end of every stream before they can choose a page
		ids := xslices.Map(usesOf(r.Context(), s.Peers, activeUses, &scope), func(u use) queue.ID { return u.Queue })
		bounds.load(r.Context(), s.Tracking, ids)
		scope.Bounds = bounds
	}
	query := clientlist.Query[positionedConsumer]{Kind: consumerKind, Peers: s.Peers, Memory: s.Memory, Scope: scope}
	return clientlist.ReplyAs(w, r, query, func(ctx context.Context, batch []*positionedConsumer) []*Consumer {
		var ids []queue.ID
		for _, k := range batch {
			if k != nil && k.Active {
				ids = append(ids, k.Queue)
			}
		}
		bounds.load(ctx, s.Tracking, ids)
		list := make([]*Consumer, len(batch))
		for i, k := range batch {
			if k != nil {
				list[i] = new(k.withLag(bounds).Consumer)
			}
		}
		return list
	})
}

// streamBounds has the bounds of streams. They are zero for a stream whose leader has not responded.
type streamBounds map[queue.ID]leader.StreamBounds

// load adds the streams that b does not have yet.
func (b streamBounds) load(ctx context.Context, tracking core.StreamTracking, ids []queue.ID) {
	ctx, cancel := context.WithTimeout(ctx, boundsTimeout)
	defer cancel()
	slices.Sort(ids)
	ids = slices.DeleteFunc(slices.Compact(ids), func(id queue.ID) bool {
		_, known := b[id]
		return known
	})
	results, slots := make([]leader.StreamBounds, len(ids)), make(chan struct{}, maxBoundsQueries)
	var queries sync.WaitGroup
	for i := 0; i < len(ids) && ctx.Err() == nil; i++ {
		slots <- struct{}{}
		queries.Go(func() {
			defer func() { <-slots }()
			if bounds, err := tracking.Bounds(ctx, ids[i]); err == nil {
				results[i] = bounds
			}
		})
	}
	queries.Wait()
	for i, id := range ids {
		b[id] = results[i]
	}
}
