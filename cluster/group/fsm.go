package group

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamarchive"
	"github.com/warrenmq/warren/cluster/log"
)

// fsm applies a group's entries. It implements raft.BatchingFSM and log.Live.
type fsm struct {
	group      uint64
	entries    Entries
	applied    func(group uint64, touched []queue.ID)
	growth     *growth
	took       *log.Times   // time to apply each batch of committed entries
	busy       atomic.Int64 // the sum of those times for this group, in nanoseconds
	onCorrupt  func(error)  // must not block
	onTooNew   func(error)  // called if the data requires a newer release; must not block
	restoreErr error        // error from the last Restore; owned by the Raft goroutine that calls Restore

	mu         sync.Mutex
	state      *queue.State
	last       uint64 // index of the last entry that Raft passed to ApplyBatch
	awaited    awaited
	restoredAt uint64 // index of the last snapshot that replaced the state
	halted     error  // error that stopped the state machine, such as level.ErrUnknown or errCorruptReplica

	captures []*Capture // captures that have not copied their queues yet; guarded by mu
	streams  streamarchive.Events
}

// awaited tracks the message bodies that a restored snapshot refers to but that the log lacks. Bodies can be missing legitimately if the
// messages were settled after the snapshot and then compacted, on the sender or on this node before a restart. A leader applies those
// settlements before it reads a body. A follower that fails to read a stream's message leaves the read to another replica.
type awaited struct {
	settledBy uint64   // log index by which all messages with missing bodies must be settled
	entries   []uint64 // ascending

	// omittedUntil is the log index by which the messages that a snapshot payload omitted, or a full follower dropped, are settled.
	// Until then, the log must not be read for consumers: in place of an omitted body, it can have an entry from an earlier term that was never committed.
	omittedUntil uint64
}

func newFSM(group uint64, entries Entries, g *growth, took *log.Times, applied func(uint64, []queue.ID), onCorrupt, onTooNew func(error)) *fsm {
	return &fsm{group: group, entries: entries, growth: g, took: took, applied: applied, onCorrupt: onCorrupt, onTooNew: onTooNew, state: queue.NewState()}
}

func (f *fsm) locked(inspect func(*queue.State)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	inspect(f.state)
}

// Apply applies one entry.
func (f *fsm) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch applies entries in order. Each result is a []queue.Result, or the error that halted the state machine.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	answers := make([]any, len(logs))
	var touched []queue.ID
	begin := time.Now()
	f.mu.Lock()
	for i, l := range logs {
		if f.halted != nil {
			answers[i] = f.halted
			continue
		}
		commands, err := f.decode(l)
		if err != nil {
			f.halt(fmt.Errorf("entry %d: %w", l.Index, err))
			answers[i] = f.halted
			continue
		}
		f.last = l.Index
		f.growth.add(l.Index, len(l.Data))
		if l.Type != raft.LogCommand {
			continue
		}
		f.growth.addSettings(commands)
		for _, c := range f.captures {
			c.observe(l.Index, commands)
		}
		list, changed := f.state.Apply(queue.Entry{Index: l.Index, Term: l.Term, AppendedAt: l.AppendedAt, Commands: commands})
		answers[i] = list
		touched = append(touched, changed...)
	}
	f.streams.Applied(f.state, touched)
	err := f.checkAwaited()
	totals, retained, moving := f.state.Totals(), f.state.Retained().Ledger(), f.state.InTransit()
	f.mu.Unlock()
	took := time.Since(begin)
	f.took.Add(took)
	f.busy.Add(int64(took))
	if err != nil {
		f.onCorrupt(err)
	}
	if len(touched) > 0 {
		f.applied(f.group, touched)
	}
	f.growth.checkDue(totals.Messages+totals.DeadLetters+retained.Messages == 0 && moving == nil)
	return answers
}

// decode decodes an entry. The only error that it returns is level.ErrUnknown.
func (f *fsm) decode(l *raft.Log) ([]queue.Command, error) {
	if l.Type != raft.LogCommand {
		return nil, nil
	}
	commands, err := queue.Decode(l.Data)
	if err != nil && !errors.Is(err, level.ErrUnknown) {
		// The entry is committed. Skipping it would make this replica diverge from replicas that can decode it.
		panic(fmt.Sprintf("group %d: cannot decode committed entry %d: %v", f.group, l.Index, err))
	}
	return commands, err
}

