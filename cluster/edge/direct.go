package edge

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/grpc"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/cluster/internal/streamread"
	"github.com/warrenmq/warren/internal/broker/consume"
	"github.com/warrenmq/warren/internal/defaults"
	"github.com/warrenmq/warren/internal/inflight"
	"github.com/warrenmq/warren/internal/wait"
)

// This file is the edge's side of the direct consumers that leader/direct.go describes.

// StreamReplica is this node's replica of a queue group.
type StreamReplica = streamread.Replica

// StreamConfig configures how an Edge reads streams. If Level is set, Replica and Name are required.
type StreamConfig struct {
	// Level returns the cluster level. From level 4, all nodes support direct consumers.
	Level func() uint64
	// Replica returns this node's replica of a group.
	Replica func(group uint64) (StreamReplica, bool)
	// Name returns a stream's name.
	Name func(queue.ID) (string, bool)
	// Clock is the cluster time, for filters.
	Clock leader.TimeSource
	// Filters counts the work of consumer filters. It may be nil.
	Filters *stats.Filtered
}

var (
	errReaderClosed = errors.New("the stream reader is closed")
	errNoDirectRead = errors.New("reading a stream from its replicas requires cluster level 4; upgrade all nodes")
)

func (e *Edge) newStreams() *streamread.Streams {
	cfg := streamread.Config{
		Self: e.cfg.Self.Node, Replica: e.cfg.Streams.Replica, Replicas: e.cfg.Replicas, Memory: e.cfg.Memory, VHostOf: e.cfg.VHostOf,
		Conn: func(node string) (*grpc.ClientConn, error) { return e.cfg.Conns.Conn(node) }, Go: e.spawn, Logger: e.logger,
	}
	defaults.Set(&cfg.Replica, func(uint64) (StreamReplica, bool) { return nil, false })
	defaults.Set(&cfg.VHostOf, func(queue.ID) string { return "" })
	return streamread.New(cfg)
}

// spawn is like start, for a caller that does not hold mu. It fails unless Run is active.
func (e *Edge) spawn(run func(context.Context)) (context.CancelFunc, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.ctx == nil || e.ended {
		return nil, errors.Join(leader.ErrUnavailable, errEnded)
	}
	return e.start(run), nil
}

func (e *Edge) readsReplicas() bool {
	return e.cfg.Streams.Level != nil && e.cfg.Streams.Level() >= level.Fourth
}

// directRead is the state of a subscription that reads a stream from its replicas.
type directRead struct {
	cursor *streamread.Cursor
	wake   chan struct{} // signals a change of the credit, the drains or the memory
	// seek is the search for the start, if it had to wait for the object store. Only the goroutine that reads may use it.
	seek func(context.Context) error

	// guarded by attachment.mu
	stopPump   context.CancelFunc // nil without a streamPump
	drain      *drainTarget       // set when the leader has responded to the oldest drain request
	delivered  int                // deliveries since the last report
	acked      int                // acknowledgements since the last report
	unreported bool               // the position or the counts have changed since the last report
	listed     bool               // the subscription is in attachment.advanced
}

func (d *directRead) signal() { wait.Signal(d.wake) }

// finishSeek completes a search for the start that has been postponed.
func (d *directRead) finishSeek(ctx context.Context) error {
	if d.seek == nil {
		return nil
	}
	err := d.seek(ctx)
	if err == nil {
		d.seek = nil
	}
	return err
}

// stop ends the reading. It does nothing if d is nil. The caller holds attachment.mu.
func (d *directRead) stop(cause error) {
	if d == nil {
		return
	}
	d.cursor.Close(cause)
	if d.stopPump != nil {
		d.stopPump()
	}
}

// subscribeDirect registers a direct consumer at the stream's leader, and positions its cursor.
func (e *Edge) subscribeDirect(
	ctx context.Context, id queue.ID, c leader.Consumer, m *inflight.Holder, sink consume.Sink,
) (*Subscription, error) {
	t, ok := e.target(id)
	if !ok {
		return nil, leader.ErrNoQueue
	}
	start := c.Start
	if start.From == leader.FromTime { // the search may read a file, so it must not run on the engine's goroutine
		c.Start = leader.Start{From: leader.FromNext}
	}
	for tries := 0; ; tries++ {
		cursor, err := e.streams.Open(t.Group, id)
		if err != nil {
			return nil, err
		}
		direct := &directRead{cursor: cursor, wake: make(chan struct{}, 1)}
		h, err := e.subscribe(ctx, &subscription{queue: id, consumer: c, memory: m, sink: sink, direct: direct})
		if err == nil {
			return h.positioned(ctx, start, c.SeekLater)
		}
		cursor.Close(err)
		if !errors.Is(err, leader.ErrUnavailable) || !pause(ctx, tries) { // a leader without its Raft lease cannot tell where the stream ends
			return nil, err
		}
	}
}

// positioned moves a new direct consumer to its start. It releases the consumer if that fails. With seekLater, it leaves a search that
// must wait for the object store to finishSeek, because the caller holds up the client's connection.
func (h *Subscription) positioned(ctx context.Context, start leader.Start, seekLater bool) (*Subscription, error) {
	cursor, next := h.s.direct.cursor, h.NextSeq()
	cursor.SetPosition(next)
	if start.From != leader.FromTime {
		return h, nil
	}
	seek := func(ctx context.Context) error { return cursor.SeekTime(ctx, start.At, next) }
	var err error
	if !seekLater {
		err = seek(ctx)
	} else if err = cursor.TrySeekTime(ctx, start.At, next); errors.Is(err, streamread.ErrSlowSeek) {
		h.s.direct.seek, err = seek, nil
	}
	if err != nil {
		h.Release(leader.Interrupt)
		return nil, err
	}
	h.s.lock()
	defer h.s.a.mu.Unlock()
	h.s.advance(cursor.Position(), 0)
	return h, nil
}

// advance records a direct consumer's position and deliveries. The first change after a quiet interval is reported to the leader at once,
// and later ones with each ping. The caller holds a.mu.
func (s *subscription) advance(next uint64, delivered int) {
	d := s.direct
	s.next = next
	d.delivered += delivered
	d.unreported = true
	if !d.listed {
		d.listed = true
		s.a.advanced = append(s.a.advanced, s)
		s.a.queue(s, true)
	}
}

// appendProgress appends the report of a direct consumer that has advanced. The caller holds a.mu.
func (s *subscription) appendProgress(requests []leader.Request) []leader.Request {
	d := s.direct
	if d == nil || !d.unreported {
		return requests
	}
	report := leader.Progress{Sub: s.id, Next: s.next, Delivered: d.delivered, Acked: d.acked}
	d.delivered, d.acked, d.unreported = 0, 0, false
	return append(requests, report)
}

// appendProgress appends the reports of all direct consumers that have advanced. They are sent with the periodic ping.
func (a *attachment) appendProgress(requests []leader.Request) []leader.Request {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.advanced = slices.DeleteFunc(a.advanced, func(s *subscription) bool {
		s.direct.listed = s.direct.unreported
		requests = s.appendProgress(requests)
		return !s.direct.listed
	})
	return requests
}
