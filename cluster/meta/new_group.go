package meta

import (
	"context"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/cluster/placement"
	pb "github.com/warrenmq/warren/proto"
)

// PlaceGroup chooses the replicas of a new group that the given node leads. The leader's ServerID comes first. The list is shorter than
// size if too few nodes are available.
func (ga *groupAdmin) PlaceGroup(leader string, size int) []string {
	return placement.Groups(ga.placeable(), leader, 1, min(size, MaxReplicas))[0]
}

// AddGroup creates a group on the replicas that PlaceGroup has chosen. known is the number of groups of that size which the caller has seen
// with the same preferred leader. If there are more by now, AddGroup creates none, so concurrent callers share one new group.
func (ga *groupAdmin) AddGroup(ctx context.Context, replicas []string, size, known int) error {
	c := &pb.MetaEnsureGroups{Node: replicas[0], Size: uint32(size), Gap: groupGap(ga.cfg, ga.local.Nodes())}
	c.Sets = append(slices.Repeat([]*pb.MetaReplicas{{}}, known), &pb.MetaReplicas{Ids: replicas}) // placeholders, as in placer.newGroups
	if err := ga.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_EnsureGroups{EnsureGroups: c}}); err != nil {
		return fmt.Errorf("create a queue group with %d replicas: %w", size, err)
	}
	return nil
}
