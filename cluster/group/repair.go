package group

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/dataloss"
	"github.com/warrenmq/warren/cluster/internal/storedlog"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

const (
	repairRetry = time.Second     // delay between attempts to repair a record
	repairWait  = 3 * time.Second // maximum time that a reader waits for the first repair attempt
)

// repairer handles the corrupt records of one replica. It reads each record again, and then tries these remedies in order:
//
//  1. Restore the record from an identical copy on another node.
//  2. If the entry is applied, take a snapshot. After that, only the entry's live messages are needed. If the entry has live
//     messages, replace the record with a differently compacted copy from another node.
//  3. If a copy may exist but is unusable, resynchronize the whole replica. This has to wait until the group can run without
//     the replica. The replica avoids leadership while it waits.
//  4. If all other replicas confirm that they have no copy, the leader removes the entry's messages after a wait (see outages).
//
// If no remedy applies, the repairer tries again later.
type repairer struct {
	group   *Group
	losses  chan loss // received by Group.serve
	outages outages

	ineligible bool // whether the replica refuses incoming leadership transfers; guarded by Host.mu

	mu            sync.Mutex
	failed        map[*log.CorruptRecord]string // last error of each record whose repair failed; reads of these records fail at once instead of waiting
	reconstructed map[uint64]raft.Log           // guessed contents of unrepairable entries, by log index; kept until applied (see prepareEntry)
}

// newRepairer returns a repairer for g, or nil if the host or the log does not support repairs.
func newRepairer(g *Group) *repairer {
	if g.entries.CorruptionFound() == nil || g.host.cfg.Conn == nil {
		return nil
	}
	r := &repairer{
		group: g, losses: make(chan loss),
		failed: make(map[*log.CorruptRecord]string), reconstructed: make(map[uint64]raft.Log),
	}
	r.outages = outages{repairer: r, byIndex: make(map[uint64]outage)}
	return r
}

func (r *repairer) run(ctx context.Context) {
	for {
		var retry <-chan time.Time
		records := r.group.entries.CorruptRecords()
		r.mu.Lock()
		maps.DeleteFunc(r.failed, func(record *log.CorruptRecord, _ string) bool { return !slices.Contains(records, record) })
		maps.DeleteFunc(r.reconstructed, func(index uint64, _ raft.Log) bool { return index <= r.group.raft.AppliedIndex() })
		r.mu.Unlock()
		r.outages.end(func(record *log.CorruptRecord) bool { return !slices.Contains(records, record) })
		awaitsResync := false
		for _, record := range records {
			retry = time.After(repairRetry)
			err := r.repair(ctx, record)
			if ctx.Err() != nil {
				return
			}
			if err != nil {
				r.fail(record, err)
			}
			awaitsResync = awaitsResync || errors.Is(err, errAwaitsResync)
		}
		r.avoidLeadership(ctx, awaitsResync)
		select {
		case <-ctx.Done():
			return
		case <-retry:
		case <-r.group.entries.CorruptionFound():
		}
	}
}

// avoidLeadership sets whether this replica gives up leadership because it has a corrupt entry. A voter with an intact copy is a better
// leader, because it can read the entry and send it to new replicas.
func (r *repairer) avoidLeadership(ctx context.Context, avoid bool) {
	g := r.group
	g.host.mu.Lock()
	if r.ineligible != avoid {
		r.ineligible = avoid
		g.transport.Yield(avoid || g.host.ineligible)
	}
	g.host.mu.Unlock()
	if !avoid || g.raft.State() != raft.Leader {
		return
	}
	err := g.transferToAnyVoter(ctx)
	if err != nil {
		g.logger.Debug("leadership transfer failed", "error", err)
	}
}

// fail records a failed repair and unblocks the readers waiting for the record. It logs the cause unless the cause is unchanged.
func (r *repairer) fail(record *log.CorruptRecord, cause error) {
	r.mu.Lock()
	changed := r.failed[record] != cause.Error()
	r.failed[record] = cause.Error()
	r.mu.Unlock()
	if changed {
		r.group.logger.Warn("cannot repair corrupt log entry", "index", record.Index(), "error", cause)
	}
}

// await waits for a repair if err reports a corrupt record. It returns true if the read should be repeated.
func (r *repairer) await(index uint64, err error) bool {
	if err == nil || r == nil || !errors.Is(err, log.ErrCorruptRecord) {
		return false
	}
	for began := time.Now(); time.Since(began) < repairWait; time.Sleep(readPause) {
		record := r.find(index)
		r.mu.Lock()
		_, failed := r.failed[record]
		r.mu.Unlock()
		if record == nil || failed {
			return !failed
		}
	}
	return false
}

func (r *repairer) find(index uint64) *log.CorruptRecord {
	return xslices.Find(r.group.entries.CorruptRecords(), func(record *log.CorruptRecord) bool { return record.Index() == index })
}

