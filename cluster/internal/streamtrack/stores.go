package streamtrack

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
	pb "github.com/warrenmq/warren/proto"
)

const (
	// maxBatch limits the changes in one log entry.
	maxBatch = 2048
	// maxStreamBacklog and maxBacklog limit the unfinished changes of one stream and of the node. Further names fail.
	maxStreamBacklog = queue.MaxStoredOffsets + maxBatch
	maxBacklog       = 1 << 16

	// storeTimeout is how long a change is retried. A much later change could undo the progress that its consumer has made on another node.
	storeTimeout = 30 * time.Second
	// commitTimeout limits one attempt. It outlasts the pause that a backup causes.
	commitTimeout = 5 * time.Second
	// failureLogInterval is the shortest time between two log lines about failed stores.
	failureLogInterval = 10 * time.Second
)

var (
	errBacklog   = fmt.Errorf("%w: too many offsets are waiting to be stored", leader.ErrUnavailable)
	errTableFull = fmt.Errorf("%w: a stream stores at most %d offsets; delete those of unused names", leader.ErrStreamLimit, queue.MaxStoredOffsets)
	errName      = fmt.Errorf("%w: a name must have 1 to %d bytes", leader.ErrStreamLimit, queue.MaxStreamName)
)

// stores sends this node's changes to stored offsets. Each queue group has one batch in flight, and at most one per leader.GatherInterval.
// An unsent store is replaced by the next one of the same name.
//
// The leader refuses an attempt that a later one has overtaken, or that was addressed to an earlier leader. A retry therefore cannot
// overwrite this node's newer offset.
type stores struct {
	client  *client
	workers *workers

	failures   atomic.Uint64
	lastLogged atomic.Pointer[time.Time]

	mu      sync.Mutex
	queued  map[uint64][]*batch // unsent batches, by queue group; a key is present while that group's sender runs
	unsent  map[offsetKey]*change
	streams map[queue.ID]*streamBacklog
	backlog shares
}

type offsetKey struct {
	queue queue.ID
	name  string
}

// change stores or deletes an offset.
type change struct {
	offsetKey
	vhost  string
	offset uint64
	delete bool
	done   func(error) // may be nil
	batch  *batch

	// The result, which is set before done is called.
	found bool
	err   error
}

type batch struct {
	changes  []*change
	deadline time.Time
	finished chan struct{}
	then     []func() // called when the batch has finished
}

// streamBacklog describes a stream's unfinished changes.
type streamBacklog struct {
	group   uint64
	changes int
	last    *batch
}

func newStores(c *client, w *workers) *stores {
	return &stores{
		client: c, workers: w,
		queued: make(map[uint64][]*batch), unsent: make(map[offsetKey]*change), streams: make(map[queue.ID]*streamBacklog),
	}
}

func (s *stores) store(key offsetKey, offset uint64, done func(error)) {
	replaced, ok := s.replace(key, offset, done)
	if !ok {
		s.submit(&change{offsetKey: key, offset: offset, done: done})
	} else if replaced != nil {
		replaced(nil)
	}
}

// replace overwrites an unsent store, and returns the callback of that store.
func (s *stores) replace(key offsetKey, offset uint64, done func(error)) (replaced func(error), ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.unsent[key]
	if c == nil || c.delete {
		return nil, false
	}
	replaced, c.offset, c.done = c.done, offset, done
	c.batch.deadline = time.Now().Add(storeTimeout)
	return replaced, true
}

func (s *stores) submit(c *change) {
	if err := s.enqueue(c); err != nil { // once c is queued, only the sender may use its result
		c.err = err
		s.complete(c)
	}
}

func (s *stores) enqueue(c *change) error {
	if c.name == "" || len(c.name) > queue.MaxStreamName {
		return errName
	}
	group, err := s.client.groupOf(c.queue)
	if err != nil {
		return err
	}
	c.vhost = s.client.cfg.VHost(c.queue)
	s.mu.Lock()
	defer s.mu.Unlock()
	stream := s.streams[c.queue]
	if (stream != nil && stream.changes >= maxStreamBacklog) || !s.backlog.take(c.vhost, maxBacklog) {
		return errBacklog
	}
	batches, sending := s.queued[group]
	if !sending {
		sending = s.workers.start(func(ctx context.Context) { s.sendQueued(ctx, group) })
	}
	if !sending {
		s.backlog.release(c.vhost)
		return errStopping
	}
	if len(batches) == 0 || len(batches[len(batches)-1].changes) == maxBatch {
		batches = append(batches, &batch{finished: make(chan struct{})})
	}
	if stream == nil {
		stream = &streamBacklog{group: group}
	}
	b := batches[len(batches)-1]
	b.changes, b.deadline = append(b.changes, c), time.Now().Add(storeTimeout)
	c.batch, stream.last = b, b
	s.queued[group], s.unsent[c.offsetKey], s.streams[c.queue] = batches, c, stream
	stream.changes++
	return nil
}

func (s *stores) sendQueued(ctx context.Context, group uint64) {
	for b := s.take(group); b != nil; b = s.take(group) {
		began := time.Now()
		s.send(ctx, group, b)
		s.finish(b)
		wait.Sleep(ctx, leader.GatherInterval-time.Since(began))
	}
}