// halt permanently stops the state machine when an entry or snapshot needs a newer release. The state stays unchanged, and the log keeps
// all entries for use after the upgrade. The caller holds mu.
func (f *fsm) halt(err error) {
	if f.halted == nil {
		f.halted = fmt.Errorf("group %d: %w", f.group, err)
		f.streams.WakeReaders()
		f.onTooNew(f.halted)
	}
}

// stop permanently stops the state machine when an entry cannot be read.
func (f *fsm) stop(cause error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.halted == nil {
		f.halted = fmt.Errorf("group %d: %w", f.group, cause)
		f.streams.WakeReaders()
	}
}

// checkAwaited fails if a message from the restored snapshot has no body and is still unsettled. It does nothing until entry settledBy, the
// deadline for those settlements, is applied. The caller holds mu.
func (f *fsm) checkAwaited() error {
	if f.halted != nil || f.awaited.settledBy == 0 || f.last < f.awaited.settledBy {
		return nil
	}
	return f.complete()
}

// caughtUp is called once all committed entries are applied. It fails if the fsm has halted or a body is missing.
func (f *fsm) caughtUp() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.halted != nil {
		return f.halted
	}
	return f.complete()
}

// complete stops tolerating the restored snapshot's missing bodies, and fails if an unsettled message needs one. The caller holds mu.
func (f *fsm) complete() error {
	missing := f.awaited.entries
	f.awaited = awaited{}
	for _, index := range missing {
		if f.live(index) {
			return fmt.Errorf("group %d: %w: entry %d is missing from the log, but queues still need its messages", f.group, errSnapshot, index)
		}
	}
	return nil
}

// settleBodiless returns commands that settle every message whose body is gone: either the log entry is missing, or a snapshot payload
// omitted the message. Messages in corrupt records are kept, because the records may still be repaired. "dropped" says
// whether the replica has ever dropped bodies on its leader's word (see fullFollower).
func (f *fsm) settleBodiless(ctx context.Context, dropped bool) ([]queue.Command, error) {
	f.mu.Lock()
	last, awaited := f.last, f.awaited.entries
	f.mu.Unlock()
	lost := make(map[uint64][]uint32, len(awaited))
	for _, index := range awaited {
		switch _, _, err := f.entries.Payload(index); {
		case errors.Is(err, raft.ErrLogNotFound):
			lost[index] = nil
		case err != nil && !errors.Is(err, log.ErrCorruptRecord):
			return nil, err
		}
	}
	for w := (window{next: 1, last: last}); (dropped || f.entries.Adopted()) && w.more(); {
		var live []liveEntry
		f.locked(func(s *queue.State) {
			w.visit(s, func(index uint64, ordinals []uint32) {
				if _, gone := lost[index]; !gone {
					live = append(live, liveEntry{index, slices.Clone(ordinals)})
				}
			})
		})
		for _, e := range live {
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			batch, _, err := f.entries.Payload(e.index)
			if errors.Is(err, log.ErrCorruptRecord) {
				continue // the repairer handles it
			}
			if dropped && errors.Is(err, raft.ErrLogNotFound) { // compacted after the snapshot was restored
				lost[e.index] = nil
				continue
			}
			if err != nil {
				return nil, err
			}
			out, err := queue.CompactedOrdinals(batch, e.ordinals)
			if err != nil {
				return nil, fmt.Errorf("group %d: entry %d: %w", f.group, e.index, err)
			}
			if len(out) > 0 {
				lost[e.index] = out
			}
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state.Settling(lost), nil
}

// live reports whether an entry has an unsettled message. The caller holds mu.
func (f *fsm) live(index uint64) (found bool) {
	f.state.LiveEntries(index, index, func(uint64, []uint32) bool {
		found = true
		return false
	})
	return found
}

// LiveEntries implements log.Live. Besides entries with unsettled messages, it reports all unapplied entries as live. This keeps compaction
// from dropping the bodies that a resynchronizing replica receives ahead of the snapshot that refers to them.
func (f *fsm) LiveEntries(first, last uint64, yield func(index uint64, ordinals []uint32) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	more := true
	if first <= f.last {
		f.state.LiveEntries(first, min(last, f.last), func(index uint64, ordinals []uint32) bool {
			more = yield(index, ordinals)
			return more
		})
	}
	for index := max(first, f.last+1); more && index <= last; index++ {
		more = yield(index, nil)
	}
}

// A snapshot consists of a magic number, a version, the last applied index and the length-prefixed state (encoded by broker/queue). It has
// no message bodies. The bodies stay in the log of the node that took the snapshot.
const (
	snapshotMagic = "WGS\x02"
	snapshotHead  = len(snapshotMagic) + 16
	maxStateBytes = 1 << 32
)

var errSnapshot = errors.New("unreadable snapshot")

// Snapshot takes a cheap copy-on-write view of the state. Persist encodes that view while new entries are being applied.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.halted != nil {
		return nil, f.halted // refuse, because Raft would label the snapshot with an index that the halted state never applied
	}
	return &snapshot{fsm: f, frozen: f.state.StartSnapshot(), last: f.last, at: f.growth.now()}, nil
}

