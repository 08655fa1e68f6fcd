package group

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/peer"
	pb "github.com/warrenmq/warren/proto"
)

// census holds the nodes' responses to one Inventory request. The value is nil for a node that did not respond or runs an older release.
// Nothing is known about that node's files.
type census map[string]*pb.SegmentInventoryReply

// takeCensus asks nodes about at most inventoryMax files. It asks concurrently, so that a hung node delays it only once.
func (h *Host) takeCensus(ctx context.Context, group uint64, nodes []string, files []streamfile.ID) census {
	request := &pb.SegmentInventoryRequest{Group: group}
	for _, id := range files {
		request.Files = append(request.Files, fileKey(id))
	}
	ctx, cancel := context.WithTimeout(ctx, inventoryTimeout)
	defer cancel()
	replies := make([]*pb.SegmentInventoryReply, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() {
			reply, err := h.inventory(ctx, node, request)
			if err != nil {
				h.logger.Debug("node did not report its stream segment files", "group", group, "node", node, "error", err)
				return
			}
			replies[i] = reply
		})
	}
	asking.Wait()
	c := make(census, len(nodes))
	for i, node := range nodes {
		c[node] = replies[i]
	}
	return c
}

// copyAt returns the condition of a node's copy of file i.
func (c census) copyAt(node string, i int) pb.SegmentCopy {
	if c[node] == nil {
		return pb.SegmentCopy_SEGMENT_COPY_UNKNOWN
	}
	return c[node].Copies[i]
}

// holders returns the nodes whose copy of file i is in the given condition, sorted.
func (c census) holders(i int, condition pb.SegmentCopy) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c)), func(node string) bool { return c.copyAt(node, i) != condition })
}

// complete reports whether a node's replica is known to have all its files.
func (c census) complete(node string) bool { return c[node].GetOpen() && c[node].GetMissing() == 0 }

// otherNodes returns the given nodes and all running nodes, without this node.
func (h *Host) otherNodes(nodes []string) []string {
	if h.cfg.SegmentRepair.Nodes != nil {
		nodes = slices.Concat(nodes, h.cfg.SegmentRepair.Nodes())
	}
	nodes = slices.Compact(slices.Sorted(slices.Values(nodes)))
	return slices.DeleteFunc(nodes, func(node string) bool { return node == h.cfg.Self })
}

// possibleHolders returns the other nodes that may have files of the group. After a forced recovery, the lost nodes may be added again as
// non-voters. They are left out until they respond, because the operator has given up their data.
func (g *Group) possibleHolders() []string {
	s := g.Status()
	learners := slices.DeleteFunc(s.Learners, func(id string) bool {
		_, heard := g.transport.LastIndex(id)
		return g.epoch > 0 && heard.IsZero()
	})
	return g.host.otherNodes(slices.Concat(s.Replicas, learners, g.host.cfg.Replicas(g.id)))
}

// undecided returns the nodes that may have an intact copy of a file although the census found none. A member that has not applied the
// segment's commit yet counts too, because it may still write the file from its log.
func (r *segmentRepairer) undecided(c census, m *missingSegment) (nodes []string) {
	s := r.group.Status()
	for node, reply := range c {
		member := slices.Contains(s.Replicas, node) || slices.Contains(s.Learners, node)
		if reply == nil || (member && reply.Open && reply.Applied < m.applied) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// localSegmentGaps describes the files that the local replica lacks. For a closed replica, it uses the newest snapshot.
func (h *Host) localSegmentGaps(ctx context.Context, group uint64) (gaps peer.SegmentGaps, err error) {
	if h.files == nil {
		return gaps, nil
	}
	segments, err := h.storedSegments(group)
	if err != nil {
		return gaps, err
	}
	ids := fileIDs(group, segments)
	messages := make(map[streamfile.ID]uint64, len(ids))
	for i, id := range ids {
		messages[id] = segments[i].Messages()
	}
	missing := slices.DeleteFunc(ids, h.files.Has)
	gaps.Missing = uint64(len(missing))
	for batch := range slices.Chunk(missing, inventoryMax) {
		c := h.takeCensus(ctx, group, h.otherNodes(h.cfg.Replicas(group)), batch)
		for i, id := range batch {
			if len(c.holders(i, copyIntact)) == 0 {
				gaps.Unavailable++
				gaps.Messages += messages[id]
			}
		}
	}
	return gaps, ctx.Err()
}

func (h *Host) storedSegments(group uint64) ([]queue.Segment, error) {
	if g, ok := h.Group(group); ok {
		return g.segments(), nil
	}
	if h.Damaged()[group] == nil {
		return nil, errors.New("the node has no replica of the queue group")
	}
	snapshots, err := h.cfg.Snapshots(group)
	if err != nil {
		return nil, err
	}
	taken, err := snapshots.List()
	if err != nil || len(taken) == 0 {
		return nil, err
	}
	_, content, err := snapshots.Open(taken[0].ID)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	state, _, _, err := readSnapshot(content)
	if err != nil {
		return nil, err
	}
	return state.Segments(), nil
}

// segments lists the committed segments by number.
func (g *Group) segments() (list []queue.Segment) {
	g.Locked(func(s *queue.State) { list = s.Segments() })
	return list
}

func fileIDs(group uint64, segments []queue.Segment) []streamfile.ID {
	ids := make([]streamfile.ID, len(segments))
	for i := range segments {
		ids[i] = streamfile.IDOf(group, &segments[i])
	}
	return ids
}
