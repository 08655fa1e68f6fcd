package meta

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// barrierEvery is the minimum interval between a node's read barriers. A rejected client request can trigger a barrier, so without this
// limit, clients that retry in a loop could overload the leader.
const barrierEvery = 5 * time.Millisecond

// barriers batches read barriers, which make reads linearizable. Callers that arrive while a barrier is in flight all share the next one.
// They cannot use the one in flight, because it may miss a change made just before their call.
type barriers struct {
	wake chan struct{}

	mu   sync.Mutex
	next *barrier // the next barrier to send, shared by new callers; nil if there are no such callers
}

// barrier is one ReadIndex request to the leader.
type barrier struct {
	done chan struct{} // closed when the barrier completes, after err is set
	err  error
}

func newBarriers() *barriers { return &barriers{wake: make(chan struct{}, 1)} }

func (b *barriers) join() *barrier {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.next == nil {
		b.next = &barrier{done: make(chan struct{})}
		wait.Signal(b.wake)
	}
	return b.next
}

func (b *barriers) take() *barrier {
	b.mu.Lock()
	defer b.mu.Unlock()
	next := b.next
	b.next = nil
	return next
}

// run executes the barriers until ctx ends.
func (b *barriers) run(ctx context.Context, pass func(context.Context) error) {
	for wait.On(ctx, b.wake) {
		next := b.take()
		if next == nil {
			continue
		}
		next.err = pass(ctx)
		close(next.done)
		wait.Sleep(ctx, barrierEvery)
	}
}

// readBarrier makes reads linearizable. It sends read barriers, serves them on the leader, and renews the lease with them.
type readBarrier struct {
	cfg       *Config
	fsm       *fsm
	node      *raftNode
	commits   *barriers // barriers that commit the announced deletions
	deletions *deletions
	grants    *grants
	lease     *Lease

	barriers  *barriers
	index     uint64    // commit index in the leader's latest response; owned by the goroutine of barriers.run
	changedAt time.Time // time of the last change to index; same owner
}

// Current is a read barrier, which makes a following View linearizable. If any node applied a change before the call, this node has applied
// it too when Current returns. Current writes nothing to the log, except for announced deletions. If the leader is unreachable, Current
// returns ErrUnavailable, at the latest when ctx ends.
func (rb *readBarrier) Current(ctx context.Context) error {
	if len(rb.deletions.list()) > 0 {
		return rb.commits.await(ctx) // the new entry follows every committed one, so it serves as the barrier
	}
	return rb.barriers.await(ctx)
}

// await waits for a barrier that starts after the call.
func (b *barriers) await(ctx context.Context) error {
	next := b.join()
	if !wait.On(ctx, next.done) {
		return fmt.Errorf("%w: %w", ErrUnavailable, ctx.Err())
	}
	return next.err
}

// catchUp gets the commit index from the leader, waits until this node has applied that index, and extends the lease.
func (rb *readBarrier) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, rb.cfg.ApplyTimeout)
	defer cancel()
	var err error
	for ctx.Err() == nil {
		holder, sent := rb.leaseHolder(), time.Now()
		declined := rb.declinesLease()
		if declined {
			holder = ""
		}
		var index uint64
		if index, err = rb.requestReadIndex(ctx, holder); err != nil {
			wait.Sleep(ctx, retryPause)
			rb.lease.leaderFailed(time.Since(sent))
			continue
		}
		rb.lease.leaderResponded()
		if index != rb.index {
			rb.index, rb.changedAt = index, time.Now()
		}
		if rb.fsm.progress.await(ctx, index) < index {
			break
		}
		if holder != "" && rb.node.registered() {
			rb.lease.extend(sent)
		} else if declined && rb.node.registered() {
			rb.lease.coverUntil(sent) // a barrier without a lease still covers the requests that arrived before it
		}
		rb.lease.declined.Store(declined)
		return nil
	}
	switch {
	case err == nil:
		return fmt.Errorf("%w: this node has not caught up with the meta group leader (%w)", ErrUnavailable, ctx.Err())
	case errors.Is(err, ErrUnavailable):
		return fmt.Errorf("%w (%w)", err, ctx.Err())
	}
	return fmt.Errorf("%w: %w (%w)", ErrUnavailable, err, ctx.Err())
}

// leaseHolder returns this node's ID if it may request a lease. It returns "" in two cases:
//
// The node is not registered. Changes would not wait for it, so its lease would guarantee nothing.
//
// The node has not caught up to the last barrier, as in a disk stall. It could not use a lease, yet every change would wait for it.
func (rb *readBarrier) leaseHolder() string {
	if !rb.node.registered() || rb.fsm.progress.now() < rb.index {
		return ""
	}
	return rb.cfg.Self.ID
}

// requestReadIndex gets the commit index from the leader, which may be this node.
func (rb *readBarrier) requestReadIndex(ctx context.Context, leaseHolder string) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	leader := rb.node.Leader()
	switch leader {
	case "":
		return 0, ErrNoQuorum
	case rb.cfg.Self.ID:
		return rb.readIndex(ctx, leaseHolder)
	}
	conn, err := rb.cfg.Conns.Conn(leader)
	if err != nil {
		return 0, err
	}
	go rb.node.cancelWhenDeposed(ctx, cancel, leader)
	resp, err := pb.NewMetaClient(conn).ReadIndex(ctx, &pb.MetaReadIndexRequest{LeaseHolder: leaseHolder})
	return resp.GetIndex(), err
}

