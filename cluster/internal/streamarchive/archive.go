// Package streamarchive moves the older messages of streams from a queue group's log to segment files, and takes care of those files.
// Package streamfile has their format.
//
// A Node holds what a node's replicas share. Each replica has an Archive, which reaches the replica through the Group interface:
//
//   - The leader's archiver closes a segment, and commits it once a majority has the same file (archiver.go, headers.go).
//   - The writer of each replica copies a closed segment from the log to a file (writer.go).
//   - The sweeper deletes the files that the state no longer lists, or sets them aside (sweeper.go; release.go for a removed replica).
//   - The Repairer replaces missing and corrupt files, and scrubs the others (repair.go, salvage.go).
//   - Without an intact copy, readers wait (unavailable.go) until the file is back (watch.go) or its messages are given up (giveup.go).
//   - The leader checks who has which files before it promotes or removes a member, or transfers leadership (copies.go).
//   - A forced recovery commits files again (recovery.go).
//
// Tiered streams move their older files to an object store (tiering.go):
//
//   - The leader's offloader uploads and verifies them (offloader.go), and each replica's evictor then deletes its copy (evictor.go).
//   - The leader deletes the objects of removed messages (object_deleter.go), and compares the store with its state (object_auditor.go).
//   - The leader recalls a segment whose object is damaged (recaller.go), and ends the recall if the object is back (object_repair.go).
//   - The leader keeps a manifest of each stream in the store (manifests.go), and reads the objects to verify them (object_scrubber.go).
//   - Nothing is written or deleted unless StorageConfig.CheckOwner agrees.
//
// Most tests need real groups, so they are in package group.
//
// # Locks
//
// Archive.changing and Repairer.mu are taken before the group's state lock, and before the locks of the streamfile.Store. No lock is taken
// under those of the other parts.
package streamarchive

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/dataloss"
	"github.com/warrenmq/warren/cluster/internal/streamarchive/internal/holds"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
)

// These errors describe the replica.
var (
	ErrStopped = errors.New("the replica has stopped")
	ErrBehind  = errors.New("the replica has not caught up with its leader")
)

// Group is the replica of a queue group that an Archive belongs to.
type Group interface {
	// Locked calls f with the state lock held. ProgressLocked may be called only from f.
	Locked(f func(*queue.State))
	ProgressLocked() Progress
	// AppliedBytes returns the size of the entries that the replica has applied since it was opened.
	AppliedBytes() int64
	// ReadRun appends one chunk with a prefix of a run from the log. It returns how many of the count messages the chunk covers.
	ReadRun(ref queue.Ref, first uint64, count uint32, at int64, into *queue.StreamBuffer, maxBytes int) (uint32, error)
	// Recovering reports whether the replica is the source of a forced recovery that it has yet to complete.
	Recovering() (bool, error)

	Leader() string
	// Leadership reports whether the replica is Raft's leader, and whether it has applied its whole log and serves as the leader.
	Leadership() (elected, serving bool)
	Members() (voters, learners []string)
	HealthyFollowers() []string
	// Responded reports whether a node has responded to this leader. The local node always counts as recent.
	Responded(serverID string) (recently, ever bool)
	// CountReceived counts bytes of fetched files as the replica's progress.
	CountReceived(bytes int)

	Propose(batch []byte, done func([]queue.Result, error))
	// ReadIndex commits a barrier, and returns an index that covers every entry committed before the call. It works only on the leader.
	ReadIndex(ctx context.Context, forFollower bool) (uint64, error)
	// AwaitApplied returns when the replica has applied the entry at index.
	AwaitApplied(ctx context.Context, index uint64) error
	// RequestLoss makes the leader stop its engine, log a loss or a return, and commit it.
	RequestLoss(ctx context.Context, describe func(*queue.State) dataloss.Report) error
}

// Progress describes a replica's state machine.
type Progress struct {
	Applied      uint64 // index of the last applied entry
	Halted       bool   // whether it has stopped for good
	AwaitsBodies bool   // whether the log may lack messages that the state lists, because a later entry removes or archives them
}

// Entries is the part of log.Group that an Archive uses.
type Entries interface {
	raft.LogStore
	StoredSize(index uint64) (size int, ok bool)
	PayloadInto(index uint64, buf []byte) (payload []byte, ok bool)
}

// Replica has the properties of a replica that do not change while it is open.
type Replica struct {
	ID, Epoch uint64 // of the group; Epoch is the recovery epoch
	Entries   Entries
	Events    *Events
	Closed    <-chan struct{}
	Logger    *slog.Logger
	Repairs   bool // whether the replica repairs its data from other replicas

	// GiveUpEntries, if set, does for a queue's log entries what Archive.GiveUp does for segment files.
	GiveUpEntries func(ctx context.Context, id queue.ID, confirm bool) ([]health.UnavailableFile, error)
}