// Restore replaces the state with a snapshot. It checks that the bodies are present, but does not read them.
func (f *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	f.restoreErr = f.restore(r)
	if errors.Is(f.restoreErr, level.ErrUnknown) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.halt(f.restoreErr)
	}
	return f.restoreErr
}

func (f *fsm) restore(r io.Reader) error {
	state, last, size, err := readSnapshot(r)
	if err != nil {
		return fmt.Errorf("group %d: %w", f.group, err)
	}
	var missing []uint64
	for w := (window{next: 1, last: last}); w.more(); {
		w.visit(state, func(index uint64, _ []uint32) {
			if !f.entries.Has(index) {
				missing = append(missing, index)
			}
		})
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(missing) > 0 && f.awaited.settledBy <= last {
		return fmt.Errorf("group %d: %w: the log is missing required entry %d and %d more",
			f.group, errSnapshot, missing[0], len(missing)-1)
	}
	f.state, f.last, f.awaited.entries = state, last, missing
	f.restoredAt = last
	f.growth.restored(last, size)
	f.streams.Restored(state)
	return f.checkAwaited()
}

// awaitSettlement tolerates missing message bodies until entry settledBy is applied, by which time those messages must be settled.
func (f *fsm) awaitSettlement(settledBy uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if settledBy > f.last {
		f.awaited.settledBy = max(f.awaited.settledBy, settledBy)
	}
}

// awaitOmitted is like awaitSettlement, for the messages that a snapshot payload omitted.
func (f *fsm) awaitOmitted(settledBy uint64) {
	f.awaitSettlement(settledBy)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.awaited.omittedUntil = max(f.awaited.omittedUntil, settledBy)
}

func readSnapshot(r io.Reader) (state *queue.State, last uint64, bytes int, err error) {
	head := make([]byte, snapshotHead)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, 0, 0, fmt.Errorf("%w: %w", errSnapshot, err)
	}
	last = binary.LittleEndian.Uint64(head[len(snapshotMagic):])
	size := binary.LittleEndian.Uint64(head[snapshotHead-8:])
	if string(head[:len(snapshotMagic)]) != snapshotMagic || size > maxStateBytes {
		return nil, 0, 0, fmt.Errorf("%w: invalid header (expected format version 2)", errSnapshot)
	}
	b, err := io.ReadAll(io.LimitReader(r, int64(size)))
	if err != nil {
		return nil, 0, 0, fmt.Errorf("%w: %w", errSnapshot, err)
	}
	if uint64(len(b)) != size {
		return nil, 0, 0, fmt.Errorf("%w: truncated after %d of %d bytes", errSnapshot, len(b), size)
	}
	if state, err = queue.RestoreState(b); err != nil {
		return nil, 0, 0, fmt.Errorf("%w: %w", errSnapshot, err)
	}
	return state, last, len(b), nil
}

// snapshotPart is the approximate number of bytes to encode before releasing the state lock.
const snapshotPart = 64 << 10

type snapshot struct {
	fsm    *fsm
	frozen *queue.Snapshot
	last   uint64
	at     mark
}

// Persist writes the snapshot. Raft truncates the log afterward, so Persist also sets the number of trailing entries to keep.
func (s *snapshot) Persist(sink raft.SnapshotSink) error {
	for more := true; more; {
		s.fsm.locked(func(*queue.State) { more = s.frozen.Encode(snapshotPart) })
	}
	size := s.frozen.Size()
	if err := s.write(sink, size); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return err
	}
	s.fsm.growth.taken(s.at, size)
	return nil
}

func (s *snapshot) write(w io.Writer, size int) error {
	head := binary.LittleEndian.AppendUint64([]byte(snapshotMagic), s.last)
	if _, err := w.Write(binary.LittleEndian.AppendUint64(head, uint64(size))); err != nil {
		return err
	}
	for part := range s.frozen.Parts {
		if _, err := w.Write(part); err != nil {
			return err
		}
	}
	return nil
}

// Release drops the copy-on-write view of the state, even if Persist was never called.
func (s *snapshot) Release() {
	s.fsm.locked(func(*queue.State) { s.frozen.End() })
}
