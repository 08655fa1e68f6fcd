package edge

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/internal/lineage"
	pb "github.com/warrenmq/warren/proto"
)

// connect opens a link to the node that currently serves the target.
func (a *attachment) connect(ctx context.Context) (*consumeLink, error) {
	node, err := a.e.leaderOf(ctx, a.target)
	if err != nil {
		return nil, err
	}
	if node == a.e.cfg.Self.Node {
		return a.connectLocal(ctx, node)
	}
	if a.cutOffFrom(node) {
		return nil, leader.ErrUnavailable
	}
	return a.connectRemote(ctx, node)
}

// cutOffFrom applies Config.CutOff. It does not apply to transient queues, which a minority may still consume.
func (a *attachment) cutOffFrom(node string) bool {
	return a.target.Group != 0 && a.e.cfg.CutOff != nil && a.e.cfg.CutOff(node)
}

// leaveIfCutOff closes the link, after which the leader evicts this edge.
func (a *attachment) leaveIfCutOff() {
	a.mu.Lock()
	link := a.link
	a.mu.Unlock()
	if link != nil && a.cutOffFrom(link.node) {
		link.fail()
	}
}

// connectLocal attaches to an engine in this process.
func (a *attachment) connectLocal(ctx context.Context, node string) (*consumeLink, error) {
	engine, term, ok := a.e.cfg.Local.Engine(a.target.Group)
	if !ok {
		return nil, leader.ErrNotLeading
	}
	ctx, cancel := context.WithCancel(ctx)
	link := &consumeLink{node: node, term: term, broken: ctx.Done(), fail: cancel}
	link.lease.Store(newLease())
	link.window = newDeliveryWindow(a.e.cfg.Memory)
	var detached atomic.Bool
	link.lease.Load().Leading = func() bool { return engine.Leased() && !detached.Load() }
	at, err := engine.AttachWithHistory(a.e.cfg.Self, func(ev leader.Event, history lineage.Point) { a.event(link, ev, history) })
	if err != nil {
		cancel()
		return nil, err
	}
	link.send = at.Request
	link.close = func() {
		detached.Store(true)
		cancel()
		at.Detach()
	}
	a.e.running.Go(func() {
		select {
		case <-engine.Ended():
			link.fail()
		case <-link.broken:
		}
	})
	return link, nil
}

// connectRemote attaches over a stream to another node.
func (a *attachment) connectRemote(ctx context.Context, node string) (*consumeLink, error) {
	conn, err := a.e.cfg.Conns.Conn(node)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", node, err)
	}
	lease := newLease()
	ctx, cancel := context.WithCancel(ctx)
	defer a.e.onLeaderChange(ctx, a.target, node, cancel)()
	stream, err := pb.NewEdgeClient(conn).Consume(ctx)
	if err == nil {
		err = stream.Send(&pb.ConsumeRequest{Request: &pb.ConsumeRequest_Attach{Attach: &pb.Attach{Group: a.target.Group}}})
	}
	var first *pb.ConsumeEvent
	if err == nil {
		first, err = stream.Recv() // the first response is the engine's term, or an error if the node refuses the link
	}
	if err != nil {
		cancel()
		return nil, fmt.Errorf("consume stream to %s: %w", node, err)
	}
	link := &consumeLink{node: node, term: first.Term, broken: ctx.Done(), fail: cancel, close: cancel}
	link.lease.Store(lease)
	if first.AcceptsWindow {
		link.window = newDeliveryWindow(a.e.cfg.Memory)
	}
	link.send = func(r leader.Request) error { return stream.Send(toRequest(r)) }
	if first.JoinsSpans {
		link.send = func(r leader.Request) error { return sendInPieces(r, stream.Send) }
	}
	a.e.running.Go(func() {
		defer link.fail()
		for {
			m, err := stream.Recv()
			if err != nil {
				if status.Code(err) == codes.Unavailable {
					// The leader may conclude from the broken connection that this process has exited, and redeliver its messages before
					// the lease expires. Revoke the lease now, so that deliveries not yet written to clients are flagged as redelivered.
					lease.Revoke()
				}
				return
			}
			ev, err := fromEvent(m)
			if err != nil {
				a.e.logger.Error("cannot decode a message from the queue leader", "node", node, "group", a.target.Group, "error", err)
				return
			}
			a.event(link, ev, historyOf(m))
		}
	})
	return link, nil
}

// pingsMax limits a link's unanswered pings. At the limit the edge stops pinging, so the leader eventually evicts it as unresponsive.
const pingsMax = 1024

// newLease starts a link's delivery lease. Call it before attaching the link to the engine.
func newLease() *leader.Lease {
	lease := new(leader.Lease)
	lease.Extend(time.Now())
	return lease
}

// renewLease renews a local link's delivery lease directly. For a remote link, it returns the Ping to send.
func (a *attachment) renewLease(link *consumeLink) []leader.Request {
	now := time.Now()
	if leading := link.lease.Load().Leading; leading != nil {
		if leading() {
			link.lease.Load().Extend(now)
			a.mu.Lock()
			a.renewed = now
			a.mu.Unlock()
		}
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(link.pings) >= pingsMax {
		return nil
	}
	link.pings = append(link.pings, now)
	return []leader.Request{leader.Ping{}}
}

// pingIfExpired puts a Ping before requests if a remote link's lease has expired and no ping is unanswered. Otherwise the
// deliveries that the requests cause would be flagged as redelivered until the next periodic ping.
func (a *attachment) pingIfExpired(link *consumeLink, requests []leader.Request) []leader.Request {
	if len(requests) == 0 || link.lease.Load().Leading != nil || !link.lease.Load().Expired(time.Now()) {
		return requests
	}
	a.mu.Lock()
	unanswered := len(link.pings) > 0
	a.mu.Unlock()
	if unanswered {
		return requests
	}
	return append(a.renewLease(link), requests...)
}

// pong handles the response to the oldest unanswered ping. The caller holds the attachment's mu.
func (l *consumeLink) pong(p leader.Pong) {
	if len(l.pings) == 0 {
		return
	}
	if p.Leased {
		l.lease.Load().Extend(l.pings[0])
	}
	l.pings = slices.Delete(l.pings, 0, 1)
}