// Archive writes, reads, repairs and deletes the segment files of one replica.
type Archive struct {
	Replica
	Repairer *Repairer // nil if repairs are disabled

	node    *Node
	group   Group
	writer  segmentWriter
	sweeper sweeper
	wanted  chan struct{} // signaled when the replica may lack a file that its state lists
	holds   holds.Set
	evictor evictor
	tiering atomic.Pointer[tiering] // nil unless this replica leads

	// changing is held while the writer adds a file, and while the sweeper checks and deletes one.
	// It is a channel, because virtual time stops while a goroutine waits for a mutex.
	changing chan struct{}
	frozen   bool // whether Close was called, so that the files may belong to a later replica; guarded by changing
}

// NewArchive returns the archive of a replica that is being opened, and has applied no entry yet.
func (n *Node) NewArchive(g Group, r Replica) *Archive {
	a := &Archive{Replica: r, node: n, group: g, wanted: make(chan struct{}, 1), changing: make(chan struct{}, 1)}
	a.writer.archive, a.writer.wake = a, make(chan struct{}, 1)
	a.sweeper.archive, a.sweeper.wake = a, make(chan struct{}, 1)
	a.evictor.archive, a.evictor.wake = a, make(chan struct{}, 1)
	a.Events.onSegments = []chan<- struct{}{a.writer.wake, a.sweeper.wake, a.wanted}
	if n.Files != nil && r.Repairs {
		a.Repairer = &Repairer{archive: a, files: n.Files, checks: make(moveChecks), requests: make(chan *giveUpRequest)}
		a.Repairer.objects = objectFinder{archive: a, known: make(map[streamfile.ID]objectCopy)}
	}
	return a
}

// Run writes, repairs and deletes the replica's files until ctx ends.
func (a *Archive) Run(ctx context.Context) {
	if a.node.Files == nil {
		return
	}
	var parts sync.WaitGroup
	defer parts.Wait()
	parts.Go(func() { a.sweeper.run(ctx) })
	if a.node.objects() != nil {
		parts.Go(func() { a.evictor.run(ctx) })
	}
	if a.Repairer != nil {
		parts.Go(func() { a.Repairer.run(ctx) })
	}
	a.writer.run(ctx)
}

// Lead closes, commits and offloads segments until ctx ends.
func (a *Archive) Lead(ctx context.Context) {
	if a.node.Files == nil {
		return
	}
	var tiering sync.WaitGroup
	defer tiering.Wait()
	tiering.Go(func() { a.leadTiering(ctx) })
	newArchiver(a).run(ctx)
}

// Close stops this replica from adding and deleting files.
func (a *Archive) Close() {
	a.changing <- struct{}{}
	defer func() { <-a.changing }()
	a.frozen = true
}

// change calls f with the changing lock held, unless the replica is closed.
func (a *Archive) change(f func() error) error {
	a.changing <- struct{}{}
	defer func() { <-a.changing }()
	if a.frozen {
		return ErrStopped
	}
	return f()
}

// isWriting reports whether the replica is copying the segment that starts at the given sequence number from its log.
func (a *Archive) isWriting(stream queue.ID, first uint64) bool {
	current := a.writer.current.Load()
	return current != nil && current.Queue == stream && current.First == first
}

// StoredFiles lists the files of the committed segments that this node has. The cost does not depend on the offloaded ones that it lacks.
func (a *Archive) StoredFiles() []streamfile.ID {
	if a.node.Files == nil {
		return nil
	}
	ids := slices.DeleteFunc(a.node.Files.List(a.ID), func(id streamfile.ID) bool { return !a.node.Files.Has(id) })
	a.group.Locked(func(s *queue.State) {
		ids = slices.DeleteFunc(ids, func(id streamfile.ID) bool { return !commitsFile(s, id) })
	})
	return ids
}

// RemoveFile deletes a file although the state lists it. It does nothing while KeepFiles protects the files.
func (a *Archive) RemoveFile(id streamfile.ID) error {
	return a.change(func() error {
		if a.holds.Oldest() != holds.None {
			return nil
		}
		return a.node.Files.Remove(id)
	})
}

// KeepFiles keeps every segment that the state lists now or later readable, until release is called. Release may be called repeatedly.
// A segment that is already offloaded keeps only its object.
func (a *Archive) KeepFiles() (release func()) {
	var remove func()
	a.group.Locked(func(*queue.State) { remove = a.holds.Add(a.group.ProgressLocked().Applied) })
	return sync.OnceFunc(func() {
		remove()
		wait.Signal(a.sweeper.wake)
	})
}

// LacksSpace reports whether the replica lacks the file of a committed segment because the disk has no room for it.
func (a *Archive) LacksSpace() bool { return a.Repairer != nil && a.Repairer.lacksSpace.Load() }

