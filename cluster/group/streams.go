package group

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/wait"
)

// streams connects a replica to the node's segment files. The leader's archiver closes a segment, the segmentWriter of each replica copies
// it to a file, and the archiver commits it. The sweeper deletes files that the state no longer lists.
type streams struct {
	group    *Group
	reader   streamfile.Reader
	writer   segmentWriter
	sweeper  sweeper
	repairer *segmentRepairer // nil if repairs are disabled
	wanted   chan struct{}    // signaled when the replica may lack a file that its state lists
	keepers  atomic.Int64     // number of keepFiles calls that are not released

	// changing is held while the writer adds a file, and while the sweeper checks and deletes one. It is taken before the state lock.
	// It is a channel, because virtual time stops while a goroutine waits for a mutex.
	changing chan struct{}
	closed   bool // whether the files may belong to a later replica; guarded by changing
}

func newStreams(g *Group) *streams {
	s := &streams{group: g, reader: noFiles{}, wanted: make(chan struct{}, 1), changing: make(chan struct{}, 1)}
	if g.host.files != nil {
		s.reader = g.host.files
	}
	s.writer.group, s.writer.wake = g, make(chan struct{}, 1)
	s.sweeper.group, s.sweeper.wake = g, make(chan struct{}, 1)
	g.fsm.streams.onSegments = []chan<- struct{}{s.writer.wake, s.sweeper.wake, s.wanted}
	return s
}

// run writes, repairs and deletes the replica's files until ctx ends.
func (s *streams) run(ctx context.Context) {
	if s.group.host.files == nil {
		return
	}
	var parts sync.WaitGroup
	defer parts.Wait()
	parts.Go(func() { s.sweeper.run(ctx) })
	if s.repairer != nil {
		parts.Go(func() { s.repairer.run(ctx) })
	}
	s.writer.run(ctx)
}

// lead closes and commits segments until ctx ends.
func (s *streams) lead(ctx context.Context) {
	if s.group.host.files != nil {
		newArchiver(s.group).run(ctx)
	}
}

// close stops this replica from adding and deleting files.
func (s *streams) close() {
	s.changing <- struct{}{}
	defer func() { <-s.changing }()
	s.closed = true
}

// change calls f with s.changing held, unless the replica is closed.
func (s *streams) change(f func() error) error {
	s.changing <- struct{}{}
	defer func() { <-s.changing }()
	if s.closed {
		return errReplicaStopped
	}
	return f()
}

// keepFiles protects every file that the state lists now or later from deletion, until release is called. Release may be called repeatedly.
func (s *streams) keepFiles() (release func()) {
	s.keepers.Add(1)
	return sync.OnceFunc(func() {
		s.keepers.Add(-1)
		wait.Signal(s.sweeper.wake)
	})
}

// isWriting reports whether the replica is copying the segment that starts at the given sequence number from its log.
func (s *streams) isWriting(stream queue.ID, first uint64) bool {
	current := s.writer.current.Load()
	return current != nil && current.Queue == stream && current.First == first
}

// noFiles is the reader of a host that stores no segment files.
type noFiles struct{}

func (noFiles) Read(streamfile.ID, uint64, *queue.StreamBuffer, int) error {
	return streamfile.ErrMissing
}

func (noFiles) Seek(streamfile.ID, uint64, int64) (uint64, bool, error) {
	return 0, false, streamfile.ErrMissing
}

func (noFiles) Entry(streamfile.ID, uint64) (streamfile.Entry, error) {
	return streamfile.Entry{}, streamfile.ErrMissing
}
