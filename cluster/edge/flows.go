package edge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/peer"
	pb "github.com/warrenmq/warren/proto"
)

const (
	// flowTimeout limits the wait for a group's leader in an MQTT flow request.
	flowTimeout = 30 * time.Second
	// flowBatchSize is the size at which a batch is closed. Each change counts as 1, plus 1 per added or removed flow.
	flowBatchSize = 1 << 13
)

// Flows sends this node's MQTT flow changes to the queue groups. Only one batch per group is in flight. This keeps the changes in order and
// lets MQTT sessions share commits. The backlog needs no limit, because each connection bounds its own pending changes.
type Flows struct {
	edge *Edge

	mu     sync.Mutex
	queued map[Target][]flowRequest // unsent requests; a key is present while that target's sender goroutine runs
}

type flowRequest struct {
	change   queue.FlowChange
	done     func(queue.FlowResult, error)
	deadline time.Time
}

func (r *flowRequest) isClaim() bool {
	return r.change.Action == queue.FlowClaim || r.change.Action == queue.FlowUnclaim
}

// NewFlows returns a Flows for e. The result is usable only while e is running.
func NewFlows(e *Edge) *Flows { return &Flows{edge: e, queued: make(map[Target][]flowRequest)} }

// Submit implements mqttstate.FlowStore.
func (f *Flows) Submit(group uint64, c queue.FlowChange, done func(queue.FlowResult, error)) {
	if err := f.enqueue(group, flowRequest{c, done, time.Now().Add(flowTimeout)}); err != nil {
		done(queue.FlowResult{}, err)
	}
}

