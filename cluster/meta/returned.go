package meta

import (
	"context"
	"errors"
	"slices"

	pb "github.com/warrenmq/warren/proto"
)

// reinstate re-registers processes that were declared dead and have returned, which clears Node.Ended. New queue leaders do
// not wait for a process with Ended set, so the flag must be cleared once the outage is over.
func (t *leaderState) reinstate(ctx context.Context, v view) error {
	var errs error
	for _, n := range v.nodes {
		if !n.Ended {
			continue
		}
		alive := t.m.alive()
		if slices.ContainsFunc(alive, func(p *pb.MetaProcess) bool { return p.GetId() == n.ID && p.GetEpoch() == n.Epoch }) {
			errs = errors.Join(errs, t.m.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Register{
				Register: &pb.MetaRegister{Node: nodeToProto(n), Alive: alive}}}).err)
		}
	}
	return errs
}
