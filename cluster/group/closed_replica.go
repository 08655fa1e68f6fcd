package group

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/storedlog"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/peer"
	pb "github.com/warrenmq/warren/proto"
)

// A corrupt replica can be the source of a forced recovery, because most of its data may still be readable. The recovery uses its snapshot,
// plus the log up to the first unusable entry. Normally a corrupt replica must not vote, since it may have lost entries that it
// acknowledged. That rule does not apply here, because a new recovery epoch does not rely on earlier votes or acknowledgements.

// ClosedReplica asks a node how much of its corrupt or discarded replica is still readable. The node may be local or remote.
// For any other replica with data, open or not, it sets only LastIndex. From level 7, the zero value thus proves that there is no data.
func (h *Host) ClosedReplica(ctx context.Context, serverID string, group uint64) (peer.ClosedReplica, error) {
	if serverID == h.cfg.Self {
		return h.inspectClosed(group)
	}
	if h.cfg.Conn == nil {
		return peer.ClosedReplica{}, errors.New("group: Config.Conn is not set")
	}
	conn, err := h.cfg.Conn(serverID)
	if err != nil {
		return peer.ClosedReplica{}, err
	}
	r, err := pb.NewRepairClient(conn).Closed(ctx, &pb.RepairClosedRequest{Group: group})
	return peer.ClosedReplica{Corrupt: r.GetCorrupt(), ReadableIndex: r.GetReadableIndex(), ReadableTerm: r.GetReadableTerm(), LastIndex: r.GetLastIndex()}, err
}

func (s repairServer) Closed(_ context.Context, request *pb.RepairClosedRequest) (*pb.RepairClosedReply, error) {
	c, err := s.host.inspectClosed(request.Group)
	return &pb.RepairClosedReply{Corrupt: c.Corrupt, ReadableIndex: c.ReadableIndex, ReadableTerm: c.ReadableTerm, LastIndex: c.LastIndex}, err
}

func (h *Host) inspectClosed(id uint64) (c peer.ClosedReplica, err error) {
	corrupt := h.CorruptReplicas()[id] != nil
	if g, open := h.Group(id); open && !corrupt {
		return peer.ClosedReplica{LastIndex: g.raft.LastIndex()}, nil
	}
	if kept, err := h.awaitsRemoval(id); !corrupt && (!kept || err != nil) {
		end, errData := storedEnd(h, id)
		return peer.ClosedReplica{LastIndex: end}, errors.Join(err, errData)
	}
	h.mu.Lock()
	failedBefore := h.salvaged[id]
	h.mu.Unlock()
	c, err = h.readablePart(id)
	if failedBefore || errors.Is(err, log.ErrCorrupt) || errors.Is(err, errSnapshot) {
		return peer.ClosedReplica{Corrupt: true}, nil
	}
	c.Corrupt = corrupt
	return c, err
}

// awaitsRemoval reports whether a replica is closed because it is not assigned to this node, and no leader has allowed it to delete its data.
// It may be the only replica, if the meta group has gone back to before the assignment.
func (h *Host) awaitsRemoval(id uint64) (bool, error) {
	h.mu.Lock()
	l := h.discarding[id]
	unassigned := l != nil && l.cause == nil && l.closed
	h.mu.Unlock()
	if !unassigned {
		return false, nil
	}
	_, step, err := h.cfg.stored(id, keyDiscardStep)
	return step == stepMarked, err
}

func (h *Host) readablePart(id uint64) (c peer.ClosedReplica, err error) {
	entries, errEntries := h.entries(id)
	snapshots, errSnapshots := h.cfg.Snapshots(id)
	if err := errors.Join(errEntries, errSnapshots); err != nil {
		return c, err
	}
	snapshot, first, last, err := storedlog.Range(entries, snapshots)
	if err != nil {
		return c, err
	}
	if first > snapshot.Index+1 {
		return c, log.ErrCorrupt
	}
	if snapshot.Index > 0 {
		_, content, err := snapshots.Open(snapshot.ID)
		if err != nil {
			return c, err
		}
		defer content.Close()
		if _, _, _, err := readSnapshot(content); err != nil {
			return c, err
		}
	}
	c = peer.ClosedReplica{ReadableIndex: snapshot.Index, ReadableTerm: snapshot.Term, LastIndex: max(last, snapshot.Index)}
	for c.ReadableIndex < last {
		e, err := readOrReconstruct(entries, c.ReadableIndex+1)
		if errors.Is(err, log.ErrCorruptRecord) {
			break
		} else if err != nil {
			return c, err
		}
		c.ReadableIndex, c.ReadableTerm = e.Index, e.Term
	}
	return c, nil
}

func readOrReconstruct(entries completeEntries, index uint64) (e raft.Log, err error) {
	err = entries.GetLog(index, &e)
	if errors.Is(err, log.ErrCorruptRecord) {
		records := entries.CorruptRecords()
		if i := slices.IndexFunc(records, func(r *log.CorruptRecord) bool { return r.Index() == index }); i >= 0 {
			return reconstruct(records[i])
		}
	}
	return e, err
}

// salvage allows a corrupt replica to be opened as the source of a forced recovery. Each replica gets only one attempt, so that later
// recoveries do not keep choosing a replica that fails to open.
func (h *Host) salvage(id uint64, stable raft.StableStore) error {
	c, err := h.inspectClosed(id)
	if err != nil {
		return err
	}
	if c.ReadableIndex == 0 || h.cfg.Conn == nil {
		return errSourceCorrupt
	}
	if err := stable.SetUint64(keyDiscardStep, 0); err != nil {
		return err
	}
	h.setSalvaged(id, true)
	return nil
}

func (h *Host) setSalvaged(id uint64, salvaged bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.salvaged[id] = salvaged
}

// RecoverHardState re-creates a replica's lost hard state (term and vote). A sole voter keeps running, because no other replica can lead.
// Any other replica is discarded and resynchronized as if it were corrupt.
//
// Having forgotten its vote, the replica may vote twice in one term, but this cannot elect two leaders. Before the replica rejoins, a
// majority of the others commit an entry that removes it. The candidate that got the forgotten vote campaigned before that entry existed,
// so its log lacks the entry. That majority therefore rejects the candidate, which can no longer win.
func RecoverHardState(self string, stable raft.StableStore, entries Entries, snapshots raft.SnapshotStore) error {
	term, servers, err := stored(entries, snapshots)
	if err != nil && !errors.Is(err, log.ErrCorrupt) {
		return err
	}
	var failed error
	if err != nil || len(servers) == 0 || slices.ContainsFunc(servers, otherThan(self)) {
		failed = stable.SetUint64(keyDiscardStep, stepMarked)
	}
	return errors.Join(failed, stable.SetUint64(keyTerm, term), stable.SetUint64(keyEpoch, peer.RecoveryEpochOf(term)))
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