func (f *Flows) enqueue(group uint64, r flowRequest) error {
	e, t, known := f.edge, Target{Group: group}, true
	if group == 0 || r.isClaim() { // a claim follows its queue, which may have moved
		t, known = e.target(r.change.Queue)
	}
	if !known {
		return leader.ErrNoQueue
	}
	e.mu.RLock()
	defer e.mu.RUnlock()
	ctx := e.ctx
	if ctx == nil || e.ended {
		return errors.Join(leader.ErrUnavailable, errEnded)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	queued, sending := f.queued[t]
	f.queued[t] = append(queued, r)
	if !sending {
		e.running.Go(func() { f.sendQueued(ctx, t) })
	}
	return nil
}

func (f *Flows) sendQueued(ctx context.Context, t Target) {
	for batch := f.take(t); len(batch) > 0; batch = f.take(t) {
		results, err := f.send(ctx, t, batch)
		for i, r := range batch {
			switch {
			case err != nil:
				r.done(queue.FlowResult{}, err)
			case r.isClaim() && results[i].Status == queue.FlowLost && time.Now().Before(r.deadline):
				time.AfterFunc(relocationRetry, func() { f.resubmit(r, results[i]) })
			default:
				r.done(results[i], nil)
			}
		}
	}
}

// resubmit repeats a claim that has not found its queue in a group, unless the queue was deleted.
func (f *Flows) resubmit(r flowRequest, lost queue.FlowResult) {
	if f.enqueue(0, r) != nil {
		r.done(lost, nil)
	}
}

// take removes the next batch from f.queued[t]. If the batch is empty, the sender goroutine must exit.
func (f *Flows) take(t Target) []flowRequest {
	f.mu.Lock()
	defer f.mu.Unlock()
	queued, n := f.queued[t], 0
	for size := 0; n < len(queued) && size < flowBatchSize; n++ {
		size += 1 + len(queued[n].change.Add) + len(queued[n].change.Remove)
		for _, flow := range queued[n].change.Add {
			size += len(flow.Data) >> 9 // a replay note with a long topic counts as several flows
		}
	}
	f.queued[t] = slices.Clone(queued[n:])
	if n == 0 {
		delete(f.queued, t)
	}
	return queued[:n]
}

func (f *Flows) send(ctx context.Context, t Target, batch []flowRequest) (results []queue.FlowResult, err error) {
	ctx, cancel := context.WithDeadline(ctx, batch[len(batch)-1].deadline)
	defer cancel()
	changes := make(queue.FlowChanges, len(batch))
	for i := range batch {
		changes[i] = batch[i].change
	}
	err = f.retry(ctx, t, func(ctx context.Context, node string) (err error) {
		results, err = flowNode{f.edge, node, t.Group}.change(ctx, changes)
		return err
	})
	return results, err
}

// Unfinished implements mqttstate.FlowStore.
func (f *Flows) Unfinished(ctx context.Context, group uint64) (records []queue.FlowRecord, _ error) {
	ctx, cancel := context.WithTimeout(ctx, flowTimeout)
	defer cancel()
	for from := (queue.ProducerID{}); ; {
		var page queue.FlowPage
		err := f.retry(ctx, Target{Group: group}, func(ctx context.Context, node string) (err error) {
			page, err = flowNode{f.edge, node, group}.list(ctx, from)
			return err
		})
		if err != nil {
			return nil, err
		}
		records, from = append(records, page.Records...), page.Next
		if from == (queue.ProducerID{}) {
			return records, nil
		}
	}
}

func (f *Flows) retry(ctx context.Context, t Target, request func(ctx context.Context, node string) error) error {
	err := f.edge.retryAtLeader(ctx, t, request)
	if err != nil {
		return fmt.Errorf("MQTT QoS 2 state in queue group %d: %w: %w", t.Group, leader.ErrUnavailable, err)
	}
	return nil
}

// retryAtLeader sends a request to the target's current leader until the request succeeds or ctx ends.
func (e *Edge) retryAtLeader(ctx context.Context, t Target, request func(ctx context.Context, node string) error) error {
	for tries := 0; ; tries++ {
		node, err := e.leaderOf(ctx, t)
		if err == nil {
			attempt, cancel := context.WithCancel(ctx)
			stop := e.onLeaderChange(ctx, t, node, cancel)
			err = request(attempt, node)
			stop()
			cancel()
		}
		if err == nil {
			return nil
		}
		if errors.Is(err, errHomeGone) || !pause(ctx, tries) {
			return err
		}
	}
}

// flowNode sends one group's MQTT flow requests to a local or remote node.
type flowNode struct {
	edge  *Edge
	node  string
	group uint64
}

func (n flowNode) change(ctx context.Context, changes queue.FlowChanges) ([]queue.FlowResult, error) {
	cfg := &n.edge.cfg
	if n.node == cfg.Self.Node {
		engine, term, ok := cfg.Local.Engine(n.group)
		if !ok {
			return nil, leader.ErrNotLeading
		}
		return leader.Flows{Engine: engine}.Change(ctx, queue.ChangeFlows{Epoch: peer.RecoveryEpochOf(term), Changes: changes})
	}
	conn, err := cfg.Conns.Conn(n.node)
	if err != nil {
		return nil, err
	}
	reply, err := pb.NewFlowsClient(conn).Change(ctx, &pb.FlowsRequest{Group: n.group, Body: changes.Encode()})
	if err != nil {
		return nil, err
	}
	return queue.DecodeFlowResults(reply.Body, len(changes))
}

func (n flowNode) list(ctx context.Context, from queue.ProducerID) (queue.FlowPage, error) {
	cfg := &n.edge.cfg
	if n.node == cfg.Self.Node {
		engine, _, ok := cfg.Local.Engine(n.group)
		if !ok {
			return queue.FlowPage{}, leader.ErrNotLeading
		}
		return leader.Flows{Engine: engine}.Unfinished(from)
	}
	conn, err := cfg.Conns.Conn(n.node)
	if err != nil {
		return queue.FlowPage{}, err
	}
	reply, err := pb.NewFlowsClient(conn).List(ctx, &pb.FlowsRequest{Group: n.group, Body: from[:]})
	if err != nil {
		return queue.FlowPage{}, err
	}
	return queue.DecodeFlowPage(reply.Body)
}

// flowServer handles MQTT flow requests from other nodes. It serves the groups led by this node.
type flowServer struct {
	pb.UnimplementedFlowsServer
	edge *Edge
}

// Change commits a batch of changes.
func (s *flowServer) Change(ctx context.Context, r *pb.FlowsRequest) (*pb.FlowsReply, error) {
	changes, err := queue.DecodeFlowChanges(r.Body)
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	results, err := flowNode{s.edge, s.edge.cfg.Self.Node, r.Group}.change(ctx, changes)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &pb.FlowsReply{Body: queue.EncodeFlowResults(results)}, nil
}

// List returns one page of producer records with open flows.
func (s *flowServer) List(ctx context.Context, r *pb.FlowsRequest) (*pb.FlowsReply, error) {
	if len(r.Body) != len(queue.ProducerID{}) {
		return nil, status.Error(codes.InvalidArgument, "a listing of MQTT flows must start at a producer ID")
	}
	page, err := flowNode{s.edge, s.edge.cfg.Self.Node, r.Group}.list(ctx, queue.ProducerID(r.Body))
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &pb.FlowsReply{Body: page.Encode()}, nil
}
