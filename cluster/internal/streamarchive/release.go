package streamarchive

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	pb "github.com/warrenmq/warren/proto"
)

var (
	errNoReplicaResponds = errors.New("no replica of the queue group has responded, so the files may be the last copies")
	errReplicaIncomplete = errors.New("a replica of the queue group is unreachable or lacks files, so it may need the remaining files")
)

// HasFiles reports whether the node has files of a group.
func (n *Node) HasFiles(group uint64) bool { return n.Files != nil && len(n.Files.List(group)) > 0 }

// ReleaseGroup disposes of the files of a group that has no replica on this node. It deletes a file if an open replica verifies its own
// copy, proves that the messages were removed, or lists it as offloaded while this node sees its object. It sets the other files aside,
// unless a replica is unreachable or lacks files, because replicas cannot salvage a corrupt file that is set aside. It ends early if wanted
// returns true.
func (n *Node) ReleaseGroup(ctx context.Context, group uint64, wanted func() bool) (postponed error) {
	if n.Files == nil {
		return nil
	}
	all := n.Files.List(group)
	slices.SortFunc(all, func(a, b streamfile.ID) int { // a file precedes its parts
		return cmp.Or(cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.First, b.First), cmp.Compare(b.Last, a.Last))
	})
	var storeFailure error
	var copied streamfile.ID // the last deleted file that is no part of an earlier one
	for batch := range slices.Chunk(all, inventoryMax) {
		if wanted() {
			return nil
		}
		c := n.takeCensus(ctx, group, n.otherNodes(n.cfg.Replicas(group)), batch)
		maps.DeleteFunc(c, func(_ string, reply *pb.SegmentInventoryReply) bool { return !reply.GetOpen() })
		if len(c) == 0 {
			return errNoReplicaResponds
		}
		incomplete := slices.ContainsFunc(n.cfg.Replicas(group), func(node string) bool { return node != n.cfg.Self && !c.complete(node) })
		for i, id := range batch {
			spare, err := id.IsPartOf(copied), error(nil)
			if !spare {
				if !incomplete && storeFailure == nil && c.uploader(i) != "" { // an unreachable replica may know of a recall
					spare, storeFailure = n.seesObject(ctx, id, c.uploader(i))
				}
				if !spare {
					spare, err = n.isSpare(ctx, c, i, id)
				}
				if spare {
					copied = id
				}
			}
			switch {
			case err != nil || wanted():
				return err
			case spare:
				err = n.Files.Remove(id)
			case storeFailure != nil:
				postponed = storeFailure
			case incomplete || len(c.holders(i, copyIntact)) > 0: // holders that have failed the verification lack the file too
				postponed = errReplicaIncomplete
			default:
				err = n.setAside(id)
			}
			if err != nil {
				return err
			}
		}
	}
	return postponed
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

// releaseAside deletes the files of a group that are set aside, if an open replica verifies its copy of the same file. If this node has
// an open replica, only that replica counts, and so does the file that a part was cut from. Retention proves nothing here, because the
// file may come from another cluster. The object of an offloaded segment counts like a replica's copy.
func (n *Node) releaseAside(ctx context.Context, group uint64, ids []streamfile.ID) (failed error) {
	if a, open := n.cfg.Archive(group); open {
		for _, id := range ids {
			var segment queue.Segment
			offloaded := false
			a.group.Locked(func(s *queue.State) { segment, offloaded = offloadedCopyOf(s, id) })
			if offloaded && failed == nil {
				failed = n.removeAsideIfUploaded(ctx, id, streamfile.IDOf(group, &segment), segment.Uploader)
			} else if listed, ok := a.listedCopyOf(id); ok && n.Files.Has(listed) {
				failed = cmp.Or(failed, n.removeAsideIfCopied(ctx, id, listed, []string{n.cfg.Self}))
			}
		}
		return failed
	}
	for batch := range slices.Chunk(ids, inventoryMax) {
		c := n.takeCensus(ctx, group, n.otherNodes(n.cfg.Replicas(group)), batch)
		maps.DeleteFunc(c, func(_ string, reply *pb.SegmentInventoryReply) bool { return !reply.GetOpen() })
		for i, id := range batch {
			if uploader := c.uploader(i); uploader != "" && failed == nil {
				failed = n.removeAsideIfUploaded(ctx, id, id, uploader)
			} else {
				failed = cmp.Or(failed, n.removeAsideIfCopied(ctx, id, id, c.holders(i, copyIntact)))
			}
		}
	}
	return failed
}

// removeAsideIfCopied deletes the set-aside copies of a file, if one of the holders verifies another file that has all its messages.
func (n *Node) removeAsideIfCopied(ctx context.Context, id, other streamfile.ID, holders []string) (failed error) {
	for _, node := range holders {
		reply, err := n.requestVerification(ctx, node, other)
		if err == nil && reply.Open && reply.Copies[0] == copyIntact && len(reply.Removed) == 0 {
			n.cfg.Logger.Info("deleting a stream segment file that was set aside; a replica has an intact copy", "file", id.String(), "node", node)
			return n.Files.RemoveAside(id)
		}
		failed = errors.Join(failed, err)
	}
	return failed
}

// removeAsideIfUploaded deletes the set-aside copies of a file, if this node verifies an object that has all its messages. It reads each
// version of a corrupt object only once.
func (n *Node) removeAsideIfUploaded(ctx context.Context, id, other streamfile.ID, uploader string) error {
	if n.objects() == nil {
		return nil
	}
	o, found, err := n.statObject(ctx, other, uploader)
	if version, corrupt := n.watcher.corruptObjects[other]; !found || (corrupt && version == versionOf(o)) {
		return err
	}
	if err := n.verifyObject(ctx, other, uploader, o.Size); err != nil {
		if errors.Is(err, streamfile.ErrCorrupt) {
			n.watcher.corruptObjects[other] = versionOf(o)
		}
		return err
	}
	delete(n.watcher.corruptObjects, other)
	n.cfg.Logger.Info("deleting a stream segment file that was set aside; the object store has an intact copy", "file", id.String())
	return n.Files.RemoveAside(id)
}

// listedCopyOf returns the file itself if the state lists it, or else the listed file that it was cut from.
func (a *Archive) listedCopyOf(id streamfile.ID) (listed streamfile.ID, ok bool) {
	a.group.Locked(func(s *queue.State) {
		if listsFile(s, id) {
			listed, ok = id, true
		} else if q := s.Queue(id.Queue); q != nil {
			segment, found := q.SegmentFrom(id.First)
			listed = streamfile.IDOf(a.ID, &segment)
			ok = found && id.IsPartOf(listed)
		}
	})
	return listed, ok
}
