package streamread

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// replicaPatience is how long new messages wait for this node's replica. They are then read from another replica.
	replicaPatience = 32 * time.Millisecond
	// firstNoticePause is the initial delay before the commit index is offered again to a replica that had not stored the entry yet.
	firstNoticePause = 250 * time.Microsecond
)

// announcement is a stream's status and the leader that sent it.
type announcement struct {
	leader.StreamStatus
	node string
	term uint64
}

// tail is the immutable state that cursors wait on.
type tail struct {
	end     uint64 // cursors below this sequence number should read
	paused  bool
	changed chan struct{} // closed when the tail is replaced
}

// watch follows the end of one stream for all its cursors on this node. It does no work while the stream does not change.
type watch struct {
	streams *Streams
	group   uint64
	id      queue.ID
	remote  remote
	wake    chan struct{}
	stop    context.CancelFunc
	cursors int // guarded by streams.mu

	committed atomic.Uint64 // latest.Next, for reading without the lock
	tail      atomic.Pointer[tail]

	mu     sync.Mutex // also serializes changes of tail
	latest announcement
}

func newWatch(s *Streams, group uint64, id queue.ID) *watch {
	w := &watch{streams: s, group: group, id: id, wake: make(chan struct{}, 1), stop: func() {}}
	w.remote = remote{cfg: &s.cfg, group: group, id: id}
	w.tail.Store(&tail{changed: make(chan struct{})})
	return w
}

func (w *watch) announce(a announcement) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if a.node != w.latest.node {
		w.remote.preferred.Store(new(a.node))
	}
	w.latest = a
	w.publish(w.tail.Load().end)
	w.committed.Store(a.Next)
	wait.Signal(w.wake)
}

// publish wakes the cursors if the end or the pause has changed. The caller holds mu.
func (w *watch) publish(end uint64) {
	old := w.tail.Load()
	if old.end != end || old.paused != w.latest.Paused {
		w.tail.Store(&tail{end: end, paused: w.latest.Paused, changed: make(chan struct{})})
		close(old.changed)
	}
}

// run wakes the cursors for each announcement, once this node's replica has the messages or has had time to get them.
func (w *watch) run(ctx context.Context) {
	var missed uint64 // the last end that was published before the replica had reached it
	for wait.On(ctx, w.wake) {
		w.mu.Lock()
		a := w.latest
		w.mu.Unlock()
		reached := w.awaitReplica(ctx, a, missed)
		if !reached {
			missed = a.Next
		}
		w.mu.Lock()
		w.publish(a.Next)
		w.mu.Unlock()
	}
}

// awaitReplica reports whether this node's replica has the announced messages. It does not wait for a replica that is still below missed.
func (w *watch) awaitReplica(ctx context.Context, a announcement, missed uint64) bool {
	r, err := w.streams.replica(w.group)
	if err != nil {
		return false
	}
	end := endOf(r, w.id)
	if end >= a.Next || end < missed {
		return end >= a.Next
	}
	ctx, cancel := context.WithTimeout(ctx, replicaPatience)
	defer cancel()
	for pause := firstNoticePause; ctx.Err() == nil; pause *= 2 {
		if r.LearnCommit(ctx, a.term, a.CommitIndex) != nil {
			return false
		}
		reached := w.awaitEnd(ctx, r, a.Next, pause)
		if reached {
			return true
		}
	}
	return false
}

// awaitEnd returns true as soon as the replica has the messages below end, or false after the timeout.
func (w *watch) awaitEnd(ctx context.Context, r Replica, end uint64, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := r.AwaitStream(ctx, w.id, end-1)
	if err != nil {
		<-ctx.Done() // the call fails at once if the replica has not applied the stream's creation yet
	}
	return err == nil
}
