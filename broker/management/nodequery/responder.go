package nodequery

import (
	"context"
	"log/slog"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// Observer provides this node's statistics. It is implemented by observe.Recorder, which documents the methods.
type Observer interface {
	Queues(ctx context.Context, ids []queue.ID, ranges *stats.Ranges) []observe.Queue
	AllQueues(ctx context.Context) []observe.Queue
	Heads(ctx context.Context, ids []queue.ID) map[queue.ID]int64
	Column(ctx context.Context, c observe.Column) map[uint64]leader.Column
	Totals(ctx context.Context, ranges *stats.Ranges) observe.Totals
	Exchanges(ctx context.Context, vhost string, ranges *stats.Ranges) []observe.Exchange
	Forget(ctx context.Context)
}

// coverageObserver is an optional extension of Observer.
type coverageObserver interface {
	Coverage(ctx context.Context, ranges *stats.Ranges) observe.Coverage
}

// selectiveObserver is an optional extension of Observer.
type selectiveObserver interface {
	TotalsOf(ctx context.Context, vhosts []string, sum bool, ranges *stats.Ranges) observe.Totals
	NamedExchanges(ctx context.Context, names []stats.ExchangeName, ranges *stats.Ranges) []observe.Exchange
}

var (
	_ coverageObserver  = (*observe.Recorder)(nil)
	_ selectiveObserver = (*observe.Recorder)(nil)
)

// Responder runs on each node and answers requests from any node's Client.
type Responder struct {
	Node       string
	Observer   Observer
	Publishers func(queue.ID) int // counts the channels that have published to a queue
	// Objects serves the request kinds not handled by Observer. Its result becomes Response.JSON. ok is false for an unknown kind.
	Objects func(ctx context.Context, req *Request) (objects [][]byte, ok bool)
	Logger  *slog.Logger
}

// Respond returns the encoded response to an encoded request. It returns nil if the request is unknown or addressed to another node.
func (r Responder) Respond(ctx context.Context, request []byte) []byte {
	req, err := decodeRequest(request)
	if err != nil {
		r.Logger.Warn("cannot decode management request from another node", "error", err)
		return nil
	}
	resp := Response{Node: r.Node}
	selective, canSelect := r.Observer.(selectiveObserver)
	switch req.Kind {
	case Queues:
		resp.Queues = r.Observer.Queues(ctx, req.Queues, &req.Ranges)
		if req.Heads {
			resp.Heads = r.Observer.Heads(ctx, req.Queues)
		}
		if req.Publishers && len(req.Queues) > 0 {
			resp.Publishers = r.Publishers(req.Queues[0])
		}
	case AllQueues:
		resp.Queues = r.Observer.AllQueues(ctx)
	case column:
		r.addColumn(ctx, req, &resp)
	case Totals:
		if canSelect && len(req.VHosts) > 0 {
			resp.Totals = selective.TotalsOf(ctx, req.VHosts, req.Sum, &req.Ranges)
		} else {
			resp.Totals = r.Observer.Totals(ctx, &req.Ranges)
		}
	case Exchanges:
		if canSelect && len(req.Exchanges) > 0 {
			resp.Exchanges = selective.NamedExchanges(ctx, req.Exchanges, &req.Ranges)
		} else {
			resp.Exchanges = r.Observer.Exchanges(ctx, req.Name, &req.Ranges)
		}
		if c, ok := r.Observer.(coverageObserver); ok {
			resp.Totals.Coverage = c.Coverage(ctx, &req.Ranges)
		}
	case ResetStats:
		if req.Name == "" || req.Name == r.Node {
			r.Observer.Forget(ctx)
		}
	case Log, AdminCommand, Attempts, AttemptSources, ResetAttempts:
		if req.Name != r.Node {
			return nil
		}
		fallthrough
	default:
		var ok bool
		if resp.JSON, ok = r.Objects(ctx, req); !ok {
			return nil
		}
	}
	return responseCodec.Append(nil, &resp)
}

func (r Responder) addColumn(ctx context.Context, req *Request, resp *Response) {
	c, ok := LookupColumn(req.Name, &req.Ranges)
	if !ok {
		return
	}
	resume := req.resume[r.Node]
	c.VHosts, c.Resume, c.Unread = req.VHosts, resume.Rest, resume.Again
	resp.Column.Groups, resp.Values = make(map[uint64]groupStatus), make(map[uint64]columnValues)
	for group, g := range r.Observer.Column(ctx, c) {
		packed := columnValues{make([]uint64, len(g.Values)), make([]float64, len(g.Values))}
		for i, v := range g.Values {
			packed.Queues[i], packed.Values[i] = uint64(v.Queue), v.Value
		}
		resp.Column.Groups[group], resp.Values[group] = groupStatus{Whole: !c.Resume, Again: g.Unread}, packed
	}
}
