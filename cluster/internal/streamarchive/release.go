package streamarchive

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/warrenmq/warren/cluster/internal/streamfile"
	pb "github.com/warrenmq/warren/proto"
)

var errNoReplicaResponds = errors.New("no replica of the queue group has responded, so the files may be the last copies")

// HasFiles reports whether the node has files of a group.
func (n *Node) HasFiles(group uint64) bool { return n.Files != nil && len(n.Files.List(group)) > 0 }

// ReleaseGroup disposes of the files of a group that has no replica on this node. It deletes a file if an open replica verifies its own
// copy, or proves that the messages were removed. It sets the other files aside. It ends early if wanted returns true.
func (n *Node) ReleaseGroup(ctx context.Context, group uint64, wanted func() bool) error {
	if n.Files == nil {
		return nil
	}
	for batch := range slices.Chunk(n.Files.List(group), inventoryMax) {
		if wanted() {
			return nil
		}
		c := n.takeCensus(ctx, group, n.otherNodes(n.cfg.Replicas(group)), batch)
		maps.DeleteFunc(c, func(_ string, reply *pb.SegmentInventoryReply) bool { return !reply.GetOpen() })
		if len(c) == 0 {
			return errNoReplicaResponds
		}
		for i, id := range batch {
			spare, err := n.isSpare(ctx, c, i, id)
			switch {
			case err != nil || wanted():
				return err
			case spare:
				err = n.Files.Remove(id)
			default:
				err = n.setAside(id)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// isSpare reports whether the replicas of a census make this node's copy of file i unnecessary.
func (n *Node) isSpare(ctx context.Context, c census, i int, id streamfile.ID) (spare bool, failed error) {
	for _, reply := range c {
		if slices.Contains(reply.Removed, uint32(i)) {
			return true, nil
		}
	}
	for _, node := range c.holders(i, copyIntact) {
		reply, err := n.requestVerification(ctx, node, id)
		if err == nil && reply.Open && (reply.Copies[0] == copyIntact || len(reply.Removed) > 0) {
			return true, nil
		}
		failed = errors.Join(failed, err)
	}
	return false, failed
}
