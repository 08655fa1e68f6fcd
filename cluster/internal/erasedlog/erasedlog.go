// Package erasedlog keeps a replica from voting while it lacks entries that it once acknowledged.
//
// A node erases its log only after it has been removed from the group. A member that was down meanwhile still counts it as a voter. If the
// node gets a replica again, its empty log would elect that member, and the group would lose all later entries. The node could even elect
// itself, while it replays an old configuration in which it was the only voter.
//
// The rule costs no availability, because a member becomes a voter only after it has caught up.
package erasedlog

import (
	"errors"
	"strconv"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/storedlog"
)

// These stable store keys hold the last entry of the erased log.
var keyTerm, keyIndex = []byte("ErasedTerm"), []byte("ErasedIndex")

var errBehind = errors.New("this replica was erased, and does not vote until it has caught up")

type position struct{ term, index uint64 }

func (p position) before(q position) bool {
	return p.term < q.term || (p.term == q.term && p.index < q.index)
}

// erased returns at least the first index, because the end of a log is unknown if it was corrupt, or if an earlier release has erased it.
func erased(stable raft.StableStore) (position, error) {
	term, errTerm := storedlog.Number(stable, keyTerm)
	index, errIndex := storedlog.Number(stable, keyIndex)
	return position{term, max(index, 1)}, errors.Join(errTerm, errIndex)
}

// Record stores the end of a log that is about to be erased, as far as it is readable. A nil log or snapshot store is unreadable.
func Record(stable raft.StableStore, log raft.LogStore, snapshots raft.SnapshotStore) error {
	end, err := erased(stable)
	if err != nil || log == nil || snapshots == nil {
		return err
	}
	snapshot, _, last, _ := storedlog.Range(log, snapshots) // returns the readable parts in spite of an error
	if p := (position{snapshot.Term, snapshot.Index}); end.before(p) {
		end = p
	}
	if e := new(raft.Log); last > 0 && log.GetLog(last, e) == nil && end.before(position{e.Term, e.Index}) {
		end = position{e.Term, e.Index}
	}
	if err := stable.SetUint64(keyTerm, end.term); err != nil { // first, so that a crash cannot pair a lower index with the earlier term
		return err
	}
	return stable.SetUint64(keyIndex, end.index)
}

// Guard is the stable store of a Raft instance. Raft stores each vote before it counts, including its vote for itself, so Guard prevents a
// vote by refusing to store it.
type Guard struct {
	raft.StableStore
	Erased bool              // whether this node has ever erased a log of the group
	Raft   func() *raft.Raft // returns nil while Raft starts
}

// SetUint64 stores a value, unless it is a vote that CheckVote forbids.
func (g *Guard) SetUint64(key []byte, value uint64) error {
	if string(key) == "LastVoteTerm" {
		if err := g.CheckVote(); err != nil {
			return err
		}
	}
	return g.StableStore.SetUint64(key, value)
}

// CheckVote fails until the replica's log or snapshot has reached the end of the erased log.
func (g *Guard) CheckVote() error {
	if !g.Erased {
		return nil
	}
	end, err := erased(g.StableStore)
	r := g.Raft()
	if err != nil || r == nil {
		return errors.Join(errBehind, err)
	}
	stats := r.Stats() // Raft exports its last terms only as text
	for _, part := range []string{"last_log_", "last_snapshot_"} {
		term, errTerm := strconv.ParseUint(stats[part+"term"], 10, 64)
		index, errIndex := strconv.ParseUint(stats[part+"index"], 10, 64)
		if err := errors.Join(errTerm, errIndex); err != nil || !(position{term, index}).before(end) {
			return err
		}
	}
	return errBehind
}
