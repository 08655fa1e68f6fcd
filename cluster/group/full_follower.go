package group

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
	pb "github.com/warrenmq/warren/proto"
)

// keyDroppedBodies is the stable store key that is set once a replica has let compaction use its leader's state. Older releases ignore it.
var keyDroppedBodies = []byte("DroppedBodies")

// fullFollower frees the space of a follower that cannot store the entries that would tell it which messages are gone. It asks the
// leader instead, and lets compaction drop the bodies of the messages that the leader's state no longer lists.
//
// That includes the old copies of messages that have moved, such as into a segment file or from a schedule into their queue. Until the
// follower has caught up, only the other replicas have those messages. The move is committed, so a majority has stored it. A forced
// recovery prefers any replica with that longer log, and otherwise counts the messages as lost (see settleLost).
//
// The follower keeps its Raft log, its vote and the bodies that the leader lists. It is then like the receiver of a snapshot whose payload
// omitted settled messages: it records the leader's applied index first, and reads no message until it has applied that index. The index is
// committed, so the follower cannot win an election without it.
type fullFollower struct {
	group  *Group
	asking atomic.Bool // whether compaction uses the leader's state
}

var _ log.LiveAhead = (*fullFollower)(nil)

// Ahead implements log.LiveAhead.
func (f *fullFollower) Ahead() bool { return f.asking.Load() && f.group.host.cfg.LowDisk() }

// LiveEntries implements log.Live. The replica's own state covers the entries that the leader was not asked about.
func (f *fullFollower) LiveEntries(first, last uint64, yield func(index uint64, ordinals []uint32) bool) {
	for first <= last && f.Ahead() {
		reply, err := f.ask(&pb.LiveDataRequest{First: first, Last: last})
		if err != nil {
			f.asking.Store(false) // until the next call of free, so that a silent leader delays compaction only once
			f.group.logger.Debug("cannot ask the leader which log entries are live", "error", err)
		}
		if reply == nil || reply.Through < first {
			break
		}
		for _, e := range reply.Entries {
			if !yield(e.Index, e.Ordinals) {
				return
			}
		}
		first = reply.Through + 1
	}
	if first <= last {
		f.group.fsm.LiveEntries(first, last, yield)
	}
}

// ask queries the leader, and durably records that the bodies which the reply omits may be missing. The reply is nil if the leader's
// state is no newer than this replica's.
func (f *fullFollower) ask(request *pb.LiveDataRequest) (*pb.LiveDataReply, error) {
	g := f.group
	if !g.begin() { // the stable store may belong to a later replica
		return nil, errStopping
	}
	defer g.calls.Done()
	reply, err := g.queryLiveData(request)
	if err != nil || reply.Applied <= g.fsm.position() {
		return nil, err
	}
	dropped, err := storedNumber(g.stable, keyDroppedBodies)
	if err == nil && dropped == 0 {
		err = g.stable.SetUint64(keyDroppedBodies, 1)
	}
	if err == nil {
		err = g.awaitSettlement(reply.Applied)
	}
	if err != nil {
		return nil, err
	}
	return reply, nil
}

// free lets compaction use the leader's state, and deletes the segment files that the leader has removed or offloaded. It returns
// false if the replica has caught up.
func (f *fullFollower) free(ctx context.Context) (behind bool, err error) {
	reply, err := f.ask(&pb.LiveDataRequest{})
	f.asking.Store(reply != nil)
	if reply == nil {
		return err != nil, err
	}
	// A follower learns the commit index only from an append that succeeds, and cannot release entries that it has not applied.
	if g := f.group; reply.LeaderTerm != 0 {
		if err := g.LearnCommit(ctx, reply.LeaderTerm, min(reply.Applied, g.raft.LastIndex())); err != nil {
			return true, err
		}
	}
	if err := f.removeFiles(); err != nil {
		return true, err
	}
	return true, f.group.archive.RemoveOffloadedFiles(ctx)
}

// removeFiles deletes the files of the segments that this replica lists and the leader no longer does.
func (f *fullFollower) removeFiles() error {
	g := f.group
	for part := range slices.Chunk(g.archive.StoredFiles(), liveDataSegments) {
		request := new(pb.LiveDataRequest)
		for _, id := range part {
			request.Segments = append(request.Segments, &pb.LiveDataSegment{Queue: uint64(id.Queue), First: id.First, Last: id.Last})
		}
		reply, err := f.ask(request)
		if reply == nil {
			return err
		}
		for i, id := range part {
			if _, removed := slices.BinarySearch(reply.RemovedSegments, uint32(i)); !removed {
				continue
			}
			if err := g.archive.RemoveFile(id); err != nil {
				return err
			}
		}
	}
	return nil
}

// commitStallTime is how long the leader's commit index must stand still before a full follower concludes that no other replica will
// store the next entry.
const commitStallTime = time.Second

