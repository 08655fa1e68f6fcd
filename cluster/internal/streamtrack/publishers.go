package streamtrack

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// An application numbers its messages from the queried publishing ID on. If an older entry raised that ID afterward, the stream would
// confirm and drop the new messages as duplicates. Two rules prevent this:
//
//   - A declaration fences the reference's earlier publishers (queue.DeclarePublisher).
//   - Before it reports an ID, the leader drains the node of the latest declaration, including the publisher's unread input. If that node
//     does not respond, it fences the publisher. This protects a client that queries on one connection, and declares on another one.
//
// A query does not simply fence, because a monitoring tool must not stop a healthy publisher. A query on the publisher's own connection
// does not wait for that connection's input. A duplicate is confirmed only when the entry with the highest ID is committed.
//
// The Go client queries before it declares, so the front end fails a declaration if its connection has queried a lower ID than the stored
// one. That declaration still fences, so the next attempt succeeds. A lost connection's declaration can also commit late and fence the
// client's new publisher. The client then declares once more.

const (
	// fenceAfter is how long a node may fail to respond before its publisher is fenced.
	fenceAfter = 2 * time.Second
	probePause = 100 * time.Millisecond
)

var errProcessExited = errors.New("the publisher's process has exited")

// DeclarePublisher fences a reference's earlier publishers. It returns the new publisher's generation, and the highest stored publishing ID.
func (t *Tracking) DeclarePublisher(ctx context.Context, q queue.ID, reference string) (generation, id uint64, err error) {
	r := &pb.TrackingRequest{Request: &pb.TrackingRequest_Declare{Declare: []byte(reference)}}
	for created := false; ; created = true {
		reply, err := t.client.query(ctx, q, commitTimeout, r)
		switch {
		case err != nil || reply.Generation > 0:
			return reply.GetGeneration(), reply.GetValue(), err
		case created:
			return 0, 0, leader.ErrNoQueue
		}
		if err := t.client.cfg.Create(ctx, q); err != nil {
			return 0, 0, err
		}
	}
}

// namedPublishers is a leader's access to the named publishers of its streams.
type namedPublishers struct {
	cfg   *Config
	log   leader.Log
	ended <-chan struct{}
}

// declare returns the new generation, or 0 if the command had no effect.
func (p namedPublishers) declare(ctx context.Context, c queue.DeclarePublisher) (uint64, error) {
	if wait.Closed(p.ended) {
		return 0, leader.ErrNotLeading
	}
	if err := ctx.Err(); err != nil { // the client may have declared the reference elsewhere by now
		return 0, err
	}
	var generation uint64
	done := make(chan error, 1)
	p.log.Propose(queue.EncodeCommands(c), func(answers []queue.Result, err error) {
		if err == nil {
			generation = answers[0].Count
		}
		done <- err
	})
	select {
	case <-ctx.Done():
		return 0, ctx.Err()
	case err := <-done:
		return generation, err
	}
}

// drainOrFence returns when each entry that a node has accepted for a reference is applied, or can no longer be stored. It never fences a
// publisher whose node responds, however long its entries take. The publisher of an exited process is fenced too, because its last batches
// may still arrive. If the reference was declared again meanwhile, the fence has no effect, and is not needed.
func (p namedPublishers) drainOrFence(ctx context.Context, id queue.ID, reference []byte, ownGeneration uint64) error {
	var d queue.Declaration
	p.log.Locked(func(s *queue.State) {
		if q := s.Queue(id); q != nil {
			d = q.Declaration(string(reference))
		}
	})
	if d.Node == "" {
		return nil
	}
	cause := p.probe(ctx, d)
	if cause == nil {
		r := &pb.TrackingDrain{Epoch: d.Epoch, Queue: uint64(id), Reference: reference}
		if d.Generation != ownGeneration { // the querying connection has handled its earlier frames, and reads no more until it has the result
			r.InputGeneration = d.Generation
		}
		return p.send(ctx, d.Node, r)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	generation, err := p.declare(ctx, queue.DeclarePublisher{Queue: id, Reference: string(reference), Replaces: d.Generation})
	if generation > 0 {
		p.cfg.Logger.Info("named stream publisher of an unreachable node fenced",
			"queue", id, "reference", string(reference), "node", p.cfg.NodeName(d.Node), "error", cause)
	}
	return err
}

// probe returns nil if the publisher's process responds within fenceAfter.
func (p namedPublishers) probe(ctx context.Context, d queue.Declaration) error {
	ctx, cancel := context.WithTimeout(ctx, fenceAfter)
	defer cancel()
	for !p.cfg.Exited(leader.EdgeID{Node: d.Node, Epoch: d.Epoch}) {
		err := p.send(ctx, d.Node, &pb.TrackingDrain{Epoch: d.Epoch})
		if err == nil || !wait.Sleep(ctx, probePause) {
			return err
		}
	}
	return errProcessExited
}

func (p namedPublishers) send(ctx context.Context, node string, r *pb.TrackingDrain) error {
	if node == p.cfg.Self.Node {
		return drain(ctx, p.cfg, r)
	}
	conn, err := p.cfg.Conn(node)
	if err == nil {
		_, err = pb.NewStreamTrackingClient(conn).Drain(ctx, r)
	}
	return err
}

// Drain serves a leader's request.
func (s *server) Drain(ctx context.Context, r *pb.TrackingDrain) (*pb.TrackingDrained, error) {
	if _, ok := s.cfg.Caller(ctx); !ok {
		return nil, errUnauthenticated
	}
	if err := drain(ctx, s.cfg, r); err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return new(pb.TrackingDrained), nil
}

// drain waits for this node's entries. Their outcomes are not enough, because an entry that has timed out is still being resent.
func drain(ctx context.Context, cfg *Config, r *pb.TrackingDrain) error {
	switch {
	case r.Epoch != cfg.Self.Epoch:
		return errProcessExited
	case r.Queue == 0:
		return nil
	}
	if r.InputGeneration != 0 && cfg.AwaitInput != nil {
		if err := cfg.AwaitInput(ctx, queue.ID(r.Queue), string(r.Reference), r.InputGeneration); err != nil {
			return err
		}
	}
	if err := cfg.AwaitEntries(ctx, queue.ID(r.Queue), string(r.Reference)); err != nil {
		return err
	}
	return cfg.Leaders.Flush(ctx, queue.ID(r.Queue))
}
