package management

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// Observer knows the figures of what this node serves. It is observe.Recorder.
type Observer interface {
	Queues(ctx context.Context, ids []queue.ID, ranges *stats.Ranges) []observe.Queue
	AllQueues(ctx context.Context) []observe.Queue
	// Heads reads the first messages of queues for the timestamps that they have, in seconds since 1970.
	Heads(ctx context.Context, ids []queue.ID) map[queue.ID]int64
	// Values are what a function says of the queues and their groups, where that is not 0; it is told when
	// the oldest messages were published if ages are wanted. Rates are how fast a column of stats.QueueSchema
	// grows.
	Values(ctx context.Context, ages bool, of func(group uint64, f *leader.Figures) float64) []leader.Value
	Rates(ctx context.Context, column int) []leader.Value
	// Column tells what has become of one figure of the queues since an earlier answer.
	Column(ctx context.Context, c observe.Column, since observe.Positions) observe.Changes
	Totals(ctx context.Context, ranges *stats.Ranges) observe.Totals
	Exchanges(ctx context.Context, vhost string, ranges *stats.Ranges) []observe.Exchange
	Second(ctx context.Context) int64
	Machine(ctx context.Context, now []uint64, ranges *stats.Ranges) stats.Figures
	// Retention is what is kept of the time before: of the node, and of single objects.
	Retention() (global, detailed stats.Retention)
	// Forget drops what is kept of the time before.
	Forget(ctx context.Context)
}

// nodeRequest is what a node sends to all nodes to serve one HTTP request. A single nodeRequest asks for everything
// that a listing needs. Its field names are part of the gob encoding between nodes.
type nodeRequest struct {
	About  string // one of the kinds below
	Ranges stats.Ranges
	Queues []queue.ID
	Heads  bool   // of these, too
	Alone  bool   // there is but one, and its publishers are counted
	Name   string // of a vhost, a connection, a node, a user or a column
	After  uint64
	Lines  int
	Order  ordering
	Since  map[string]observe.Positions // by node: how far the column is known
	Owners []string                     // ids of connections
	Tell   Order                        // with its Value
	Value  string

	Leaders map[uint64]string // by group: the node that a rebalance has assigned it to
}

// What a nodeRequest may be about. The values are sent between nodes, so they must not change.
const (
	aboutQueues       = "queues"     // those that are named
	aboutAllQueues    = "all queues" // all that were ever used
	aboutColumn       = "column"     // the figure Name of queues, as far as it has changed Since
	aboutTotals       = "totals"
	aboutExchanges    = "exchanges"   // of the vhost Name, or all
	aboutClients      = "connections" // with the name Name, or all
	aboutOwners       = "owners"
	aboutChannels     = "channels"  // of the connection Name, or all
	aboutConsumers    = "consumers" // of the vhost Name, or all
	aboutMemory       = "memory"
	aboutNode         = "node"
	aboutClusterView  = "sight"
	aboutAudit        = "audit"
	aboutLog          = "log"   // of the node Name: the newest Lines of those after the first After
	aboutAdminCommand = "order" // to the node Name
	aboutStuck        = "stuck" // of the clients of the user Name, or of all, and of the queues that Order leaves
	aboutRebalance    = "leaders, where they shall be"

	aboutAttempts      = "attempts" // to log in on the node Name
	aboutSources       = "sources"  // of these attempts
	aboutResetAttempts = "attempts, counted anew"
	aboutResetStats    = "figures, sampled anew" // of the node Name, or of all
)

// nodeResponse is one node's part of a listing. Only the fields that were requested are set. Its field names are part
// of the gob encoding between nodes.
type nodeResponse struct {
	Node       string
	Queues     []observe.Queue
	Heads      map[queue.ID]int64
	Publishers int // channels that have published to the queue that was asked about
	Column     observe.Changes
	Values     map[uint64]packed // of the Column's groups, on their way
	Totals     observe.Totals
	Exchanges  []observe.Exchange
	JSON       [][]byte // connections, channels, a node: objects as they are listed
}

// Local describes this node's clients, and itself, as they are listed.
type Local interface {
	Connections(name string, second int64, ranges *stats.Ranges) []Connection
	Owners(ids []string) []Owner
	Channels(connection string, second int64, ranges *stats.Ranges) []Channel
	Consumers(vhost string) []Consumer // "": of all
	Publishers(to queue.ID) int        // channels that have published to a queue
	Node() (n Node, machine []uint64)  // by observe.NodeSchema
	Memory() Memory
	Sight() Sight
	// Log returns the newest lines of the log, at most so many, of those after the first ones, and how
	// many there ever were.
	Log(after uint64, most int) (lines []string, ever uint64)
	// Obey carries out an order.
	Obey(o Order, value string) error
	// Status is all that the node knows of itself and the cluster, to be shown as JSON.
	Status() any
	// Rebalance gives what this node leads to the nodes that shall lead it, without a wait.
	Rebalance()
}

