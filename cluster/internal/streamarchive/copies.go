package streamarchive

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

// census holds the nodes' responses to one Inventory request. The value is nil for a node that did not respond or runs an older release.
// Nothing is known about that node's files.
type census map[string]*pb.SegmentInventoryReply

// takeCensus asks nodes about at most inventoryMax files. It asks concurrently, so that a hung node delays it only once.
func (n *Node) takeCensus(ctx context.Context, group uint64, nodes []string, files []streamfile.ID) census {
	request := &pb.SegmentInventoryRequest{Group: group, Files: xslices.Map(files, fileKey)}
	ctx, cancel := context.WithTimeout(ctx, inventoryTimeout)
	defer cancel()
	replies := make([]*pb.SegmentInventoryReply, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() {
			reply, err := n.inventory(ctx, node, request)
			if err != nil {
				n.cfg.Logger.Debug("node did not report its stream segment files", "group", group, "node", node, "error", err)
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
		return copyUnknown
	}
	return c[node].Copies[i]
}

// holders returns the nodes whose copy of file i is in the given condition, sorted.
func (c census) holders(i int, condition pb.SegmentCopy) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c)), func(node string) bool { return c.copyAt(node, i) != condition })
}

// unreadable reports whether a node's system refuses to read its copy of file i.
func (c census) unreadable(i int) bool {
	for _, reply := range c {
		if slices.Contains(reply.GetUnreadable(), uint32(i)) {
			return true
		}
	}
	return false
}

// newest returns the reply with the newest state, or nil if no replica has applied an entry.
func (c census) newest() (newest *pb.SegmentInventoryReply) {
	for _, reply := range c {
		if reply.GetApplied() > newest.GetApplied() {
			newest = reply
		}
	}
	return newest
}

// uploader returns Segment.Uploader of file i, if it is offloaded in the newest state that a replica has reported.
func (c census) uploader(i int) string { return c.newest().GetUploaders()[uint32(i)] }

// explainsAbsence reports whether file i is offloaded or removed in the newest state that a replica has reported.
func (c census) explainsAbsence(i int) bool {
	newest := c.newest()
	return newest.GetUploaders()[uint32(i)] != "" || slices.Contains(newest.GetRemoved(), uint32(i))
}

// complete reports whether a node's replica is known to have all its files.
func (c census) complete(node string) bool { return c[node].GetOpen() && c[node].GetMissing() == 0 }

// otherNodes returns the given nodes and all running nodes, without this node.
func (n *Node) otherNodes(nodes []string) []string {
	if n.cfg.Repair.Nodes != nil {
		nodes = slices.Concat(nodes, n.cfg.Repair.Nodes())
	}
	nodes = slices.Compact(slices.Sorted(slices.Values(nodes)))
	return slices.DeleteFunc(nodes, func(node string) bool { return node == n.cfg.Self })
}

// possibleHolders returns the other nodes that may have files of the group. After a forced recovery, the lost nodes may be added again as
// non-voters. They are left out until they respond, because the operator has given up their data.
func (a *Archive) possibleHolders() []string {
	voters, learners := a.group.Members()
	learners = slices.DeleteFunc(learners, func(id string) bool {
		_, ever := a.group.Responded(id)
		return a.Epoch > 0 && !ever
	})
	return a.node.otherNodes(slices.Concat(voters, learners, a.node.cfg.Replicas(a.ID)))
}