// take removes a group's next batch. If there is none, the sender must exit.
func (s *stores) take(group uint64) *batch {
	s.mu.Lock()
	defer s.mu.Unlock()
	batches := s.queued[group]
	if len(batches) == 0 {
		delete(s.queued, group)
		return nil
	}
	b := batches[0]
	batches[0], s.queued[group] = nil, batches[1:]
	for _, c := range b.changes {
		if s.unsent[c.offsetKey] == c {
			delete(s.unsent, c.offsetKey)
		}
	}
	return b
}

// send sets the result of each change. If a stream was declared a moment ago, it adds the stream to its group and tries again.
func (s *stores) send(ctx context.Context, group uint64, b *batch) {
	ctx, cancel := context.WithDeadline(ctx, b.deadline)
	defer cancel()
	s.commit(ctx, group, b.changes)
	var again []*change
	created := make(map[queue.ID]error)
	for _, c := range b.changes {
		if !errors.Is(c.err, leader.ErrNoQueue) {
			continue
		}
		if _, tried := created[c.queue]; !tried {
			created[c.queue] = s.client.cfg.Create(ctx, c.queue)
		}
		c.err = created[c.queue]
		if c.err == nil {
			again = append(again, c)
		}
	}
	if len(again) > 0 {
		s.commit(ctx, group, again)
	}
}

func (s *stores) commit(ctx context.Context, group uint64, changes []*change) {
	list := make([]*pb.TrackingChange, len(changes))
	for i, c := range changes {
		list[i] = &pb.TrackingChange{Queue: uint64(c.queue), Name: []byte(c.name), Offset: c.offset, Delete: c.delete}
	}
	reply, err := s.client.call(ctx, group, commitTimeout, func() *pb.TrackingRequest {
		return &pb.TrackingRequest{Request: &pb.TrackingRequest_Store{Store: &pb.TrackingChanges{Number: s.client.numbers.Add(1), Changes: list}}}
	})
	if err == nil && len(reply.Outcomes) != len(changes) {
		err = fmt.Errorf("%w: the leader returned %d results for %d offsets", leader.ErrUnavailable, len(reply.Outcomes), len(changes))
	}
	for i, c := range changes {
		switch {
		case err != nil:
			c.err = err
		case reply.Outcomes[i] == pb.TrackingOutcome_TRACKING_NO_STREAM:
			c.err = leader.ErrNoQueue
		case reply.Outcomes[i] == pb.TrackingOutcome_TRACKING_FULL:
			c.err = errTableFull
		default:
			c.found = reply.Outcomes[i] == pb.TrackingOutcome_TRACKING_APPLIED
		}
	}
}

// finish reports the results before it releases the readers that wait for the batch.
func (s *stores) finish(b *batch) {
	for _, c := range b.changes {
		s.complete(c)
	}
	s.mu.Lock()
	for _, c := range b.changes {
		s.backlog.release(c.vhost)
		stream := s.streams[c.queue]
		stream.changes--
		if stream.changes == 0 {
			delete(s.streams, c.queue)
		}
	}
	s.mu.Unlock()
	close(b.finished)
	for _, f := range b.then {
		f()
	}
}

// complete reports a change's result. A deleted stream needs no offsets, so that result is not a failure.
func (s *stores) complete(c *change) {
	if c.err != nil && !c.delete && !errors.Is(c.err, leader.ErrNoQueue) {
		total, now := s.failures.Add(1), time.Now()
		if last := s.lastLogged.Load(); last == nil || now.Sub(*last) >= failureLogInterval {
			s.lastLogged.Store(&now)
			s.client.cfg.Logger.Warn("cannot store a stream consumer's offset; the consumer may receive messages again",
				"queue", c.queue, "name", c.name[:min(len(c.name), queue.MaxStreamName)], "offset", c.offset, "failures", total, "error", c.err)
		}
	}
	if c.done != nil {
		c.done(c.err)
	}
}

// after calls f once the stream's earlier changes have finished, successfully or not.
func (s *stores) after(q queue.ID, f func()) {
	s.mu.Lock()
	stream := s.streams[q]
	if stream != nil {
		stream.last.then = append(stream.last.then, f)
	}
	s.mu.Unlock()
	if stream == nil {
		f()
	}
}

// await waits until the stream's earlier changes have finished, successfully or not.
func (s *stores) await(ctx context.Context, q queue.ID) error {
	var finished chan struct{}
	s.mu.Lock()
	if stream := s.streams[q]; stream != nil {
		finished = stream.last.finished
	}
	s.mu.Unlock()
	if finished != nil && !wait.On(ctx, finished) {
		return errors.Join(leader.ErrUnavailable, ctx.Err())
	}
	return nil
}

// unfinished counts the unfinished changes of each queue group.
func (s *stores) unfinished() map[uint64]int {
	counts := make(map[uint64]int)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, stream := range s.streams {
		counts[stream.group] += stream.changes
	}
	return counts
}

// shares divides a limit among virtual hosts. Each one can fill three quarters of the room that the others leave, so no single virtual
// host can lock out the rest. The zero value is empty.
type shares struct {
	total   int
	byVHost map[string]int
}

// take counts one item, unless the virtual host has its share of the limit.
func (s *shares) take(vhost string, limit int) bool {
	if s.byVHost[vhost] >= 3*(limit-s.total) {
		return false
	}
	xmaps.Add(&s.byVHost, vhost, 1)
	s.total++
	return true
}

func (s *shares) release(vhost string) {
	s.total--
	xmaps.Add(&s.byVHost, vhost, -1)
}
