package streamtrack

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// An application numbers its messages from the queried publishing ID on. If an older entry raised that ID afterward, the stream would
// confirm and drop the new messages as duplicates. Three rules prevent this:
//
//   - A stream admits a node's session before that node has named publishers (queue.PublishingNode).
//   - Before it reports an ID, the leader drains each admitted node. It fences a node that does not respond, which ends the admission.
//   - A fenced node fails its named publishers and finishes their entries before it asks for admission again.

const (
	// fenceAfter is how long a node may fail to respond before it is fenced.
	fenceAfter = 2 * time.Second
	probePause = 100 * time.Millisecond
)

var errProcessExited = errors.New("the admitted process has exited")

// AdmitPublishers makes the stream accept this node's named publishers. If it does not yet, AdmitPublishers first calls retire.
func (t *Tracking) AdmitPublishers(ctx context.Context, q queue.ID, retire func(context.Context) error) error {
	cfg := t.client.cfg
	for version := uint64(0); ; {
		session, err := cfg.Leaders.Session(q)
		if err != nil {
			return err
		}
		admission := &pb.TrackingAdmission{Incarnation: session.Incarnation, Epoch: session.Epoch, Version: version}
		reply, err := t.client.query(ctx, q, commitTimeout, &pb.TrackingRequest{Request: &pb.TrackingRequest_Admit{Admit: admission}})
		if err != nil || reply.Found {
			return err
		}
		if err := errors.Join(retire(ctx), cfg.Leaders.Flush(ctx, q)); err != nil {
			return fmt.Errorf("%w: earlier entries of named publishers are still in flight: %w", leader.ErrUnavailable, err)
		}
		if err := cfg.Create(ctx, q); err != nil {
			return err
		}
		version = reply.Value + 1
	}
}

// publishingNodes is a leader's access to the nodes that its streams have admitted.
type publishingNodes struct {
	cfg   *Config
	log   leader.Log
	ended <-chan struct{}
}

// admit stores the admission if it has a version, and returns the node's resulting record.
func (p publishingNodes) admit(ctx context.Context, id queue.ID, record queue.PublishingNode) (current queue.PublishingNode, err error) {
	if record.Version > 0 {
		err = p.commit(ctx, id, record)
	}
	p.log.Locked(func(s *queue.State) {
		if q := s.Queue(id); q != nil {
			current = q.PublishingNode(record.Node)
		}
	})
	return current, err
}

func (p publishingNodes) commit(ctx context.Context, id queue.ID, record queue.PublishingNode) error {
	if closed(p.ended) {
		return leader.ErrNotLeading
	}
	done := make(chan error, 1)
	p.log.Propose(queue.EncodeCommands(queue.SetPublishingNode{Queue: id, Record: record}), func(_ []queue.Answer, err error) { done <- err })
	select {
	case <-ctx.Done():
		return ctx.Err()
	case err := <-done:
		return err
	}
}

// drainAll returns when each entry that any node has accepted for a reference is applied, or can no longer be stored.
func (p publishingNodes) drainAll(ctx context.Context, id queue.ID, reference []byte) error {
	var nodes []queue.PublishingNode
	p.log.Locked(func(s *queue.State) {
		if q := s.Queue(id); q != nil {
			nodes = q.PublishingNodes()
		}
	})
	errs := make([]error, len(nodes))
	var running sync.WaitGroup
	for i, n := range nodes {
		if !n.Fenced {
			running.Go(func() { errs[i] = p.drainOrFence(ctx, id, reference, n) })
		}
	}
	running.Wait()
	return errors.Join(errs...)
}

// drainOrFence never fences a node that responds, however long its entries take. An exited process is fenced too, because its last batches
// may still arrive. If the record has changed meanwhile, the fence has no effect, but that change has ended the earlier entries as well.
func (p publishingNodes) drainOrFence(ctx context.Context, id queue.ID, reference []byte, n queue.PublishingNode) error {
	cause := p.probe(ctx, n)
	if cause == nil {
		return p.send(ctx, n.Node, &pb.TrackingDrain{Epoch: n.Session.Epoch, Queue: uint64(id), Reference: reference})
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	n.Version, n.Fenced = n.Version+1, true
	if err := p.commit(ctx, id, n); err != nil {
		return err
	}
	p.cfg.Logger.Info("named stream publishers of an unreachable node fenced", "queue", id, "node", p.cfg.NodeName(n.Node), "error", cause)
	return nil
}

// probe returns nil if the admitted process responds within fenceAfter.
func (p publishingNodes) probe(ctx context.Context, n queue.PublishingNode) error {
	ctx, cancel := context.WithTimeout(ctx, fenceAfter)
	defer cancel()
	for !p.cfg.Exited(leader.EdgeID{Node: n.Node, Epoch: n.Session.Epoch}) {
		err := p.send(ctx, n.Node, &pb.TrackingDrain{Epoch: n.Session.Epoch})
		if err == nil || !wait.Sleep(ctx, probePause) {
			return err
		}
	}
	return errProcessExited
}

func (p publishingNodes) send(ctx context.Context, node string, r *pb.TrackingDrain) error {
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
	if err := cfg.AwaitEntries(ctx, queue.ID(r.Queue), string(r.Reference)); err != nil {
		return err
	}
	return cfg.Leaders.Flush(ctx, queue.ID(r.Queue))
}