// Incomplete reports whether the replica lacks files, or the disk space for the next one.
func (a *Archive) Incomplete() bool {
	return a.LacksSpace() || a.writer.lacksSpace() || a.MissingSegments() > 0
}

// Read appends about maxBytes of a segment to into, starting at a sequence number. It also reads what was salvaged of a corrupt file.
//
// Read, SeekTime and Entry fall back to the segment's object. They fail with an *objectcache.Pending instead of waiting for it.
func (a *Archive) Read(s *queue.Segment, from uint64, into *queue.StreamBuffer, maxBytes int) error {
	return a.readEither(s, func() error {
		if part, ok := a.salvagedPart(s, from); ok {
			return a.node.Files.Read(part, max(from, part.First), into, maxBytes)
		}
		return a.node.Files.Read(streamfile.IDOf(a.ID, s), from, into, maxBytes)
	}, func(object streamfile.Copy) error { return object.Read(from, into, maxBytes) })
}

// salvagedPart returns the file to read instead of a segment's own, if that one is missing or corrupt.
func (a *Archive) salvagedPart(s *queue.Segment, seq uint64) (part streamfile.ID, ok bool) {
	if a.Repairer == nil || a.node.Files.Has(streamfile.IDOf(a.ID, s)) {
		return part, false
	}
	return a.Repairer.partAt(s, seq)
}

// SeekTime finds a segment's first message that was appended at or after a time, in Unix nanoseconds. It also searches what was salvaged
// of a corrupt file.
func (a *Archive) SeekTime(s *queue.Segment, at int64) (seq uint64, found bool, err error) {
	err = a.readEither(s, func() (err error) {
		seq, found, err = a.node.Files.Seek(streamfile.IDOf(a.ID, s), s.First, at)
		if a.Repairer != nil && streamfile.IsCorruptOrMissing(err) {
			if seq, found = a.Repairer.seekParts(s, at); found {
				return nil
			}
		}
		return err
	}, func(object streamfile.Copy) (err error) {
		seq, found, err = object.Seek(s.First, at)
		return err
	})
	return seq, found, err
}

// Entry reads the entry of a segment that holds a sequence number.
func (a *Archive) Entry(s *queue.Segment, seq uint64) (entry streamfile.Entry, err error) {
	err = a.readEither(s, func() (err error) {
		id, salvaged := a.salvagedPart(s, seq)
		if !salvaged {
			id = streamfile.IDOf(a.ID, s)
		}
		entry, err = a.node.Files.Entry(id, seq)
		return err
	}, func(object streamfile.Copy) (err error) {
		entry, err = a.node.Files.EntryOf(object, seq)
		return err
	})
	return entry, err
}

func (a *Archive) progress() (p Progress) {
	a.group.Locked(func(*queue.State) { p = a.group.ProgressLocked() })
	return p
}

func (a *Archive) voters() []string {
	voters, _ := a.group.Members()
	return voters
}

// Events wakes the goroutines that depend on the state of streams, so that none of them polls. The group's state machine
// owns it, and calls its methods with the state lock held. The zero value is ready for use.
type Events struct {
	readers map[queue.ID]chan struct{} // closed when the stream changes

	onSegments []chan<- struct{} // signaled when a segment is closed, committed, offloaded, recalled or removed
	segments   uint64            // the last result of State.SegmentChanges

	// These fields are nil unless this replica leads.
	archiver  *archiver
	offloader *offloader
}

// Applied is called after a batch of entries.
func (e *Events) Applied(s *queue.State, touched []queue.ID) {
	if len(e.readers) > 0 {
		for _, id := range touched {
			if changed := e.readers[id]; changed != nil {
				close(changed)
				delete(e.readers, id)
			}
		}
	}
	if e.archiver != nil {
		e.archiver.appliedLocked(s, touched)
	}
	if e.offloader != nil {
		e.offloader.appliedLocked(s, touched)
	}
	if e.segments != s.SegmentChanges() {
		e.segmentsChanged(s)
	}
}

// Restored is called after a snapshot has replaced the state.
func (e *Events) Restored(s *queue.State) {
	e.WakeReaders()
	e.segmentsChanged(s)
}

func (e *Events) segmentsChanged(s *queue.State) {
	e.segments = s.SegmentChanges()
	for _, c := range e.onSegments {
		wait.Signal(c)
	}
}

// NextChange returns a channel that is closed when the stream may have changed.
func (e *Events) NextChange(id queue.ID) <-chan struct{} {
	if e.readers[id] == nil {
		xmaps.Put(&e.readers, id, make(chan struct{}))
	}
	return e.readers[id]
}

// WakeReaders closes every channel that NextChange has returned.
func (e *Events) WakeReaders() {
	for _, changed := range e.readers {
		close(changed)
	}
	e.readers = nil
}
