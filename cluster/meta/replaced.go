package meta

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// replacing wraps the state machine so that restoring a snapshot also deletes the superseded log entries.
type replacing struct {
	*fsm
	stores Stores
}

// Restore restores a snapshot and then deletes superseded entries. A crash between the two steps is safe, because Restore runs again at
// startup.
func (r replacing) Restore(from io.ReadCloser) error {
	if err := r.fsm.Restore(from); err != nil {
		return err
	}
	var applied uint64
	r.view(func(s *state) { applied = s.applied })
	if err := dropReplaced(r.stores, applied); err != nil {
		return fmt.Errorf("delete the log entries replaced by a snapshot: %w", err)
	}
	return nil
}

// dropReplaced deletes the entries up to the newest snapshot, unless the log matches that snapshot (Raft paper, figure 13). hashicorp/raft
// keeps such entries when it installs a snapshot, even if they were never committed. If this node later became leader, it would send them
// to a lagging follower as committed entries.
//
// dropReplaced does nothing if the applied index shows that Raft restored an older snapshot instead, because Raft then needs the log.
func dropReplaced(st Stores, applied uint64) error {
	taken, err := st.Snapshots.List()
	if err != nil || len(taken) == 0 || (len(taken) > 1 && applied <= taken[1].Index) {
		return err
	}
	newest := taken[0]
	first, err := st.Log.FirstIndex()
	if err != nil || first == 0 || first > newest.Index {
		return err
	}
	var entry raft.Log
	switch err := st.Log.GetLog(newest.Index, &entry); {
	case err == nil && entry.Term == newest.Term:
		return nil
	case err != nil && !errors.Is(err, raft.ErrLogNotFound):
		return err
	}
	return st.Log.DeleteRange(first, newest.Index)
}
