package management

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/clientlist"
	"github.com/warrenmq/warren/broker/management/internal/find"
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

// Local provides the API representations of this node and its clients.
type Local interface {
	Connections(name string, second int64, ranges *stats.Ranges) []Connection
	Owners(ids []string) []Owner
	Channels(connection string, second int64, ranges *stats.Ranges) []Channel
	Sessions(connection string) []Session
	Consumers(vhost string) []Consumer // all consumers if vhost is ""
	Publishers(to queue.ID) int        // number of channels that have published to the queue
	Node() (n Node, machine []uint64)  // the second result has one value per column of observe.NodeSchema
	Memory() Memory
	Sight() LocalView // this node's own view of connectivity and replication
	// Log returns up to "most" of the newest log lines, ignoring the first "after" lines ever logged. It also returns the total number of
	// lines ever logged.
	Log(after uint64, most int) (lines []string, ever uint64)
	// Obey runs an admin command.
	Obey(o AdminCommand, value string) error
	// Status returns the node's view of itself and the cluster, for encoding as JSON.
	Status() any
	// Rebalance starts to transfer the leadership of each group that this node leads to the group's preferred leader, without waiting.
	Rebalance()
}

// Answer responds to a query from any node's Server. It returns nil if the query is unknown or is addressed to another node.
func (s *Server) Answer(ctx context.Context, request []byte) []byte {
	r := nodequery.Responder{Node: s.cfg.Nodes.Self(), Observer: s.cfg.Observer, Publishers: s.cfg.Local.Publishers, Objects: s.localObjects, Logger: s.cfg.Logger}
	return r.Respond(ctx, request)
}

// localObjects serves this node's part of a cluster-wide query: it lists local objects, such as connections, or runs a command.
func (s *Server) localObjects(ctx context.Context, req *nodequery.Request) (list [][]byte, ok bool) {
	local := s.cfg.Local
	switch req.Kind {
	case nodequery.Connections, nodequery.Channels, nodequery.Consumers, nodequery.StreamClients, nodequery.Audit, clientlist.Describe:
		if req.Value == "" {
			return s.localUnselected(ctx, req), true
		}
		list, err := s.localSelection(ctx, req)
		if err != nil && ctx.Err() == nil {
			s.cfg.Logger.Warn("cannot list this node's objects", "request", req.Kind, "error", err)
		}
		return list, err == nil
	case nodequery.Owners:
		list = api.Objects(s.cfg.Logger, local.Owners(req.Owners))
	case nodequery.Sessions:
		list = api.Objects(s.cfg.Logger, local.Sessions(req.Name))
	case nodequery.StreamLags:
		list = api.Objects(s.cfg.Logger, s.cfg.Streams.localLags(req))
	case nodequery.StreamLagReports:
		list = api.Objects(s.cfg.Logger, s.cfg.Streams.localLagReport(s.cfg.Nodes.Self(), req))
	case nodequery.Memory:
		list = api.Objects(s.cfg.Logger, []Memory{local.Memory()})
	case nodequery.Node:
		list = api.Objects(s.cfg.Logger, []Node{s.nodeAPI.localNode(ctx, &req.Ranges)})
	case nodequery.ClusterView:
		list = api.Objects(s.cfg.Logger, []LocalView{local.Sight()})
	case nodequery.Workers:
		list = api.Objects(s.cfg.Logger, s.links.LocalReports(req))
	case nodequery.Log:
		list = api.Objects(s.cfg.Logger, []logJSON{s.nodeAPI.localLog(req.After, req.Lines)})
	case nodequery.Stuck:
		defer s.gate.Memory.ChargeScan(ctx).Close()
		list = api.Objects(s.cfg.Logger, []stuckJSON{s.stuck.localStuck(ctx, req)})
	case nodequery.Diagnosis:
		list = api.Objects(s.cfg.Logger, []nodeFacts{s.stuck.localFacts(ctx, req)})
	case nodequery.QueueConsumers:
		list = api.Objects(s.cfg.Logger, s.stuck.localConsumers(ctx, req))
	case nodequery.QueuePublishers:
		lister, ok := local.(PublisherLister)
		if !ok {
			return nil, false
		}
		list = api.Objects(s.cfg.Logger, localPublishers(ctx, lister, local.Publishers, req, s.cfg.Observer.Second(ctx)))
	case find.ScanQueues, find.ReadRecord:
		list = s.finder.Local(ctx, req)
	case nodequery.Tracing:
		return nil, s.vhosts.applyTracing(req)
	case nodequery.AdminCommand:
		list = api.Objects(s.cfg.Logger, []adminCommandResult{s.nodeAPI.runAdminCommand(AdminCommand(req.Command), req.Value)})
	case nodequery.Rebalance:
		s.rebalancer.transferLeaders(req.Leaders)
	case nodequery.Attempts, nodequery.AttemptSources, nodequery.ResetAttempts:
		list = s.attempts.Local(req.Kind)
	default:
		return nil, false
	}
	return list, true
}

// localSelection serves a step of a listing; see package clientlist.
func (s *Server) localSelection(ctx context.Context, req *nodequery.Request) ([][]byte, error) {
	kind, memory := req.Kind, s.gate.Memory
	if kind == clientlist.Describe {
		kind = nodequery.Kind(req.Name)
	}
	source := clientSource{node: s.cfg.Nodes.Self(), defs: s.gate.Defs, local: s.cfg.Local, ranges: &req.Ranges}
	switch kind {
	case nodequery.Connections:
		source.second = s.cfg.Observer.Second(ctx)
		return connectionKind.Respond(ctx, req, source.connections, memory)
	case nodequery.Channels:
		source.second = s.cfg.Observer.Second(ctx)
		return channelKind.Respond(ctx, req, source.channels, memory)
	case nodequery.Consumers:
		return consumerKind.Respond(ctx, req, source.consumers, memory)
	case nodequery.StreamClients:
		return s.cfg.Streams.localClients(source.node, source.local).Respond(ctx, req, memory)
	case nodequery.Audit:
		return s.audit.Respond(ctx, req)
	}
	return nil, fmt.Errorf("unknown kind of object %q", kind)
}

// localUnselected serves the same kinds as localSelection if the request has no selection, as in release 0.4.0 and earlier.
func (s *Server) localUnselected(ctx context.Context, req *nodequery.Request) [][]byte {
	local, logger := s.cfg.Local, s.cfg.Logger
	switch req.Kind {
	case nodequery.Connections:
		return api.Objects(logger, local.Connections(req.Name, s.cfg.Observer.Second(ctx), &req.Ranges))
	case nodequery.Channels:
		return api.Objects(logger, local.Channels(req.Name, s.cfg.Observer.Second(ctx), &req.Ranges))
	case nodequery.Consumers:
		return api.Objects(logger, local.Consumers(req.Name))
	case nodequery.StreamClients:
		return api.Objects(logger, s.cfg.Streams.localClients(s.cfg.Nodes.Self(), local).Reports(req))
	case nodequery.Audit:
		return s.audit.Lines()
	}
	return nil
}