// undecided returns the nodes that may have an intact copy of a file although the census found none. A member that has not applied the
// segment's commit yet counts too, because it may still write the file from its log.
func (r *Repairer) undecided(c census, m *missingSegment) (nodes []string) {
	voters, learners := r.archive.group.Members()
	for node, reply := range c {
		member := slices.Contains(voters, node) || slices.Contains(learners, node)
		if reply == nil || (member && reply.Open && reply.Applied < m.applied) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// localSegmentGaps describes the files that the local replica lacks. For a closed replica, it uses the newest snapshot.
func (n *Node) localSegmentGaps(ctx context.Context, group uint64) (gaps peer.SegmentGaps, err error) {
	if n.Files == nil {
		return gaps, nil
	}
	segments, err := n.cfg.Segments(group)
	if err != nil {
		return gaps, err
	}
	ids := FileIDs(group, segments)
	messages := make(map[streamfile.ID]uint64, len(ids))
	for i, id := range ids {
		messages[id] = segments[i].Messages()
	}
	missing := slices.DeleteFunc(ids, n.Files.Has)
	gaps.Missing = uint64(len(missing))
	for batch := range slices.Chunk(missing, inventoryMax) {
		c := n.takeCensus(ctx, group, n.otherNodes(n.cfg.Replicas(group)), batch)
		for i, id := range batch {
			if len(c.holders(i, copyIntact)) == 0 {
				gaps.Unavailable++
				gaps.Messages += messages[id]
			}
		}
	}
	return gaps, ctx.Err()
}

// Segments lists the committed segments by number.
func (a *Archive) Segments() (list []queue.Segment) {
	a.group.Locked(func(s *queue.State) { list = s.Segments() })
	return list
}

// localSegments lists the committed segments that need a file on each replica, by number.
func (a *Archive) localSegments() (list []queue.Segment) {
	a.group.Locked(func(s *queue.State) { list = s.LocalSegments() })
	return list
}

// FileIDs returns the IDs of the segments' files.
func FileIDs(group uint64, segments []queue.Segment) []streamfile.ID {
	return xslices.Map(segments, func(s queue.Segment) streamfile.ID { return streamfile.IDOf(group, &s) })
}

const (
	// moveCheckInterval is the shortest time between two checks of a member's files during a move.
	moveCheckInterval = time.Second
	// candidateTimeout limits how long a leadership transfer waits to learn which candidates have all files.
	candidateTimeout = 250 * time.Millisecond
)

// The methods below answer a leader's questions about the other replicas' files. They keep this invariant: no automatic step deletes a
// copy of a file while fewer than a majority of the remaining voters have that file. A group without segments sends no request.

// moveChecks records the latest check of each member during a move. It is owned by the goroutine that calls Move.
type moveChecks map[string]moveCheck

type moveCheck struct {
	at      time.Time
	highest uint64 // the highest segment number at that time
}

// hasSegments reports whether the group has ever had a segment.
func (a *Archive) hasSegments() (yes bool) {
	if a.Repairer != nil {
		a.group.Locked(func(state *queue.State) { yes = state.LastSegment() > 0 })
	}
	return yes
}

// takingOver reports whether this leader may not know all segments yet, because it has not applied its whole log.
func (a *Archive) takingOver() bool {
	_, serving := a.group.Leadership()
	return a.Repairer != nil && !serving
}

// nextCheck starts a check of a member. It returns the previous check, or false if that check was too recent.
func (a *Archive) nextCheck(id string) (previous moveCheck, due bool) {
	checks := a.Repairer.checks
	previous = checks[id]
	if time.Since(previous.at) < moveCheckInterval {
		return previous, false
	}
	next := moveCheck{at: time.Now()}
	a.group.Locked(func(state *queue.State) { next.highest = state.LastSegment() })
	checks[id] = next
	return previous, true
}

// MayPromote reports whether a non-voter has every file that it can get. Files that no voter has are left out, because their loss may be
// waiting for this member to replace a dead one. So are files that are newer than the previous check, which a busy group always has.
func (a *Archive) MayPromote(ctx context.Context, id string) bool {
	switch {
	case a.takingOver():
		return false
	case !a.hasSegments():
		return true
	}
	previous, due := a.nextCheck(id)
	if !due || time.Since(previous.at) > Grace {
		return false
	}
	segments := slices.DeleteFunc(a.localSegments(), func(segment queue.Segment) bool { return segment.Number > previous.highest })
	nodes := append(a.responsiveVoters(id), id)
	for batch := range slices.Chunk(FileIDs(a.ID, segments), inventoryMax) {
		c := a.node.takeCensus(ctx, a.ID, nodes, batch)
		for i := range batch {
			holders := c.holders(i, copyIntact)
			if c[id] == nil || (len(holders) > 0 && !slices.Contains(holders, id)) {
				return false
			}
		}
	}
	return true
}

// MayRemove reports whether Move may remove a voter.
func (a *Archive) MayRemove(ctx context.Context, id string) bool {
	switch {
	case a.takingOver():
		return false
	case !a.hasSegments():
		return true
	}
	if _, due := a.nextCheck(id); !due {
		return false
	}
	err := a.CheckSpare(ctx, id)
	if err != nil {
		a.Logger.Debug("replica is not removed yet", "node", id, "error", err)
	}
	return err == nil
}

// CheckSpare fails if a node may have a copy of a file that a majority of the other voters lacks. A corrupt copy counts, because its intact
// blocks may be needed.
func (a *Archive) CheckSpare(ctx context.Context, id string) error {
	if !a.hasSegments() {
		return nil
	}
	voters := len(slices.DeleteFunc(a.voters(), func(voter string) bool { return voter == id }))
	nodes := append(a.responsiveVoters(id), id)
	for batch := range slices.Chunk(FileIDs(a.ID, a.localSegments()), inventoryMax) {
		c := a.node.takeCensus(ctx, a.ID, nodes, batch)
		for i := range batch {
			others := slices.DeleteFunc(c.holders(i, copyIntact), func(node string) bool { return node == id })
			if len(others) <= voters/2 && c.copyAt(id, i) != copyAbsent {
				return fmt.Errorf("group %d: the stream segment files on %s are needed until a majority of the other voters has fetched them", a.ID, id)
			}
		}
	}
	return nil
}

func (a *Archive) responsiveVoters(except string) []string {
	return slices.DeleteFunc(a.voters(), func(id string) bool { return id == except || !a.responsive(id) })
}

// survey asks the responsive nodes among the given ones whether they lack files.
func (a *Archive) survey(ctx context.Context, nodes []string) census {
	ctx, cancel := context.WithTimeout(ctx, candidateTimeout)
	defer cancel()
	nodes = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(nodes))), func(id string) bool { return !a.responsive(id) })
	return a.node.takeCensus(ctx, a.ID, nodes, nil)
}

