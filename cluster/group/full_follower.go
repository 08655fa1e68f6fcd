package group

import (
	"context"
	"slices"
	"sync/atomic"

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

// free lets compaction use the leader's state, and deletes the segment files that the leader has removed. It returns false if the replica
// has caught up.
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
	return true, f.removeFiles()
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
