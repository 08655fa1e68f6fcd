package group

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/dataloss"
	"github.com/warrenmq/warren/cluster/log"
)

// errAwaitsCopy means that a replica cannot open until a peer supplies an intact copy of an entry. The replica keeps its data.
var errAwaitsCopy = errors.New("a corrupt log entry must be repaired first")

// prepareReplay repairs the entries that Raft will replay at startup, from the newest snapshot onward. If this replica is the source of a
// forced recovery ("forced"), prepareReplay truncates the log at the first entry that it cannot repair.
func (r *repairer) prepareReplay(ctx context.Context, snapshots raft.SnapshotStore, forced bool) error {
	g := r.group
	snapshot, first, last, err := replayRange(g.entries, snapshots)
	if err != nil {
		return wrapCorruption(err)
	}
	for index := first; index <= last; index++ {
		err := g.entries.GetLog(index, new(raft.Log))
		if err == nil {
			continue
		}
		record := r.find(index)
		switch {
		case record == nil:
		case index == snapshot.Index && (record.Term() == snapshot.Term || forced):
			err = g.entries.DeleteRange(0, index)
		default:
			err = r.prepareEntry(ctx, record, forced)
			if forced && errors.Is(err, log.ErrCorrupt) {
				g.logger.Error("forced recovery erases the log from a corrupt entry on", "first_index", index, "last_index", last)
				return g.entries.DeleteRange(index, last)
			}
		}
		if err != nil {
			return wrapCorruption(fmt.Errorf("entry %d: %w", index, err))
		}
	}
	return nil
}

// replayRange returns the newest snapshot (or the zero value), and the range of log indexes from that snapshot onward.
func replayRange(entries Entries, snapshots raft.SnapshotStore) (snapshot raft.SnapshotMeta, first, last uint64, err error) {
	taken, errList := snapshots.List()
	if len(taken) > 0 {
		snapshot = *taken[0]
	}
	first, errFirst := entries.FirstIndex()
	last, errLast := entries.LastIndex()
	return snapshot, max(first, snapshot.Index, 1), last, errors.Join(errList, errFirst, errLast)
}

// prepareEntry makes a corrupt entry available for replay. Skipping the entry would shift the sequence numbers of later messages, so later
// settlements would remove the wrong ones.
//
// If all copies are corrupt, Raft replays a best guess at the content (CorruptRecord.Reconstruct). Normally the guessed messages are never
// served: the stored record stays corrupt, and the next leader removes them. However, Raft may send the guess to a follower that lacks the
// entry. That follower stores the guess as an intact entry, and the other replicas then repair their records from it.
func (r *repairer) prepareEntry(ctx context.Context, record *log.CorruptRecord, forced bool) error {
	found := r.restore(ctx, record, nil)
	switch {
	case found.restored:
		return nil
	case forced:
	case len(found.unreachable) > 0 && !found.leader:
		return fmt.Errorf("%w: %w", errAwaitsCopy, dataloss.Waiting(found.unreachable))
	case len(found.unreachable) > 0 || found.corrupt < len(found.responded):
		return log.ErrCorruptRecord // the replica is resynchronized
	}
	entry, err := reconstruct(record)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reconstructed[entry.Index] = entry
	return nil
}

func reconstruct(record *log.CorruptRecord) (raft.Log, error) {
	entry, err := record.Reconstruct()
	if err == nil && entry.Type == raft.LogCommand && queue.Verify(entry.Data) != nil {
		return raft.Log{}, log.ErrCorruptRecord
	}
	return entry, err
}

// reconstruction returns the guessed content of an entry that could not be repaired. The guess is kept only until the entry is applied.
func (r *repairer) reconstruction(index uint64) (raft.Log, bool) {
	record := r.find(index)
	r.mu.Lock()
	defer r.mu.Unlock()
	entry, ok := r.reconstructed[index]
	return entry, ok && record != nil && record.Term() == entry.Term
}