// Answer answers what another node's Server asks; nothing when it does not know the question.
func (s *Server) Answer(ctx context.Context, asked []byte) []byte {
	var q nodeRequest
	if err := gob.NewDecoder(bytes.NewReader(asked)).Decode(&q); err != nil {
		s.logger.Warn("cannot decode management request from another node", "error", err)
		return nil
	}
	a := nodeResponse{Node: s.cfg.Nodes.Self()}
	o := s.cfg.Observer
	switch q.About {
	case aboutQueues:
		a.Queues = o.Queues(ctx, q.Queues, &q.Ranges)
		if q.Heads {
			a.Heads = o.Heads(ctx, q.Queues)
		}
		if q.Alone {
			a.Publishers = s.cfg.Local.Publishers(q.Queues[0])
		}
	case aboutAllQueues:
		a.Queues = o.AllQueues(ctx)
	case aboutColumn:
		if column, ok := queueColumns[q.Name]; ok {
			column.Samples, column.VHosts = samplesOf(q.Name, &q.Ranges), q.Order.VHosts
			a.Column = o.Column(ctx, column, q.Since[a.Node])
			a.pack()
		}
	case aboutTotals:
		a.Totals = o.Totals(ctx, &q.Ranges)
	case aboutExchanges:
		a.Exchanges = o.Exchanges(ctx, q.Name, &q.Ranges)
	case aboutClients:
		a.JSON = objects(s, s.cfg.Local.Connections(q.Name, o.Second(ctx), &q.Ranges))
	case aboutOwners:
		a.JSON = objects(s, s.cfg.Local.Owners(q.Owners))
	case aboutChannels:
		a.JSON = objects(s, s.cfg.Local.Channels(q.Name, o.Second(ctx), &q.Ranges))
	case aboutConsumers:
		a.JSON = objects(s, s.cfg.Local.Consumers(q.Name))
	case aboutMemory:
		a.JSON = objects(s, []Memory{s.cfg.Local.Memory()})
	case aboutNode:
		a.JSON = objects(s, []Node{s.ownNode(ctx, &q.Ranges)})
	case aboutClusterView:
		a.JSON = objects(s, []Sight{s.cfg.Local.Sight()})
	case aboutAudit:
		a.JSON = append(s.changes.all(), s.byClients.all()...)
	case aboutLog:
		if q.Name != a.Node {
			return nil
		}
		a.JSON = objects(s, []logJSON{s.ownLog(q.After, q.Lines)})
	case aboutStuck:
		a.JSON = objects(s, []stuckJSON{s.ownStuck(ctx, q.Name, &q.Order)})
	case aboutAdminCommand:
		if q.Name != a.Node {
			return nil
		}
		a.JSON = objects(s, []adminCommandResult{s.runAdminCommand(q.Tell, q.Value)})
	case aboutRebalance:
		s.transferLeaders(q.Leaders)
	case aboutResetStats:
		if q.Name == "" || q.Name == a.Node {
			o.Forget(ctx)
		}
	case aboutAttempts, aboutSources, aboutResetAttempts:
		if q.Name != a.Node {
			return nil
		}
		a.JSON = s.ownAttempts(q.About)
	default:
		return nil
	}
	return encode(a)
}

func encode(v any) []byte {
	var b bytes.Buffer
	if err := gob.NewEncoder(&b).Encode(v); err != nil {
		panic("management: " + err.Error()) // its types are those above
	}
	return b.Bytes()
}

// objects are the JSON of a list.
func objects[T any](s *Server, list []T) (all [][]byte) {
	for i := range list {
		b, err := json.Marshal(&list[i])
		if err != nil {
			s.logger.Warn("cannot encode object as JSON; omitting it from the response", "error", err)
			continue
		}
		all = append(all, b)
	}
	return all
}

// queryNodes sends a request to all nodes, including this one, and returns the responses that arrived.
func (s *Server) queryNodes(ctx context.Context, q nodeRequest) []nodeResponse {
	var all []nodeResponse
	for _, raw := range s.cfg.Clients.AskAll(ctx, encode(q)) {
		var a nodeResponse
		if len(raw) == 0 { // a node of an earlier version
			continue
		}
		if err := gob.NewDecoder(bytes.NewReader(raw)).Decode(&a); err != nil {
			s.logger.Warn("cannot decode management response from another node", "error", err)
			continue
		}
		a.unpack()
		all = append(all, a)
	}
	return all
}

// collect returns the JSON objects in all nodes' responses to a request.
func collect[T any](ctx context.Context, s *Server, q nodeRequest) []T {
	list := []T{}
	for _, a := range s.queryNodes(ctx, q) {
		for _, raw := range a.JSON {
			var v T
			if err := json.Unmarshal(raw, &v); err != nil {
				s.logger.Warn("cannot decode object from another node; omitting it from the response", "request", q.About, "error", err)
				continue
			}
			list = append(list, v)
		}
	}
	return list
}
