package group

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/peer"
)

// VotesLost re-creates a replica's lost hard state (term and vote). A sole voter keeps running, because no other replica can lead. Any
// other replica is discarded and resynchronized as if it were corrupt.
//
// Having forgotten its vote, the replica may vote twice in one term, but this cannot elect two leaders. Before the replica rejoins, a
// majority of the others commit an entry that removes it. The candidate that got the forgotten vote campaigned before that entry existed,
// so its log lacks the entry. That majority therefore rejects the candidate, which can no longer win.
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

// Alone reports whether the stored log and snapshots list "self" as the group's only voter.
func Alone(self string, entries raft.LogStore, snapshots raft.SnapshotStore) (bool, error) {
	_, servers, err := stored(entries, snapshots)
	return err == nil && len(servers) > 0 && !slices.ContainsFunc(servers, otherThan(self)), err
}

func otherThan(self string) func(raft.Server) bool {
	return func(s raft.Server) bool { return s.Suffrage == raft.Voter && s.ID != raft.ServerID(self) }
}

// stored returns the last term and configuration in the log and snapshots. On error, it returns the highest term found so far.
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
