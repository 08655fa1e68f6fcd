package meta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/events"
	"github.com/warrenmq/warren/broker/topology"
	pb "github.com/warrenmq/warren/proto"
)

const leaderPollInterval = 100 * time.Millisecond

// Apply executes a topology command and waits until the outcome is visible on every node (see AwaitVisible). If the command is rejected,
// Apply returns an error from package topology. After ErrUnavailable or ErrNoQuorum, the command may or may not take effect.
func (m *Meta) Apply(ctx context.Context, c topology.Command) (topology.Result, error) {
	result, index, err := m.Propose(ctx, c)
	return result, cmp.Or(m.AwaitVisible(ctx, index), err)
}

// Propose is like Apply, but waits only for this node to apply the command. It also returns the log index.
func (m *Meta) Propose(ctx context.Context, c topology.Command) (topology.Result, uint64, error) {
	if err := m.cfg.guard().CheckDefinition(c); err != nil {
		return topology.Result{}, 0, err
	}
	m.visibility.prepare(ctx)
	out := m.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Topology{Topology: topology.EncodeCommand(m.cfg.Limits.Attach(c))}})
	return out.result, out.index, out.err
}

// SetReplicas records a queue group's current replicas, as reported by its leader. term and index say how recent the report is, as a
// position in that group's log, so that an outdated report does not overwrite a newer one.
func (m *Meta) SetReplicas(ctx context.Context, group uint64, replicas []string, term, index uint64) error {
	return m.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_SetReplicas{
		SetReplicas: &pb.MetaSetReplicas{Group: group, Replicas: replicas, Term: term, Index: index}}}).err
}

// propose submits a command and waits until this node has applied it.
func (m *Meta) propose(ctx context.Context, c *pb.MetaCommand) outcome {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.ApplyTimeout)
	defer cancel()
	prop, err := m.proposals.add(events.Actor(ctx), c)
	if err != nil {
		return outcome{err: err}
	}
	return m.await(ctx, prop)
}

// await waits for the outcome of a proposal. It abandons the proposal if ctx ends first.
func (m *Meta) await(ctx context.Context, prop *proposal) outcome {
	select {
	case out := <-prop.done:
		return out
	case <-ctx.Done():
	}
	m.proposals.abandon(prop)
	select {
	case out := <-prop.done: // the proposal completed just as ctx ended
		return out
	default:
	}
	if m.Leader() == "" {
		return outcome{err: fmt.Errorf("%w (%w)", ErrNoQuorum, ctx.Err())}
	}
	return outcome{err: fmt.Errorf("%w: the meta group leader is not responding (%w)", ErrUnavailable, ctx.Err())}
}

// send passes a batch to the leader, which may be this node.
func (m *Meta) send(ctx context.Context, b *pb.MetaBatch) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	b.DeletedQueues = m.deletions.carry()
	leader := m.Leader()
	switch leader {
	case "":
		return ErrNoQuorum
	case m.cfg.Self.ID:
		return m.appender.append(ctx, b)
	}
	conn, err := m.cfg.Conns.Conn(leader)
	if err != nil {
		return err
	}
	go m.cancelWhenDeposed(ctx, cancel, leader)
	resp, err := pb.NewMetaClient(conn).Forward(ctx, &pb.MetaForwardRequest{Batch: b})
	if err == nil && !resp.GetCommitted() {
		err = errNotLeader
	}
	return err
}

// cancelWhenDeposed aborts a call to the given leader, using cancel, once this node learns of another leader. It blocks until ctx ends.
func (m *Meta) cancelWhenDeposed(ctx context.Context, cancel context.CancelFunc, leader string) {
	tick := time.NewTicker(leaderPollInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if now := m.Leader(); now != leader && now != "" {
			cancel()
		}
	}
}

// leads returns the Raft instance if this node is the leader. It fails on any other node, and on a leader that has stepped down after a
// disk stall.
func (m *Meta) leads() (*raft.Raft, error) {
	r := m.raft.Load()
	if r == nil || r.State() != raft.Leader || m.Leader() != m.cfg.Self.ID {
		return nil, errNotLeader
	}
	return r, nil
}

func isNotLeader(err error) bool {
	return errors.Is(err, errNotLeader) || errors.Is(err, raft.ErrNotLeader)
}