// commitStall detects that a group cannot commit without the entries that this follower refuses for lack of space. The commands that
// would free space come after those entries, so the follower must then store them in its reserve.
//
// The permission covers only the entries that the leader has at that time. A disk alarm on a majority keeps publishers from adding more.
type commitStall struct {
	group   *Group
	through atomic.Uint64 // the last entry that may use the reserve although it has messages

	// Owned by the goroutine that calls check.
	committed uint64    // the leader's commit index at the previous check
	since     time.Time // when that index was first seen with uncommitted entries after it; zero if there were none
}

// check asks the leader how far the group has committed. Call it after this follower has refused an entry.
func (c *commitStall) check(ctx context.Context) error {
	g := c.group
	conn, err := g.leaderConn()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, liveDataTimeout)
	defer cancel()
	at, err := pb.NewRaftClient(conn).Position(ctx, &pb.RaftPositionRequest{Group: g.id})
	if err != nil {
		return err
	}
	last := g.raft.LastIndex()
	switch {
	case at.Committed > last || at.LastLogIndex <= last: // a majority is ahead of this follower, or the leader has nothing for it
		c.since = time.Time{}
	case c.since.IsZero() || at.Committed != c.committed:
		c.committed, c.since = at.Committed, time.Now()
	case time.Since(c.since) >= commitStallTime:
		c.through.Store(at.LastLogIndex)
	}
	return nil
}

const (
	liveDataTimeout = time.Second
	// liveDataWeight limits a reply, and so the time that the state stays locked. Each entry and each message counts as 1.
	liveDataWeight = 16 << 10
	// liveDataSegments is the maximum number of segments in a request.
	liveDataSegments = 1024
)

type liveDataServer struct {
	pb.UnimplementedLiveDataServer
	host *Host
}

func (s liveDataServer) Query(_ context.Context, request *pb.LiveDataRequest) (*pb.LiveDataReply, error) {
	g, open := s.host.Group(request.Group)
	if !open || g.epoch != request.Epoch {
		return nil, status.Errorf(codes.FailedPrecondition, "this node has no open replica of group %d in recovery epoch %d", request.Group, request.Epoch)
	}
	if len(request.Segments) > liveDataSegments {
		return nil, status.Errorf(codes.InvalidArgument, "the request has %d segments, but the limit is %d", len(request.Segments), liveDataSegments)
	}
	reply := new(pb.LiveDataReply)
	term, led := g.raft.CurrentTerm(), g.raft.State() == raft.Leader
	g.Locked(func(state *queue.State) {
		reply.Applied, reply.Through = g.fsm.last, min(request.Last, g.fsm.last)
		listLiveEntries(state, request.First, reply)
		for i, segment := range request.Segments {
			if isRemoved(state, segment) {
				reply.RemovedSegments = append(reply.RemovedSegments, uint32(i))
			}
		}
	})
	if led && g.raft.CurrentTerm() == term {
		reply.LeaderTerm = term
	}
	return reply, nil
}

// listLiveEntries lists the live entries from first to reply.Through. It lowers reply.Through if there are too many.
func listLiveEntries(state *queue.State, first uint64, reply *pb.LiveDataReply) {
	if reply.Through == 0 || first > reply.Through {
		return
	}
	weight := 0
	state.LiveEntries(first, reply.Through, func(index uint64, ordinals []uint32) bool {
		reply.Entries = append(reply.Entries, &pb.LiveDataEntry{Index: index, Ordinals: append([]uint32{}, ordinals...)})
		if weight += 1 + len(ordinals); weight >= liveDataWeight {
			reply.Through = index
		}
		return weight < liveDataWeight
	})
}

// isRemoved reports whether retention or a deletion has removed a segment that a follower lists. A segment that was given up does not
// count, because the follower may have its last copy.
func isRemoved(state *queue.State, r *pb.LiveDataSegment) bool {
	q := state.Queue(queue.ID(r.Queue))
	if q == nil {
		return true
	}
	if segment, ok := q.SegmentFrom(r.First); ok && segment.First <= r.Last {
		return false
	}
	return state.SegmentRemoved(q.ID(), queue.Range{First: r.First, Last: r.Last})
}

// leaderConn returns a connection to the group's leader, which must be another node.
func (g *Group) leaderConn() (*grpc.ClientConn, error) {
	node := g.Leader()
	switch {
	case g.host.cfg.Conn == nil:
		return nil, errNoConn
	case node == "" || node == g.host.cfg.Self:
		return nil, errors.New("no other node leads the queue group")
	}
	return g.host.cfg.Conn(node)
}

// queryLiveData sends a request to the group's leader.
func (g *Group) queryLiveData(request *pb.LiveDataRequest) (*pb.LiveDataReply, error) {
	conn, err := g.leaderConn()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), liveDataTimeout)
	defer cancel()
	request.Group, request.Epoch = g.id, g.epoch
	return pb.NewLiveDataClient(conn).Query(ctx, request)
}