var (
	errNotApplied = errors.New("no identical copy is available, and the entry is not applied yet")
	errCopyAhead  = errors.New("the other replicas have removed messages that this replica still holds")

	errAwaitsResync = errors.New("the replica will be resynchronized when its group has a spare voter")
)

func (r *repairer) repair(ctx context.Context, record *log.CorruptRecord) error {
	g, index := r.group, record.Index()
	if unchanged, err := record.Recheck(); err != nil || !unchanged {
		return err
	}
	status := g.Status()
	found := r.restore(ctx, record, slices.Concat(status.Replicas, status.Learners))
	if found.restored {
		return nil
	}
	if _, ok := r.reconstruction(index); ok {
		return errNotApplied
	}
	if index > g.raft.AppliedIndex() {
		return r.resynchronize(found, errNotApplied)
	}
	if err := r.release(index); err != nil {
		return err
	}
	live := g.fsm.liveIn(&window{next: index, last: index})
	if len(live) == 0 {
		g.logger.Info("corrupt log entry is no longer needed", "index", index)
		record.Forget()
		return nil
	}
	if len(found.different) == 0 && found.unusable == nil {
		return r.outages.note(ctx, record, found)
	}
	r.outages.end(func(other *log.CorruptRecord) bool { return other == record })
	if len(found.different) > 0 {
		return r.replace(record, live[0].ordinals, found)
	}
	return r.resynchronize(found, found.unusable)
}

// search is the result of asking the other replicas for an entry.
type search struct {
	restored    bool
	different   []entryCopy // copies of the same entry that were compacted differently
	unusable    error       // non-nil if a copy may exist but cannot be used for the repair
	unreachable []string
	responded   []string
	corrupt     int  // number of nodes with a corrupt copy, or with a log that ends before the entry
	unreadable  bool // whether one of those nodes could not read its copy, which may be intact
	leader      bool // whether the group's leader responded
}

// restore tries to repair a record from an identical copy. It asks the given members and the nodes assigned to the group.
func (r *repairer) restore(ctx context.Context, record *log.CorruptRecord, members []string) (s search) {
	h, id := r.group.host, r.group.id
	nodes := slices.Compact(slices.Sorted(slices.Values(slices.Concat(members, h.cfg.Replicas(id)))))
	nodes = slices.DeleteFunc(nodes, func(node string) bool { return node == h.cfg.Self })
	for c := range h.copies(ctx, nodes, id, record.Index()) {
		if c.err != nil && !c.tooOld() {
			s.unreachable = append(s.unreachable, c.node)
			continue
		}
		s.responded, s.leader = append(s.responded, c.node), s.leader || c.leader
		switch {
		case c.tooOld():
			s.unusable = errors.New("another replica runs a version that cannot send single entries")
		case c.corrupt:
			s.corrupt++
			s.unreadable = s.unreadable || c.unreadable
		case c.term == 0:
		case c.term != record.Term():
			s.unusable = errors.New("the record is unreadable, or belongs to another term than its copies")
		default:
			err := record.Restore(c.payload)
			if err == nil {
				r.logRepaired(record, c)
				return search{restored: true}
			}
			if errors.Is(err, log.ErrCopyDiffers) {
				s.different = append(s.different, c)
			} else {
				s.unusable = err
			}
		}
	}
	return s
}

func (r *repairer) logRepaired(record *log.CorruptRecord, from entryCopy) {
	r.group.logger.Warn("corrupt log entry repaired from another replica", "index", record.Index(), "source", from.node)
}

// release takes a snapshot and truncates the log up to an applied entry, so that Raft never reads that entry again. Followers that lack the
// entry get the snapshot instead.
func (r *repairer) release(index uint64) error {
	g := r.group
	first, err := g.entries.FirstIndex()
	if err != nil || first == 0 || first > index {
		return err
	}
	covered := func() bool {
		snapshot, err := strconv.ParseUint(g.raft.Stats()["last_snapshot_index"], 10, 64)
		return err == nil && snapshot >= index
	}
	if !covered() {
		err = g.snapshot()
	}
	if !covered() {
		return errors.Join(errors.New("no snapshot covers the entry yet"), err)
	}
	return g.entries.DeleteRange(first, index)
}

// replace overwrites a corrupt record in place with another node's copy. A less compacted copy may be too large for the record, so replace
// then strips it down to the unsettled messages. Those always fit, because the record held them before.
func (r *repairer) replace(record *log.CorruptRecord, live []uint32, found search) error {
	for _, c := range found.different {
		missing, err := queue.CompactedOrdinals(c.payload, live)
		if len(missing) > 0 {
			continue
		}
		if err == nil {
			err = record.Replace(c.payload) // try the full copy first, because a running backup may need settled messages
		}
		if errors.Is(err, log.ErrCopyDiffers) {
			err = record.Replace(queue.CompactBatch(c.payload, live))
		}
		if err != nil {
			return r.resynchronize(found, err)
		}
		r.logRepaired(record, c)
		return nil
	}
	return errCopyAhead
}

