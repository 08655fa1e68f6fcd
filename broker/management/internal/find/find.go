// Package find searches the cluster for a message. It reports where the message is stored, when and why it was removed, and which places
// could not be searched.
//
// The node that serves the request checks the permissions and merges the results. Each queue's leader reads and filters the messages, so
// only matches cross the network, without their bodies.
package find

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/internal/broker/removal"
	"github.com/warrenmq/warren/internal/budget"
)

// The queries of a search. Request.Value holds their JSON arguments. The values are sent between nodes and must not change.
const (
	ScanQueues nodequery.Kind = "find in queues"
	ReadRecord nodequery.Kind = "find in removals"
)

const (
	maxResults  = 100 // the limit for locations, and the limit for removals
	maxSearches = 4   // concurrent searches that one node serves
	// recordTime is the part of a request's time limit that is kept for reading the records. It outlasts a query to an unresponsive node.
	recordTime = 2500 * time.Millisecond
)

// Config holds the dependencies of an API.
type Config struct {
	Defs  api.Catalog
	Peers nodequery.Client
	Nodes api.NodeSet
	Now   func() time.Time

	Engines   func() map[uint64]*leader.Engine // this node's engines, by group
	Record    *removal.Record                  // nil if this node keeps no record
	Restarted bool                             // this node has run before, so it has lost an earlier record
	Memory    *budget.Budget                   // nil means unlimited
	// Connections returns, for each holder, the connections to this node that have such a consumer.
	Connections func(ctx context.Context, vhost string, holders []Holder) [][]Connection
}

// API serves searches, and this node's part of other nodes' searches.
type API struct {
	cfg      Config
	scanner  scanner
	searches chan struct{} // semaphore for maxSearches
}

// New returns an API.
func New(cfg Config) *API {
	return &API{
		cfg: cfg, searches: make(chan struct{}, maxSearches),
		scanner: scanner{self: cfg.Nodes.Self(), engines: cfg.Engines, memory: cfg.Memory, turn: make(chan struct{}, 1)},
	}
}

// Routes returns the route table.
func (a *API) Routes() []api.Route {
	return []api.Route{{
		Match: "GET /api/warren/messages/{vhost}", Tag: api.Management, VHost: api.VHostAccess, MustExist: true,
		Cost: api.Total, Handler: a.find, Query: "message_id correlation_id header queue", Response: report{},
	}}
}

func (a *API) find(w http.ResponseWriter, r *http.Request, p api.Params) error {
	ctx, values := r.Context(), r.URL.Query()
	q, err := parseQuery(p["vhost"], values)
	if err != nil {
		return err
	}
	scope := scope{defs: a.cfg.Defs, caller: api.CallerOf(ctx), vhost: q.VHost, queue: values.Get("queue")}
	if err := scope.check(); err != nil {
		return err
	}
	select {
	case a.searches <- struct{}{}:
		defer func() { <-a.searches }()
	default:
		w.Header().Set("Retry-After", "1")
		return api.NewError(http.StatusTooManyRequests, "too_many_requests",
			fmt.Sprintf("this node is already running %d searches for messages; try again later", maxSearches))
	}

	// The records are read last, so that they have every message that left a queue before the search reached it.
	queues := &queueSearch{peers: a.cfg.Peers, view: a.cfg.Defs.View, query: q, queues: scope.queues()}
	queueCtx, cancel := leavingTime(ctx, recordTime)
	defer cancel()
	queues.run(queueCtx)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	records := readRecords(ctx, a.cfg.Peers, &scope, recordRequest{Query: q, Queue: scope.queue, Holders: queues.holders()})
	return api.Reply(w, newReport(&scope, queues, records, a.cfg.Nodes.Names(), a.cfg.Now()))
}

// leavingTime returns a context that ends d before ctx does. If ctx has little time left, the result gets half of it.
func leavingTime(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, deadline.Add(-min(d, time.Until(deadline)/2)))
}

func parseQuery(vhost string, values url.Values) (q removal.Query, err error) {
	for _, name := range []string{"message_id", "correlation_id", "header", "queue"} {
		if values.Has(name) && values.Get(name) == "" {
			return q, api.BadRequest(name + " must not be empty; give a value or omit it")
		}
	}
	name, value, hasValue := strings.Cut(values.Get("header"), "=")
	q = removal.Query{VHost: vhost, MessageID: values.Get("message_id"), CorrelationID: values.Get("correlation_id"), HeaderName: name, HeaderValue: value}
	switch {
	case values.Has("header") && (name == "" || !hasValue):
		return q, api.BadRequest("header must have the form name=value")
	case cmp.Or(q.MessageID, q.CorrelationID, q.HeaderName) == "":
		return q, api.BadRequest("give message_id, correlation_id or header")
	}
	return q, nil
}

// Local serves this node's part of a search. The request's kind is ScanQueues or ReadRecord.
func (a *API) Local(ctx context.Context, req *nodequery.Request) [][]byte {
	if req.Kind == ScanQueues {
		return respond(ctx, a.cfg.Peers, req, a.scanner.scan)
	}
	return respond(ctx, a.cfg.Peers, req, a.localRecord)
}

func respond[Request, Response any](ctx context.Context, peers nodequery.Client, raw *nodequery.Request, f func(context.Context, *Request) Response) [][]byte {
	var req Request
	if err := json.Unmarshal([]byte(raw.Value), &req); err != nil {
		peers.Logger.Warn("cannot decode a message search from another node", "error", err)
		return nil
	}
	return api.Objects(peers.Logger, []Response{f(ctx, &req)})
}

// query sends a request to all nodes and returns the responses by node name. It omits nodes that are down or do not know the request.
func query[Response any](ctx context.Context, peers nodequery.Client, kind nodequery.Kind, request any) map[string]*Response {
	encoded, err := json.Marshal(request)
	if err != nil {
		panic("find: " + err.Error()) // encoding fails only for a type that JSON does not support
	}
	responses := make(map[string]*Response)
	for _, resp := range peers.Query(ctx, nodequery.Request{Kind: kind, Value: string(encoded)}) {
		for _, raw := range resp.JSON {
			decoded := new(Response)
			if err := json.Unmarshal(raw, decoded); err != nil {
				peers.Logger.Warn("cannot decode the result of a message search from another node", "node", resp.Node, "error", err)
				continue
			}
			responses[resp.Node] = decoded
		}
	}
	return responses
}