// CompleteFirst orders the candidates of a leadership transfer, so that those with all files come first.
func (a *Archive) CompleteFirst(ctx context.Context, candidates []string) []string {
	if len(candidates) < 2 || !a.hasSegments() {
		return candidates
	}
	c := a.survey(ctx, candidates)
	var complete, others []string
	for _, id := range candidates {
		if c.complete(id) {
			complete = append(complete, id)
		} else {
			others = append(others, id)
		}
	}
	return append(complete, others...)
}

// ChooseLeader returns the node that should lead instead of this one, or "". That is the preferred node, unless it lacks files. If this
// replica lacks files, and also did at the previous call ("lacked"), it is any healthy follower that has them all and does not yield.
func (a *Archive) ChooseLeader(ctx context.Context, preferred string, lacked bool, yields func(string) bool) (target string, lacks bool) {
	if !a.hasSegments() {
		return preferred, false
	}
	lacks = a.MissingSegments() > 0
	var candidates []string
	if preferred != "" && preferred != a.node.cfg.Self {
		candidates = append(candidates, preferred)
	}
	if lacks && lacked {
		candidates = append(candidates, slices.DeleteFunc(a.group.HealthyFollowers(), yields)...)
	}
	c := a.survey(ctx, candidates)
	if i := slices.IndexFunc(candidates, c.complete); i >= 0 {
		return candidates[i], lacks
	}
	return "", lacks
}

func (a *Archive) responsive(id string) bool {
	recently, _ := a.group.Responded(id)
	return recently
}
