package group

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/peer"
)

// VotesLost re-creates the hard state (term and vote) of a replica after this node has lost it. A sole voter
// continues, because no other replica can lead. Any other replica is discarded and resynchronized like a corrupt
// one.
//
// The replica may already have voted in later terms, and may vote in them again. That is safe. By the time it
// rejoins, a majority of the others has the entry that removed it. None of them votes for a candidate without that
// entry, and only such a candidate could have received its first vote.
func VotesLost(self string, stable raft.StableStore, entries Entries, snapshots raft.SnapshotStore) error {
	term, servers, err := stored(entries, snapshots)
	if err != nil && !errors.Is(err, log.ErrCorrupt) {
		return err
	}
	var failed error
	if err != nil || len(servers) == 0 || slices.ContainsFunc(servers, otherThan(self)) {
		failed = stable.SetUint64(keyDiscardStep, stepMarked)
	}
	return errors.Join(failed, stable.SetUint64(keyTerm, term), stable.SetUint64(keyEpoch, peer.LifeOf(term)))
}

// Alone reports whether self is the group's only voter, according to its stored log and snapshots.
func Alone(self string, entries raft.LogStore, snapshots raft.SnapshotStore) (bool, error) {
	_, servers, err := stored(entries, snapshots)
	return err == nil && len(servers) > 0 && !slices.ContainsFunc(servers, otherThan(self)), err
}

func otherThan(self string) func(raft.Server) bool {
	return func(s raft.Server) bool { return s.Suffrage == raft.Voter && s.ID != raft.ServerID(self) }
}

// stored returns the last term and configuration in the log and snapshots. On error, term is the highest found so far.
func stored(entries raft.LogStore, snapshots raft.SnapshotStore) (term uint64, servers []raft.Server, err error) {
	taken, err := snapshots.List()
	if err != nil {
		return 0, nil, err
	}
	from := uint64(1)
	if len(taken) > 0 {
		from, term, servers = taken[0].Index+1, taken[0].Term, taken[0].Configuration.Servers
	}
	first, err := entries.FirstIndex()
	if err != nil {
		return term, nil, err
	}
	last, err := entries.LastIndex()
	if err != nil {
		return term, nil, err
	}
	for i := last; i >= max(first, from); i-- {
		var e raft.Log
		if err := entries.GetLog(i, &e); err != nil {
			return term, nil, fmt.Errorf("entry %d: %w", i, err)
		}
		term = max(term, e.Term)
		if e.Type == raft.LogConfiguration {
			return term, raft.DecodeConfiguration(e.Data).Servers, nil
		}
	}
	return term, servers, nil
}
