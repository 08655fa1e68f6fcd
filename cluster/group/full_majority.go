package group

import (
	"context"
	"sync/atomic"
	"time"

	pb "github.com/warrenmq/warren/proto"
)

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
