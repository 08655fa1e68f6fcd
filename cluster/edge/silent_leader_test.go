package edge

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/inflight"
	pb "github.com/warrenmq/warren/proto"
)

// silentLeader is a node that leads until it is deposed. Its streams block at one step, and never fail by themselves.
type silentLeader struct {
	*local
	step    string
	conn    *grpc.ClientConn
	deposed atomic.Bool
	opened  atomic.Int32 // streams
	blocked atomic.Int32 // calls that are blocked at the step
}

func (s *silentLeader) Leader(group uint64) (string, bool) {
	if s.deposed.Load() {
		return s.local.Leader(group)
	}
	return "silent", true
}

func (s *silentLeader) Conn(string) (*grpc.ClientConn, error) { return s.conn, nil }

// reach blocks until ctx ends, if step is the one at which the node is silent.
func (s *silentLeader) reach(ctx context.Context, step string) error {
	if step != s.step {
		return nil
	}
	s.blocked.Add(1)
	defer s.blocked.Add(-1)
	<-ctx.Done()
	return ctx.Err()
}

func (s *silentLeader) open(ctx context.Context, _ *grpc.StreamDesc, _ *grpc.ClientConn, _ string, _ grpc.Streamer, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	s.opened.Add(1)
	return &silentStream{node: s, ctx: ctx}, s.reach(ctx, "open")
}

type silentStream struct {
	grpc.ClientStream
	node     *silentLeader
	ctx      context.Context
	attached bool
}

func (s *silentStream) SendMsg(m any) error {
	if r, ok := m.(*pb.ConsumeRequest); ok && r.GetAttach() != nil {
		return nil
	}
	return s.node.reach(s.ctx, "send")
}

func (s *silentStream) RecvMsg(m any) error {
	if _, ok := m.(*pb.ConsumeEvent); ok && !s.attached {
		s.attached = true
		return s.node.reach(s.ctx, "attach")
	}
	<-s.ctx.Done()
	return s.ctx.Err()
}

// Publishers and consumers follow a leader change without waiting for the connection to the old leader to fail.
func TestASilentLeaderDoesNotHoldUpItsSuccessor(t *testing.T) {
	for step, blocked := range map[string]int32{"open": 2, "attach": 1, "send": 2} {
		t.Run(step, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newConsumerRig(t)
				silent := &silentLeader{local: r.l, step: step}
				var err error
				silent.conn, err = grpc.NewClient("passthrough:///silent", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStreamInterceptor(silent.open))
				must(t, err)
				t.Cleanup(func() { must(t, silent.conn.Close()) })
				synctest.Wait()
				r.edge.mu.Lock()
				r.edge.cfg.Local, r.edge.cfg.Conns = silent, silent
				r.edge.mu.Unlock()

				confirms := &tally{seen: make(map[uint64]int)}
				m := queue.Message{Body: []byte("1"), TTL: queue.NoTTL}
				must(t, r.edge.Publish(t.Context(), []queue.ID{rigQueue}, &m, confirm.Receipt{Confirms: confirms, Tag: 1}))
				subscribed := make(chan *hold, 1)
				go func() {
					h := &hold{}
					if _, err := r.edge.Consume(t.Context(), rigQueue, leader.Consumer{Messages: 2, Bytes: 1 << 20}, inflight.Unlimited, h); err == nil {
						subscribed <- h
					}
				}()
				time.Sleep(time.Second)
				if opened, n := silent.opened.Load(), silent.blocked.Load(); opened != 2 || n != blocked {
					t.Fatalf("before the leader change, %d streams were opened and %d calls are blocked, want 2 and %d", opened, n, blocked)
				}

				silent.deposed.Store(true)
				time.Sleep(2 * followEvery)
				if n := silent.blocked.Load(); n != 0 || len(subscribed) == 0 {
					t.Fatalf("after the leader change, %d calls are still blocked, and %d consumers have subscribed", n, len(subscribed))
				}
				wantBodies(t, "at the new leader", (<-subscribed).take(), "1")
				if confirms.count() != 1 || confirms.seen[1] != 1 || confirms.err != nil {
					t.Fatalf("the confirms are %v, with the error %v", confirms.seen, confirms.err)
				}
			})
		})
	}
}

// noReplica is a node without a replica of the group. It has to ask other nodes for the leader.
type noReplica struct{ *silentLeader }

func (noReplica) Leader(uint64) (string, bool) { return "", false }

func TestAPublisherWithoutAReplicaFindsALeaderWhoseAnnouncementItMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newConsumerRig(t)
		silent := &silentLeader{local: r.l}
		var queries atomic.Int32
		query := func(_ context.Context, _ string, _, reply any, _ *grpc.ClientConn, _ grpc.UnaryInvoker, _ ...grpc.CallOption) error {
			queries.Add(1)
			reply.(*pb.LeaderReply).Leader, _ = silent.Leader(1)
			return nil
		}
		var err error
		silent.conn, err = grpc.NewClient("passthrough:///silent", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithStreamInterceptor(silent.open), grpc.WithUnaryInterceptor(query))
		must(t, err)
		t.Cleanup(func() { must(t, silent.conn.Close()) })
		synctest.Wait()
		r.edge.mu.Lock()
		r.edge.cfg.Local, r.edge.cfg.Conns = noReplica{silent}, silent
		r.edge.cfg.Replicas = func(uint64) []string { return []string{"replica"} }
		r.edge.mu.Unlock()

		confirms := &tally{seen: make(map[uint64]int)}
		m := queue.Message{Body: []byte("1"), TTL: queue.NoTTL}
		must(t, r.edge.Publish(t.Context(), []queue.ID{rigQueue}, &m, confirm.Receipt{Confirms: confirms, Tag: 1}))
		time.Sleep(2 * time.Second)
		if opened := silent.opened.Load(); opened != 1 || confirms.count() != 0 {
			t.Fatalf("before the leader change, %d streams were opened and %d messages are confirmed, want 1 and 0", opened, confirms.count())
		}

		silent.deposed.Store(true)
		time.Sleep(2 * followEvery)
		if confirms.count() != 1 || confirms.seen[1] != 1 || confirms.err != nil {
			t.Fatalf("the confirms are %v, with the error %v", confirms.seen, confirms.err)
		}
		before := queries.Load()
		time.Sleep(time.Minute)
		if n := queries.Load() - before; n != 0 {
			t.Errorf("an idle session asked for the leader %d times", n)
		}
	})
}