// readIndex serves a read barrier on the leader and records the lease granted to leaseHolder.
func (rb *readBarrier) readIndex(ctx context.Context, leaseHolder string) (uint64, error) {
	r, term, err := rb.node.leaderTerm()
	if err != nil {
		return 0, err
	}
	rb.grants.record(term, leaseHolder)
	index, err := rb.committedIndex(ctx)
	if err == nil && r.CurrentTerm() != term {
		return 0, errNotLeader
	}
	return index, err
}

// committedIndex returns the index of the last committed state change. It makes two checks. First, the leader must have committed an entry
// in its own term, which ensures that it knows all earlier commits. Second, a majority must still follow the leader.
//
// The second check cannot use hashicorp/raft's VerifyLeader. That call may hang forever if Raft shuts down.
func (rb *readBarrier) committedIndex(ctx context.Context) (uint64, error) {
	r, err := rb.node.leads()
	if err != nil {
		return 0, err
	}
	term, index := r.CurrentTerm(), r.CommitIndex()
	committedTerm, err := rb.committedTerm(index)
	if err != nil {
		return 0, fmt.Errorf("read the term of entry %d: %w", index, err)
	}
	if committedTerm != term {
		return 0, errNotLeader // the leader has not committed an entry in its term yet
	}
	if err := rb.verifyTerm(ctx, r, term); err != nil {
		return 0, err
	}
	return rb.lastChange(index), nil
}

// committedTerm returns the term of the committed entry at index. Compaction deletes even the last committed entry if enough uncommitted
// entries follow it. In that case, the term comes from the snapshot that ends with the entry.
func (rb *readBarrier) committedTerm(index uint64) (uint64, error) {
	var e raft.Log
	err := rb.cfg.Stores.Log.GetLog(index, &e)
	if !errors.Is(err, raft.ErrLogNotFound) {
		return e.Term, err
	}
	snapshots, err := rb.cfg.Stores.Snapshots.List()
	if err != nil {
		return 0, fmt.Errorf("list snapshots: %w", err)
	}
	for _, s := range snapshots {
		if s.Index == index {
			return s.Term, nil
		}
	}
	return 0, raft.ErrLogNotFound
}

// verifyTerm returns an error unless a majority of the voters is still in the given term. Success proves that no newer leader was elected
// before the call, because an election would have moved at least one of those voters to a later term.
func (rb *readBarrier) verifyTerm(ctx context.Context, r *raft.Raft, term uint64) error {
	conf := r.GetConfiguration()
	if err := conf.Error(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	terms := make(chan uint64, len(conf.Configuration().Servers))
	voters := 0
	for _, s := range conf.Configuration().Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if s.ID == raft.ServerID(rb.cfg.Self.ID) {
			terms <- r.CurrentTerm()
			continue
		}
		go func() { terms <- rb.termOf(ctx, string(s.ID)) }()
	}
	agree := 0
	for range voters {
		select {
		case t := <-terms:
			if t == term {
				agree++
			}
		case <-ctx.Done():
			return ctx.Err()
		}
		if agree > voters/2 {
			return nil
		}
	}
	return errNotLeader
}

// termOf returns another node's current term, or 0 if the request fails.
func (rb *readBarrier) termOf(ctx context.Context, id string) uint64 {
	conn, err := rb.cfg.Conns.Conn(id)
	if err != nil {
		return 0
	}
	resp, err := pb.NewMetaClient(conn).Term(ctx, &pb.MetaTermRequest{})
	if err != nil {
		return 0
	}
	return resp.GetTerm()
}

// lastChange returns the index of the last command entry at or before index. A read barrier needs to wait only for that entry, because
// later ones, such as no-ops, change no state. Waiting for them would also be slow: the leader sends no commit notice for them,
// so followers apply them late.
func (rb *readBarrier) lastChange(index uint64) uint64 {
	var e raft.Log
	for applied := rb.fsm.changed.Load(); index > applied; index-- {
		if err := rb.cfg.Stores.Log.GetLog(index, &e); err != nil {
			return rb.fsm.changed.Load() // a snapshot covers the entry, so it has been applied, possibly after this loop began
		}
		if e.Type == raft.LogCommand {
			break
		}
	}
	return index
}

// Lease returns this node's metadata lease.
func (rb *readBarrier) Lease() *Lease { return rb.lease }

// quietTime is how long the metadata must stay unchanged before a slow node requests a lease again.
const quietTime = 10 * time.Second

// declinesLease reports whether this node should work without a lease. Every change waits for all lease holders, so a slow node declines
// the lease while the metadata is changing. That node's clients wait for read barriers instead. Only the read barrier goroutine may call
// declinesLease.
func (rb *readBarrier) declinesLease() bool {
	return rb.cfg.slow(rb.cfg.Self.ID) && rb.node.Leader() != rb.cfg.Self.ID && time.Since(rb.changedAt) < quietTime
}