// resynchronize discards the local replica so that it is rebuilt from its peers, but only if the peers that responded can run the group
// without it. The returned error wraps cause.
func (r *repairer) resynchronize(found search, cause error) error {
	if log.NoDescriptor(cause) {
		return cause
	}
	g := r.group
	responded := func(node string) bool { return slices.Contains(found.responded, node) }
	// Never discard a replica of a two-voter group. Resynchronizing needs a leader, and the other voter cannot win an election alone.
	if len(g.Status().Replicas) <= 2 || !g.host.Spares(g.id, responded) {
		return fmt.Errorf("%w; %w", cause, errAwaitsResync)
	}
	g.fsm.onCorrupt(fmt.Errorf("%w: %w", log.ErrCorruptRecord, cause))
	return cause
}

// payload reads an entry's data. If the entry is corrupt, payload waits briefly for a repair.
func (g *Group) payload(index uint64) (payload []byte, fromDisk bool, err error) {
	payload, fromDisk, err = g.entries.Payload(index)
	if g.repairer.await(index, err) {
		payload, fromDisk, err = g.entries.Payload(index)
	}
	if g.repairer != nil && errors.Is(err, log.ErrCorruptRecord) {
		err = fmt.Errorf("%w: %w", leader.ErrAwaitsRepair, err)
	}
	return payload, fromDisk, err
}

// errAwaitsCopy means that a replica cannot open until a peer supplies an intact copy of an entry. The replica keeps its data.
var errAwaitsCopy = errors.New("a corrupt log entry must be repaired first")

// prepareReplay repairs the entries that Raft will replay at startup, from the newest snapshot onward. If this replica is the source of a
// forced recovery ("forced"), prepareReplay truncates the log at the first entry that it cannot repair.
func (r *repairer) prepareReplay(ctx context.Context, snapshots raft.SnapshotStore, forced bool) error {
	g := r.group
	snapshot, first, last, err := storedlog.Range(g.entries, snapshots)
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
			if err != nil && record.ReadError() != nil {
				err = fmt.Errorf("%w: %w", err, record.ReadError())
			}
		}
		if err != nil {
			return wrapCorruption(fmt.Errorf("entry %d: %w", index, err))
		}
	}
	return nil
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

// loss asks the leader to remove messages of which no replica has an intact copy.
type loss struct {
	describe func(*queue.State) dataloss.Report
	done     chan error
}

func (r *repairer) requestLoss(ctx context.Context, describe func(*queue.State) dataloss.Report) error {
	l := loss{describe, make(chan error, 1)}
	select {
	case r.losses <- l:
		return <-l.done // on success, the messages are gone, so the next repair attempt has nothing left to repair
	case <-time.After(repairRetry): // the request was not picked up, because only a serving leader reads r.losses
		return dataloss.ErrNoCopy
	case <-ctx.Done():
		return ctx.Err()
	}
}

// serve runs Config.Lead until ctx ends. It also removes messages lost to corruption. Lead is stopped during each removal, because a
// running engine assumes that nothing else removes messages.
func (g *Group) serve(ctx context.Context, term uint64) {
	var losses <-chan loss
	if g.repairer != nil {
		losses = g.repairer.losses
	}
	for ctx.Err() == nil {
		serving, stop := context.WithCancel(ctx)
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			g.host.cfg.Lead(serving, g, term)
		}()
		select {
		case <-stopped:
			stop()
			return
		case l := <-losses:
			g.host.cfg.Resign(ctx, g.id) // commit the delivery positions, or the next engine would flag undelivered messages as redelivered
			stop()
			<-stopped
			l.done <- g.lose(ctx, l.describe)
		}
	}
}

// lose removes lost messages from their queues and logs which messages they were.
func (g *Group) lose(ctx context.Context, describe func(*queue.State) dataloss.Report) error {
	for g.barrier(ctx) != nil { // the stopped engine's proposals must be applied before the next engine starts
		if !wait.Sleep(ctx, barrierPause) {
			return ctx.Err()
		}
	}
	var report dataloss.Report
	g.Locked(func(s *queue.State) { report = describe(s) })
	if len(report.Commands) == 0 {
		return nil
	}
	// Log the loss before proposing the removal. This node may never learn that the removal committed, and would then log nothing.
	write := g.logger.Error
	if report.Returns {
		write = g.logger.Warn
	}
	for _, attrs := range report.Lines {
		write(report.Text, attrs...)
	}
	return g.callRaft(func() raft.Future {
		return g.raft.ApplyLog(raft.Log{Data: queue.EncodeCommands(report.Commands...)}, proposeTimeout)
	})
}
