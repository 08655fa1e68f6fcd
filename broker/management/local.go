package management

import (
	"context"
	"encoding/json"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// Observer provides this node's statistics. It is implemented by observe.Recorder, which documents the methods.
type Observer interface {
	nodequery.Observer
	Values(ctx context.Context, ages bool, of func(group uint64, f *leader.Figures) float64) []leader.Value
	Rates(ctx context.Context, column int) []leader.Value
	Second(ctx context.Context) int64
	Machine(ctx context.Context, now []uint64, ranges *stats.Ranges) stats.Figures
	Retention() (global, detailed stats.Retention)
}

// Local describes this node's clients, and itself, as they are listed.
type Local interface {
	Connections(name string, second int64, ranges *stats.Ranges) []Connection
	Owners(ids []string) []Owner
	Channels(connection string, second int64, ranges *stats.Ranges) []Channel
	Sessions(connection string) []Session
	Consumers(vhost string) []Consumer // "": of all
	Publishers(to queue.ID) int        // channels that have published to a queue
	Node() (n Node, machine []uint64)  // by observe.NodeSchema
	Memory() Memory
	Sight() Sight
	// Log returns up to most of the newest log lines, skipping the first after lines, and the number
	// of lines ever logged.
	Log(after uint64, most int) (lines []string, ever uint64)
	// Obey carries out an order.
	Obey(o Order, value string) error
	// Status is all that the node knows of itself and the cluster, to be shown as JSON.
	Status() any
	// Rebalance gives what this node leads to the nodes that shall lead it, without a wait.
	Rebalance()
}

// Answer responds to a query from any node's Server. It returns nil if the query is unknown or for another node.
func (s *Server) Answer(ctx context.Context, request []byte) []byte {
	r := nodequery.Responder{Node: s.cfg.Nodes.Self(), Observer: s.cfg.Observer, Publishers: s.cfg.Local.Publishers, Objects: s.localObjects, Logger: s.logger}
	return r.Respond(ctx, request)
}

// localObjects serves the queries whose results are objects of the HTTP API, and the commands.
func (s *Server) localObjects(ctx context.Context, req *nodequery.Request) (list [][]byte, ok bool) {
	local := s.cfg.Local
	switch req.Kind {
	case nodequery.Connections:
		list = objects(s, local.Connections(req.Name, s.cfg.Observer.Second(ctx), &req.Ranges))
	case nodequery.Owners:
		list = objects(s, local.Owners(req.Owners))
	case nodequery.Channels:
		list = objects(s, local.Channels(req.Name, s.cfg.Observer.Second(ctx), &req.Ranges))
	case nodequery.Sessions:
		list = objects(s, local.Sessions(req.Name))
	case nodequery.Consumers:
		list = objects(s, local.Consumers(req.Name))
	case nodequery.Memory:
		list = objects(s, []Memory{local.Memory()})
	case nodequery.Node:
		list = objects(s, []Node{s.ownNode(ctx, &req.Ranges)})
	case nodequery.ClusterView:
		list = objects(s, []Sight{local.Sight()})
	case nodequery.Workers:
		list = objects(s, s.ownWorkers())
	case nodequery.Audit:
		list = append(s.changes.all(), s.byClients.all()...)
	case nodequery.Log:
		list = objects(s, []logJSON{s.ownLog(req.After, req.Lines)})
	case nodequery.Stuck:
		list = objects(s, []stuckJSON{s.ownStuck(ctx, req)})
	case nodequery.Tracing:
		return nil, s.applyTracing(req)
	case nodequery.AdminCommand:
		list = objects(s, []adminCommandResult{s.runAdminCommand(Order(req.Command), req.Value)})
	case nodequery.Rebalance:
		s.transferLeaders(req.Leaders)
	case nodequery.Attempts, nodequery.AttemptSources, nodequery.ResetAttempts:
		list = s.ownAttempts(req.Kind)
	default:
		return nil, false
	}
	return list, true
}

// objects encodes each element of a list as JSON.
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

func (s *Server) nodeClient() nodequery.Client {
	return nodequery.Client{Broadcast: s.cfg.Clients.AskAll, Logger: s.logger}
}
