package meta

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// replacing is the state machine as Raft sees it: a snapshot that it is restored from replaces the log, too.
type replacing struct {
	*fsm
	stores Stores
}

// Restore is called for a leader's snapshot and at every start, so also after a crash between the two steps.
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

// dropReplaced deletes the entries up to the newest snapshot, unless they lead to it (Raft, figure 13).
// hashicorp/raft keeps the last ones of any log. Some may never have been committed, and as a leader it
// would send them to a follower that lags, as if they were. A state that has applied no more than
// an older snapshot is of that one: Raft has fallen back on it, and needs the log.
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
