package group

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/peer"
)

// VotesLost begins the votes and terms of a replica anew that this node has lost. One that votes alone goes on: nobody
// else can lead. Any other is given up like a damaged one, and filled again. It may have voted in terms to come, and will do
// so once more then, which harms nobody: when it is back, a majority of the others has the entry that took it out of the group,
// and none of them votes for a candidate without that entry, whom its first vote could have helped.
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

// Alone tells whether a server is the only voter of a group, by what it has of that.
func Alone(self string, entries raft.LogStore, snapshots raft.SnapshotStore) (bool, error) {
	_, servers, err := stored(entries, snapshots)
	return err == nil && len(servers) > 0 && !slices.ContainsFunc(servers, otherThan(self)), err
}

func otherThan(self string) func(raft.Server) bool {
	return func(s raft.Server) bool { return s.Suffrage == raft.Voter && s.ID != raft.ServerID(self) }
}

// stored is the term and the configuration that log and snapshots end with; with an error, the term as far as it is known.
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
