package capture

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/group"
	pb "github.com/warrenmq/warren/proto"
)

// scriptedNode is a fake peer that answers backup requests for groups 1 and 2.
type scriptedNode struct {
	pb.UnimplementedBackupServer
	olderReplica, olderLeader bool
	paused                    replies // each group's state once proposals are paused
	failedCuts                int     // number of times that the cut step of group 1 will fail
	moving                    bool    // whether those steps fail because a queue is moving
}

func (n *scriptedNode) Capture(stream pb.Backup_CaptureServer) error {
	start, err := stream.Recv()
	for reply := (&pb.BackupCaptureReply{SupportsSteps: !n.olderReplica}); err == nil; {
		var request *pb.BackupCaptureRequest
		request, err = replyAndReceive(stream, reply)
		reply = &pb.BackupCaptureReply{SupportsSteps: !n.olderLeader}
		switch kind, state := request.GetStep().GetKind(), n.paused[start.Group]; {
		case kind == pb.BackupStep_PAUSE_PROPOSALS:
			reply.Prepared, reply.Decided, reply.DeadLettering = state.GetPrepared(), state.GetDecided(), state.GetDeadLettering()
		case kind == pb.BackupStep_CUT && start.Group == 1 && n.failedCuts > 0:
			if n.failedCuts--; n.moving {
				return status.Error(codes.NotFound, errMoving.Error())
			}
			return errors.New("changed")
		}
	}
	return err
}

func TestBackupSnapshotSucceedsOnlyIfItsConsistencyIsVerified(t *testing.T) {
	tx := []*pb.BackupTransaction{{Number: 7, Primary: 2}}
	for name, c := range map[string]struct {
		node *scriptedNode
		want error
	}{
		"an undecided transaction":        {&scriptedNode{paused: replies{1: {Prepared: tx}}}, nil},
		"a finished transaction":          {&scriptedNode{paused: replies{2: {Decided: tx}}}, nil},
		"a split transaction":             {&scriptedNode{paused: replies{1: {Prepared: tx}, 2: {Decided: tx}}}, errSplit},
		"an unavailable primary":          {&scriptedNode{paused: replies{1: {Prepared: []*pb.BackupTransaction{{Primary: 3}}}}}, errNoRunningReplica},
		"dead letters of a deleted queue": {&scriptedNode{paused: replies{2: {DeadLettering: []uint64{9}}}}, errDeletedQueue},
		"pauses that end early":           {&scriptedNode{failedCuts: maxAttempts - 1}, nil},
		"a queue that is held":            {&scriptedNode{failedCuts: 2 * maxAttempts, moving: true}, nil},
		"a move that does not end":        {&scriptedNode{failedCuts: 1000, moving: true}, queue.ErrInTransit},
		"an idle older leader":            {&scriptedNode{olderLeader: true}, nil},
		"a busy older leader":             {&scriptedNode{olderLeader: true, failedCuts: maxAttempts}, errOlderLeader},
		"an older replica":                {&scriptedNode{olderReplica: true}, errNoSteps},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, queues := coordinatorOf(t, c.node), []*topology.Queue{{ID: 1, Group: 1}}
				capture, err := s.Cut(t.Context(), queues, func(context.Context) ([]*topology.Queue, error) { return queues, nil })
				if err == nil {
					capture.Close()
				}
				if !errors.Is(err, c.want) || len(s.slots) > 0 {
					t.Errorf("Cut returned %v and kept %d slots, want %v", err, len(s.slots), c.want)
				}
			})
		})
	}
}

// A node is ready before it has opened all replicas, so a group that seems to be down may only be starting.
func TestABackupIsRetriedWhileANodeOpensItsReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, queues := coordinatorOf(t, &scriptedNode{}), []*topology.Queue{{ID: 1, Group: 2}}
		opened, began := s.cfg.Replicas, time.Now()
		s.cfg.Group = func(uint64) (*group.Group, bool) { return nil, false }
		s.cfg.Replicas = func(id uint64) []string {
			if time.Since(began) > 0 {
				return opened(id)
			}
			return map[uint64][]string{1: {"self"}}[id]
		}
		capture, err := s.Cut(t.Context(), queues, func(context.Context) ([]*topology.Queue, error) { return queues, nil })
		if err != nil {
			t.Fatal(err)
		}
		capture.Close()
	})
}

// coordinatorOf returns a Service that has no local replicas and reads from the given node. Group 3 has no running replica.
func coordinatorOf(t *testing.T, node *scriptedNode) *Service {
	listener, server := bufconn.Listen(1<<16), grpc.NewServer()
	pb.RegisterBackupServer(server, node)
	go server.Serve(listener)
	conn, err := grpc.NewClient("passthrough:other", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(); server.Stop() })
	return New(Config{
		Self: "self", NodeName: func(id string) string { return id },
		Conn:     func(string) (*grpc.ClientConn, error) { return conn, nil },
		Replicas: func(group uint64) []string { return map[uint64][]string{1: {"other"}, 2: {"other"}}[group] },
		Groups:   func() []uint64 { return []uint64{1, 2, 3} },
		Defined:  func(id queue.ID) bool { return id == 1 },
	})
}
