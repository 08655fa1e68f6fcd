package meta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/events"
	"github.com/warrenmq/warren/broker/topology"
	pb "github.com/warrenmq/warren/proto"
)

const leaderPollInterval = 100 * time.Millisecond

// definitionStore changes the definitions: virtual hosts, exchanges, queues, bindings, policies and parameters.
type definitionStore struct {
	cfg        *Config
	log        *slog.Logger
	local      *localState
	announcer  *announcer
	commits    *barriers // barriers that commit the announced deletions
	deletions  *deletions
	doubts     *doubts
	lease      *Lease
	proposer   *proposer
	visibility *visibility
}

// Apply executes a topology command and waits until the outcome is visible on every node (see AwaitVisible). If the command is rejected,
// Apply returns an error from package topology. After ErrUnavailable or ErrNoQuorum, the command may or may not take effect.
func (ds *definitionStore) Apply(ctx context.Context, c topology.Command) (topology.Result, error) {
	result, index, err := ds.Propose(ctx, c)
	return result, cmp.Or(ds.visibility.AwaitVisible(ctx, index), err)
}

// Propose is like Apply, but waits only for this node to apply the command. It also returns the log index.
func (ds *definitionStore) Propose(ctx context.Context, c topology.Command) (topology.Result, uint64, error) {
	if err := ds.cfg.guard().CheckDefinition(c); err != nil {
		return topology.Result{}, 0, err
	}
	ds.visibility.prepare(ctx)
	out := ds.proposer.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Topology{Topology: topology.EncodeCommand(ds.cfg.Limits.Attach(c))}})
	return out.result, out.index, out.err
}

// SetReplicas records a queue group's current replicas, as reported by its leader. term and index say how recent the report is, as a
// position in that group's log, so that an outdated report does not overwrite a newer one.
func (ga *groupAdmin) SetReplicas(ctx context.Context, group uint64, replicas []string, term, index uint64) error {
	return ga.proposer.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_SetReplicas{
		SetReplicas: &pb.MetaSetReplicas{Group: group, Replicas: replicas, Term: term, Index: index}}}).err
}

// proposer sends this node's commands to the leader and waits for their outcomes.
type proposer struct {
	cfg        *Config
	fsm        *fsm
	node       *raftNode
	deletions  *deletions
	visibility *visibility
	proposals  *proposals
	appender   *appender
}

// propose submits a command and waits until this node has applied it.
func (pr *proposer) propose(ctx context.Context, c *pb.MetaCommand) outcome {
	ctx, cancel := context.WithTimeout(ctx, pr.cfg.ApplyTimeout)
	defer cancel()
	prop, err := pr.proposals.add(events.Actor(ctx), c)
	if err != nil {
		return outcome{err: err}
	}
	return pr.await(ctx, prop)
}

// await waits for the outcome of a proposal. It abandons the proposal if ctx ends first.
func (pr *proposer) await(ctx context.Context, prop *proposal) outcome {
	select {
	case out := <-prop.done:
		return out
	case <-ctx.Done():
	}
	pr.proposals.abandon(prop)
	select {
	case out := <-prop.done: // the proposal completed just as ctx ended
		return out
	default:
	}
	if pr.node.Leader() == "" {
		return outcome{err: fmt.Errorf("%w (%w)", ErrNoQuorum, ctx.Err())}
	}
	return outcome{err: fmt.Errorf("%w: the meta group leader is not responding (%w)", ErrUnavailable, ctx.Err())}
}

// send passes a batch to the leader, which may be this node.
func (pr *proposer) send(ctx context.Context, b *pb.MetaBatch) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	b.DeletedQueues = pr.deletions.carry()
	leader := pr.node.Leader()
	switch leader {
	case "":
		return ErrNoQuorum
	case pr.cfg.Self.ID:
		return pr.appender.append(ctx, b)
	}
	conn, err := pr.cfg.Conns.Conn(leader)
	if err != nil {
		return err
	}
	go pr.node.cancelWhenDeposed(ctx, cancel, leader)
	resp, err := pb.NewMetaClient(conn).Forward(ctx, &pb.MetaForwardRequest{Batch: b})
	if err == nil && !resp.GetCommitted() {
		err = errNotLeader
	}
	return err
}

// cancelWhenDeposed aborts a call to the given leader, using cancel, once this node learns of another leader. It blocks until ctx ends.
func (rn *raftNode) cancelWhenDeposed(ctx context.Context, cancel context.CancelFunc, leader string) {
	tick := time.NewTicker(leaderPollInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if now := rn.Leader(); now != leader && now != "" {
			cancel()
		}
	}
}

// leads returns the Raft instance if this node is the leader. It fails on any other node, and on a leader that has stepped down after a
// disk stall.
func (rn *raftNode) leads() (*raft.Raft, error) {
	r := rn.raft.Load()
	if r == nil || r.State() != raft.Leader || rn.Leader() != rn.cfg.Self.ID {
		return nil, errNotLeader
	}
	return r, nil
}

func isNotLeader(err error) bool {
	return errors.Is(err, errNotLeader) || errors.Is(err, raft.ErrNotLeader)
}
