package peer

import (
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/revert"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

// Raft assumes that every leader has all applied entries. That does not hold once a majority's disks have gone back, so a follower checks
// it for each new leader. Terms do not repeat (first_election.go), so a term and an index identify an entry. The leader's log no longer
// has the entries before a snapshot, so the two replicas then compare their lineage instead.

var errDiverged = status.Error(codes.NotFound, "the replica has applied entries that its leader lacks, and must resynchronize")

// divergence holds the state of a follower's comparison with its leader.
type divergence struct {
	verified atomic.Uint64 // the latest term whose leader has all applied entries
	opened   position      // the end of the log when the replica was opened
	compared atomic.Bool   // whether a leader has been compared with that end
}

// contradicts reports whether a log that has the entry e cannot have the entry p.
func (p position) contradicts(e position) bool {
	return e.index <= p.index && (e.term > p.term || (e.index == p.index && e.term != p.term))
}

// nearest returns the entry that is closest to an index, among a request's entries and its previous entry.
func nearest(r *raft.AppendEntriesRequest, index uint64) position {
	if n := min(index-min(index, r.PrevLogEntry), uint64(len(r.Entries))); n > 0 {
		return position{r.Entries[n-1].Term, r.Entries[n-1].Index}
	}
	return position{r.PrevLogTerm, r.PrevLogEntry}
}

// lastApplied returns the last applied entry. If that is unreadable, it returns the end of the snapshot, and false.
func (t *Transport) lastApplied(r *raft.Raft) (p position, exact bool) {
	index, stats := min(r.AppliedIndex(), r.LastIndex()), r.Stats()
	p.term, _ = strconv.ParseUint(stats["last_snapshot_term"], 10, 64)
	p.index, _ = strconv.ParseUint(stats["last_snapshot_index"], 10, 64)
	if p.index >= index {
		return p, true
	}
	var e raft.Log
	if t.entries.GetLog(index, &e) != nil {
		return p, false
	}
	return position{e.Term, index}, true
}

// checkHistory fails if a request shows that its leader lacks an entry that this replica has applied.
func (t *Transport) checkHistory(request *raft.AppendEntriesRequest) error {
	r := t.raft.Load()
	if r == nil || t.divergence.verified.Load() == request.Term {
		return nil
	}
	applied, exact := t.lastApplied(r)
	if request.Term < r.CurrentTerm() { // checked second, because a newer leader may have just added to the applied entries
		return nil
	}
	theirs := nearest(request, applied.index)
	if applied.contradicts(theirs) {
		return t.diverged(applied.index)
	}
	if from := t.replacesCommitted(request); from > 0 {
		if err := t.all.cfg.Replacing(t.group, from); err != nil {
			t.divergence.compared.Store(false)
			return err
		}
	}
	if applied.term == request.Term { // this leader has replaced whatever it had to
		t.divergence.compared.Store(true)
	}
	if exact && t.divergence.compared.Load() && (theirs == applied || applied.term == request.Term) {
		t.divergence.verified.Store(request.Term)
	}
	return nil
}

// checkSnapshotHistory is checkHistory for the last entry of a snapshot. If the snapshot may replace commands that an earlier process has
// applied, it returns one whose loss is worth a report. Pass that to noteIfDiscarded once the snapshot is installed.
func (t *Transport) checkSnapshotHistory(head *pb.RaftSnapshotHead) (replaced *raft.Log, err error) {
	r := t.raft.Load()
	if r == nil || head.Term < r.CurrentTerm() {
		return nil, nil
	}
	applied, _ := t.lastApplied(r)
	if applied.contradicts(position{head.LastLogTerm, head.LastLogIndex}) {
		return nil, t.diverged(applied.index)
	}
	var e raft.Log
	if t.divergence.compared.Load() || (t.entries.GetLog(head.LastLogIndex, &e) == nil && e.Term == head.LastLogTerm) {
		return nil, nil // checkHistory sees the entries that follow the snapshot
	}
	commands, unreadable := 0, false // an unreadable entry may be a command
	for index := t.divergence.opened.index; index > applied.index && replaced == nil; index-- {
		if unreadable = t.entries.GetLog(index, &e) != nil; unreadable || (commands == 0 && !skippedAfter(head.Term, &e)) {
			break
		}
		if e.Type != raft.LogCommand || (t.group != 0 && len(e.Data) == emptyBatchBytes) {
			continue
		}
		if commands++; commands > 1 || t.group == 0 { // as in replacesCommitted, a queue group may lose one entry without a report
			replaced = &e
		}
	}
	if commands == 0 && !unreadable {
		return nil, nil
	}
	return replaced, t.all.cfg.Replacing(t.group, head.LastLogIndex)
}

// emptyBatchBytes is the size of a queue group's entry without commands. A lineage omits such entries.
const emptyBatchBytes = 6

// noteIfDiscarded reports a loss unless the history of the installed snapshot has the given command.
func (t *Transport) noteIfDiscarded(replaced *raft.Log) {
	last, contained := t.all.cfg.Lineage(t.group, lineage.Point{Term: replaced.Term, Began: lineage.AnyTime, Index: replaced.Index})
	if !contained && last != (lineage.Point{}) { // there is no lineage below level 6
		t.noteDiscarded(fmt.Sprintf("entries up to %d", replaced.Index), "the moment that the other replicas went back to")
	}
}

// lacks reports whether this leader's history has gone past a follower's last applied command without it.
func (t *Transport) lacks(a *pb.RaftSnapshotAnswer) bool {
	applied := lineage.Point{Term: a.AppliedTerm, Began: a.AppliedTermBegan, Index: a.AppliedIndex}
	last, contained := t.all.cfg.Lineage(t.group, applied)
	return !contained && last.Index >= applied.Index
}

// diverged reports that the leader lacks an applied entry, and has the replica resynchronized.
func (t *Transport) diverged(applied uint64) error {
	t.all.cfg.Reverts.Note(revert.Event{
		Cause: "replica_diverged",
		Group: t.group,
		What:  fmt.Sprintf("this node had applied entries of %s, up to index %d, that the leader lacks, so it resynchronizes its replica", groupName(t.group), applied),
		Loss:  lossOf(t.group) + " after the moment that the other replicas went back to",
	})
	if t.ctx.Err() == nil {
		t.Close() // the replica must acknowledge nothing more
		t.all.cfg.Diverged(t.group)
	}
	return errDiverged
}

// replacesCommitted returns the index from which a request replaces entries that an earlier process may have applied, or 0. A restarted
// replica does not know its commit index. An ordinary leader has all committed entries, so only a leader counts whose term was taken from
// the clock after the entries were written. That leader was elected by restarted nodes.
func (t *Transport) replacesCommitted(request *raft.AppendEntriesRequest) uint64 {
	end := t.divergence.opened
	if t.divergence.compared.Load() || request.PrevLogTerm > end.term {
		return 0 // Raft goes back to an earlier entry
	}
	replacing := xslices.Find(request.Entries, func(e *raft.Log) bool { return e.Term > end.term })
	if replacing == nil && nearest(request, end.index) != end {
		return 0
	}
	if t.divergence.compared.Swap(true) || replacing == nil || replacing.Index > end.index {
		return 0
	}
	var first, last raft.Log
	if t.entries.GetLog(replacing.Index, &first) != nil || t.entries.GetLog(end.index, &last) != nil || last.Term != end.term ||
		!skippedAfter(replacing.Term, &last) {
		return 0
	}
	if first.Index < last.Index || t.group == 0 { // a crash often leaves a queue group with one entry that was never committed
		entries := fmt.Sprintf("entries %d to %d", first.Index, last.Index)
		if first.Index == last.Index {
			entries = fmt.Sprint("entry ", last.Index)
		}
		t.noteDiscarded(entries, first.AppendedAt.UTC().Format(time.RFC3339))
	}
	return replacing.Index
}

// skippedAfter reports whether a term was taken from the clock after an entry was written. In the first seconds after a skip, the time alone
// would also match the ordinary terms that follow.
func skippedAfter(term uint64, e *raft.Log) bool {
	return term > e.Term+2 && term-FirstTerm(RecoveryEpochOf(term)) > lineage.TermFloor(e.AppendedAt)
}

func (t *Transport) noteDiscarded(entries, since string) {
	t.all.cfg.Reverts.Note(revert.Event{
		Cause: "entries_discarded",
		Group: t.group,
		What:  fmt.Sprintf("this node discarded %s of %s, because the other replicas had restarted without them", entries, groupName(t.group)),
		Loss:  fmt.Sprintf("%s from %s until this node's disk was copied. If the nodes only crashed, nothing is lost", lossOf(t.group), since),
	})
}

// checkFollower notices that a follower has come back with a shorter log than it had acknowledged to this leader. Only a request that
// follows that acknowledgement shows it, because concurrent requests can be served in any order.
func (t *Transport) checkFollower(term uint64, id string, sent time.Time, last uint64) {
	before, r := t.progress.latest(id), t.raft.Load()
	if r == nil || last >= min(before.LastIndex, r.CommitIndex()) || !sent.After(before.received) || !t.lease.acknowledgedIn(term, id) {
		return
	}
	if last == 0 { // the replica was discarded, and starts again
		t.progress.forget(id)
	} else if c := t.all.cfg.Conns.find(id); c != nil && c.cameUp.within(time.Since(before.At)) {
		t.all.cfg.Reverts.Note(nodeReverted(id))
	}
}

func nodeReverted(serverID string) revert.Event {
	return revert.Event{
		Cause: "node_reverted",
		What:  "node " + security.NodeName(serverID) + " came back with an older copy of its data directory",
		Loss:  "what only that node had stored since the copy, such as the messages of its queues with one replica",
	}
}

func groupName(group uint64) string {
	if group == 0 {
		return "the meta group"
	}
	return fmt.Sprintf("queue group %d", group)
}

func lossOf(group uint64) string {
	if group == 0 {
		return "the changes to definitions and users"
	}
	return "the publishes and acknowledgements in that group's queues"
}
