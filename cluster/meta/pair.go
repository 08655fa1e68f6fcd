package meta

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
	pb "github.com/warrenmq/warren/proto"
)

const pairFeature = "a warm standby"

// PairStore keeps the cluster's role in a pair of a primary and a standby.
type PairStore struct {
	fsm      *fsm
	local    *localState
	proposer *proposer
	reads    *readBarrier
}

var _ standby.Store = (*PairStore)(nil)

// Get returns the state that this node has applied. It takes no lock.
func (ps *PairStore) Get() pair.State {
	if s := ps.fsm.pair.Load(); s != nil {
		return *s
	}
	return pair.State{}
}

// Current is like Get, but first passes a read barrier.
func (ps *PairStore) Current(ctx context.Context) (pair.State, error) {
	if err := ps.reads.Current(ctx); err != nil {
		return pair.State{}, err
	}
	return ps.Get(), nil
}

// Watch registers a callback that runs after the state has changed, except for its progress. The callback must not block.
func (ps *PairStore) Watch(changed func()) {
	ps.fsm.order.Lock()
	defer ps.fsm.order.Unlock()
	ps.fsm.paired = append(ps.fsm.paired, changed)
}

// Set implements standby.Store.
func (ps *PairStore) Set(ctx context.Context, next pair.State) (pair.State, error) {
	if err := level.Require(pairFeature, level.Fifth, ps.local.Level()); err != nil {
		return pair.State{}, err // an older node cannot decode the command
	}
	encoded, err := json.Marshal(next)
	if err != nil {
		return pair.State{}, fmt.Errorf("encode the standby state: %w", err)
	}
	out := ps.proposer.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_SetPair{SetPair: encoded}})
	if out.err != nil {
		return pair.State{}, out.err
	}
	return *out.pair, ps.proposer.visibility.AwaitVisible(ctx, out.index)
}

// SetProgress implements standby.Store.
func (ps *PairStore) SetProgress(ctx context.Context, of pair.State, p pair.Progress) error {
	if err := level.Require(pairFeature, level.Fifth, ps.local.Level()); err != nil {
		return err
	}
	encoded, err := json.Marshal(p)
	if err != nil {
		return fmt.Errorf("encode the standby's progress: %w", err)
	}
	return ps.proposer.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_PairProgress{PairProgress: &pb.MetaPairProgress{
		Id: of.ID, Generation: of.Generation, Epoch: of.Epoch, Progress: encoded}}}).err
}

// setPair replaces the pair state, if the command is based on the stored version.
func (s *state) setPair(encoded []byte, eff *effects) error {
	if err := level.Require(pairFeature, level.Fifth, s.level); err != nil {
		return err
	}
	var next pair.State
	if err := json.Unmarshal(encoded, &next); err != nil {
		return fmt.Errorf("decode the standby state: %w", err)
	}
	old := s.pair
	newCopy := next.Role == pair.Standby && next.CopyEpoch != old.CopyEpoch
	switch {
	case next.Version != old.Version, newCopy && next.UsedIDs != int64(s.topology.UsedIDs()):
		return pair.ErrChanged
	case next.Frozen && !next.Closed:
		return fmt.Errorf("%w standby state: a frozen cluster must be closed", ErrInvalid)
	case next.Epoch < old.Epoch, next.Epoch == old.Epoch && next.Frozen != old.Frozen:
		return fmt.Errorf("%w standby state: epoch %d cannot follow epoch %d", ErrInvalid, next.Epoch, old.Epoch)
	}
	if newCopy || !next.Closed {
		s.topology.SkipIDs(!newCopy || old.Role != pair.Standby) // a new copy replaces all queues of an earlier one
	}
	s.storePair(new(old.Replace(next)))
	eff.paired = true
	if old.Closed && !next.Closed {
		s.keepVolatile()
	}
	if old.Frozen && old.Role != pair.Primary && next.Role == pair.Primary && next.Generation > old.Generation {
		s.promoted(next.Promotion.Forced, next.Promotion.At, eff)
	}
	return nil
}

func (s *state) storePair(p *pair.State) {
	s.pair = p
	s.topology.SetClosed(closedError(p))
}

func (s *state) setPairProgress(c *pb.MetaPairProgress) error {
	next := *s.pair
	if next.Role == pair.None || next.ID != c.GetId() || next.Generation != c.GetGeneration() || next.Epoch != c.GetEpoch() {
		return pair.ErrChanged
	}
	next.Progress = pair.Progress{} // decoding would otherwise write to the old map
	if err := json.Unmarshal(c.GetProgress(), &next.Progress); err != nil {
		return fmt.Errorf("decode the standby's progress: %w", err)
	}
	s.pair = &next
	return nil
}

// encodePair encodes the pair state for a snapshot. It returns nil for a cluster that was never paired.
func encodePair(p *pair.State) ([]byte, error) {
	if p.Version == 0 {
		return nil, nil
	}
	encoded, err := json.Marshal(p)
	if err != nil {
		return nil, fmt.Errorf("encode the standby state: %w", err)
	}
	return encoded, nil
}

func (s *state) restorePair(encoded []byte) error {
	if len(encoded) == 0 {
		return nil
	}
	p := new(pair.State)
	if err := json.Unmarshal(encoded, p); err != nil {
		return fmt.Errorf("restore the standby state: %w", err)
	}
	s.storePair(p)
	return nil
}
