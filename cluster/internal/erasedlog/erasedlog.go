// Package erasedlog makes a replica vote as if it still had the log that it has erased.
//
// A node erases its log only after it has lost its vote in the group. A member that was down meanwhile still counts it as a voter. If the
// node gets a replica again, its empty log would elect that member, and the group would lose all later entries. The node could even elect
// itself, while it replays an old configuration in which it was the only voter.
package erasedlog

import (
	"errors"
	"strconv"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/storedlog"
)

// These stable store keys hold the last entry of the erased log. The index is 0 if that is unknown, because the log was corrupt or an
// earlier release has erased it.
var keyTerm, keyIndex = []byte("ErasedTerm"), []byte("ErasedIndex")

var errBehind = errors.New("the candidate may lack entries that this replica had before it was erased")

type position struct{ term, index uint64 }

func (p position) before(q position) bool {
	return p.term < q.term || (p.term == q.term && p.index < q.index)
}

func load(stable raft.StableStore) (position, error) {
	term, errTerm := storedlog.Number(stable, keyTerm)
	index, errIndex := storedlog.Number(stable, keyIndex)
	return position{term, index}, errors.Join(errTerm, errIndex)
}

func (p position) store(stable raft.StableStore) error {
	if err := stable.SetUint64(keyTerm, p.term); err != nil {
		return err
	}
	return stable.SetUint64(keyIndex, p.index)
}

// Record stores the end of a log that is about to be erased, as far as it is readable. Pass nil for a store that cannot be opened.
func Record(stable raft.StableStore, log raft.LogStore, snapshots raft.SnapshotStore) error {
	end, err := load(stable)
	if err != nil {
		return err
	}
	if e := new(raft.Log); log != nil {
		if last, err := log.LastIndex(); err == nil && log.GetLog(last, e) == nil && end.before(position{e.Term, e.Index}) {
			end = position{e.Term, e.Index}
		}
	}
	if snapshots != nil {
		if taken, err := snapshots.List(); err == nil && len(taken) > 0 && end.before(position{taken[0].Term, taken[0].Index}) {
			end = position{taken[0].Term, taken[0].Index}
		}
	}
	return end.store(stable)
}

// Release lets the replica vote for any candidate, because no later leader needs the erased entries.
func Release(stable raft.StableStore) error { return position{0, 1}.store(stable) }

// Guard is the stable store of a Raft instance.
type Guard struct {
	raft.StableStore
	Erased bool              // whether this node may have erased a log of the group
	Raft   func() *raft.Raft // returns nil while Raft starts
}

// CheckVote fails if a candidate's last entry precedes the end of the erased log. If that is unknown, it fails while the replica is empty.
func (g *Guard) CheckVote(term, index uint64) error {
	if !g.Erased {
		return nil
	}
	end, err := load(g.StableStore)
	if r := g.Raft(); (position{term, index}).before(end) || (end.index == 0 && (r == nil || r.LastIndex() == 0)) {
		return errors.Join(errBehind, err)
	}
	return err
}

// SetUint64 stores a value, unless it is a candidate's vote for itself that CheckVote forbids. That vote does not pass the transport, and
// Raft counts it only if it is stored.
func (g *Guard) SetUint64(key []byte, value uint64) error {
	if r := g.Raft(); g.Erased && string(key) == "LastVoteTerm" && r != nil && r.State() == raft.Candidate {
		stats := r.Stats() // Raft exports its last terms only as text
		logTerm, errLog := strconv.ParseUint(stats["last_log_term"], 10, 64)
		snapshotTerm, errSnapshot := strconv.ParseUint(stats["last_snapshot_term"], 10, 64)
		if err := errors.Join(errLog, errSnapshot, g.CheckVote(max(logTerm, snapshotTerm), r.LastIndex())); err != nil {
			return err
		}
	}
	return g.StableStore.SetUint64(key, value)
}

// Log adds CheckVote to a log, where peer.Transport looks for it.
type Log struct {
	raft.LogStore
	*Guard
}
