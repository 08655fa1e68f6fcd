package meta

import (
	"context"
	"errors"
	"slices"

	pb "github.com/warrenmq/warren/proto"
)

// reinstate clears Node.Ended for a process that was declared dead but has come back, by registering the process again. If the flag stayed
// set, a new queue leader might not wait for the process to resume its consumers.
func (t *leaderState) reinstate(ctx context.Context, v view) error {
	var errs error
	for _, n := range v.nodes {
		if !n.Ended {
			continue
		}
		alive := t.cfg.alive()
		if slices.ContainsFunc(alive, func(p *pb.MetaProcess) bool { return p.GetId() == n.ID && p.GetEpoch() == n.Epoch }) {
			errs = errors.Join(errs, t.proposer.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Register{
				Register: &pb.MetaRegister{Node: nodeToProto(n), Alive: alive}}}).err)
		}
	}
	return errs
}
