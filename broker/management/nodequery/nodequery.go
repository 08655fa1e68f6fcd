// Package nodequery sends management queries to all nodes of the cluster, and responds to such queries. A node's response covers its
// connected clients and the queues that it leads.
//
// The package is independent of HTTP and of the transport. Statistics are encoded with gob. Connections, channels and other objects are
// sent in the HTTP API's JSON format, so new fields need no change here. Nodes of different versions query each other during an upgrade.
// See encoding.go for the compatibility rules.
package nodequery

import (
	"context"
	"encoding/json"
	"log/slog"

	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// Kind is what a Request asks for.
type Kind string

// The kinds of requests. Their values are sent between nodes and must not change.
const (
	Queues      Kind = "queues"      // statistics of Request.Queues
	AllQueues   Kind = "all queues"  // statistics of all queues that were ever used; sent only by release 0.4.0 and earlier
	column      Kind = "column"      // the statistic named by Request.Name, for all queues; see Client.Column
	Totals      Kind = "totals"      // Request.VHosts optionally selects vhosts, and Sum merges them
	Exchanges   Kind = "exchanges"   // Request.Name optionally selects a vhost, and Request.Exchanges some exchanges
	Connections Kind = "connections" // Request.Name optionally selects a connection
	Owners      Kind = "owners"      // the connections listed in Request.Owners
	Channels    Kind = "channels"    // Request.Name optionally selects a connection
	Sessions    Kind = "sessions"    // Request.Name selects an AMQP 1.0 connection
	Consumers   Kind = "consumers"   // Request.Name optionally selects a vhost
	Memory      Kind = "memory"
	Node        Kind = "node"
	ClusterView Kind = "sight"
	Audit       Kind = "audit"
	Stuck       Kind = "stuck"   // stuck clients and up to Limit stuck queues in VHosts; Name optionally selects a user
	Workers     Kind = "workers" // shovels and federation links
	Rebalance   Kind = "leaders, where they shall be"
	ResetStats  Kind = "figures, sampled anew" // Request.Name optionally selects a node
	Tracing     Kind = "tracing"               // turns tracing of VHosts[0] on or off according to Value; Name optionally selects a node

	Diagnosis       Kind = "diagnosis"        // facts for the doctor's report; the parameters are those of Stuck
	QueuePublishers Kind = "queue publishers" // the publishers to Request.Queues; with a Limit, that many of the busiest of each. Name optionally selects a user
	QueueConsumers  Kind = "queue consumers"  // the consumers of Request.Queues, with the same Limit
	StreamClients   Kind = "stream clients"   // stream protocol clients; Request.Name optionally selects a connection, VHosts their vhosts, and Command what to return
	StreamLags      Kind = "stream lags"      // the named consumers of Request.Queues[0]

	StreamLagReports Kind = "stream lag reports" // for each of Request.Queues, the Limit named consumers with the largest lag; 0 means all

	// Only the node given in Request.Name responds to the following kinds.
	Log            Kind = "log" // the newest log lines after line Request.After, limited to Request.Lines
	AdminCommand   Kind = "order"
	Attempts       Kind = "attempts" // login attempts by protocol
	AttemptSources Kind = "sources"  // login attempts by address and user
	ResetAttempts  Kind = "attempts, counted anew"
)

// Request is a query for all nodes. Its Kind decides which of the other fields apply.
type Request struct {
	Kind   Kind
	Name   string       // selects a vhost, connection, node, user or column, depending on Kind
	Ranges stats.Ranges // the samples to include

	Queues     []queue.ID
	Heads      bool // also read the timestamp of each queue's first message
	Publishers bool // also count the publishers to Queues[0]

	Exchanges []stats.ExchangeName
	Sum       bool // the node may return the sum of VHosts under the name VHosts[0]

	VHosts         []string
	Limit          int
	Owners         []string // connection IDs; for Workers, the keys of the workers, or none for all
	After          uint64
	Lines          int
	Command, Value string            // an admin command and its argument; for Stuck, Value selects the clients of one vhost; see also package clientlist
	Leaders        map[uint64]string // maps each group to the leader chosen by a rebalance

	resume map[string]cursor // each node's cursor for reading the remaining head messages
}

// Response is one node's result. Only the requested fields are set. The field names are part of the encoding.
type Response struct {
	Node       string
	Queues     []observe.Queue
	Heads      map[queue.ID]int64
	Publishers int // number of channels that have published to the queue
	Totals     observe.Totals
	Exchanges  []observe.Exchange
	JSON       [][]byte // each element is one JSON object; see Collect

	Column columnStatus            // see Client.Column
	Values map[uint64]columnValues // the requested column's values, by group
}

// Client sends requests.
type Client struct {
	// Broadcast passes a request to Responder.Respond on every node, including this one, and returns the
	// responses that arrive in time.
	Broadcast func(ctx context.Context, request []byte) [][]byte
	Logger    *slog.Logger
	// Responded is called with the responses to each query. It may be nil.
	Responded func(context.Context, *Request, []Response)
}

// Query sends a request to all nodes and returns the responses that arrived.
func (c Client) Query(ctx context.Context, req Request) (responses []Response) {
	for _, raw := range c.Broadcast(ctx, encodeRequest(&req)) {
		if len(raw) == 0 { // a node responds with nothing if the request is not addressed to it or its version does not know it
			continue
		}
		var resp Response
		if err := responseCodec.Decode(raw, &resp); err != nil {
			c.Logger.Warn("cannot decode management response from another node", "error", err)
			continue
		}
		responses = append(responses, resp)
	}
	if c.Responded != nil {
		c.Responded(ctx, &req, responses)
	}
	return responses
}

// Collect returns the JSON objects in all nodes' responses to a request. The result is never nil.
func Collect[T any](ctx context.Context, c Client, req Request) []T {
	list := []T{}
	for _, resp := range c.Query(ctx, req) {
		for _, raw := range resp.JSON {
			var v T
			if err := json.Unmarshal(raw, &v); err != nil {
				c.Logger.Warn("cannot decode object from another node; omitting it from the response", "request", req.Kind, "error", err)
				continue
			}
			list = append(list, v)
		}
	}
	return list
}

// Responding returns the set of nodes that currently respond to queries.
func (c Client) Responding(ctx context.Context) map[string]bool {
	nodes := make(map[string]bool)
	for _, resp := range c.Query(ctx, Request{Kind: column}) { // acts as a ping: a column query without a Name does no work
		nodes[resp.Node] = true
	}
	return nodes
}
