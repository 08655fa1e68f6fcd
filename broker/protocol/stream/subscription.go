package stream

import (
	"context"
	"errors"
	"math"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/stream/frame"
	"github.com/warrenmq/warren/internal/wait"
)

// holdTime limits how long encoded chunks wait for credit. They are then dropped, and read again later.
const holdTime = time.Second

// javaScriptStartDelay separates the response to Subscribe from the first chunk. If the JavaScript client reads both at once, it calls the
// message handler before declareConsumer has returned, and a handler that uses its consumer throws. RabbitMQ is slower to start delivering.
const javaScriptStartDelay = 20 * time.Millisecond

var (
	errStopped = errors.New("the subscription has been removed")
	errHeld    = errors.New("no credit within the hold time")
)

// subscription sends a stream to the client. Its goroutine reads and encodes some chunks, and waits until they are written before it reads
// more. A client that does not read its socket therefore holds the memory of one read.
type subscription struct {
	// Constant once the goroutine runs.
	c          *conn
	id         uint8
	stream     *core.StreamSubscription
	subscribed frame.OffsetSpec
	properties map[string]string
	member     *member // nil unless the subscription is a single active consumer
	cancel     context.CancelFunc

	// Used only by the subscription's goroutine.
	chunks  chunkEncoder
	parts   [][]byte // of the current write
	wanted  uint64   // the offset that the client asked for, or 0
	written chan struct{}

	credit    credit
	consumed  atomic.Uint64
	next, end atomic.Uint64 // sequence numbers, for listings
	failed    atomic.Bool   // the connection's goroutine must drop the stream

	mu      sync.Mutex
	stopped bool // nothing more may be sent, because the client can give the ID to another subscription
}

func newSubscription(c *conn, stream *core.StreamSubscription, m *frame.Subscribe) *subscription {
	s := &subscription{
		c: c, id: m.Subscription, stream: stream, subscribed: m.Start, properties: m.Properties,
		written: make(chan struct{}, 1),
	}
	s.chunks.filter = newValueFilter(m.Properties)
	// The JavaScript client decodes a chunk by its first entry, and silently drops the entries after a sub-batch.
	s.chunks.limits = chunkLimits{int(c.client.Info.FrameMax), isJavaScriptClient(c.client.Info.ClientProperties)}
	s.credit.init(int(m.Credit))
	s.noteStart(m.Start)
	return s
}

// noteStart must follow each move to a start position. As in RabbitMQ, an offset starts with the whole chunk that contains it, and the
// client drops the earlier messages. Clients drop nothing for other kinds of start.
func (s *subscription) noteStart(spec frame.OffsetSpec) {
	s.wanted, s.chunks.from = spec.Offset, s.stream.Position()
	if spec.Type == frame.OffsetAbsolute {
		s.chunks.from = 0
	}
	s.notePosition()
}

func (s *subscription) run(ctx context.Context) {
	defer s.stream.Finish()
	var err error
	if s.member != nil {
		err = s.member.run(ctx)
	} else if !isJavaScriptClient(s.c.client.Info.ClientProperties) || wait.Sleep(ctx, javaScriptStartDelay) {
		err = s.deliver(ctx)
	}
	if ctx.Err() != nil || err == errStopped {
		return
	}
	if !errors.Is(err, leader.ErrNoQueue) {
		s.c.server.refusals.Log(s.c.client.Logger(), "stream subscription failed", "stream", s.stream.Queue.Name, "error", err)
	}
	s.failed.Store(true)
	s.c.client.Wake()
}

// stop does not wait for the goroutine, which may be waiting for a client that is not reading.
func (s *subscription) stop() {
	s.cancel()
	s.mu.Lock()
	s.stopped = true
	s.mu.Unlock()
	if s.member != nil {
		s.member.membership.Leave()
	}
	s.stream.Close()
}

// send queues frames unless the subscription has been removed.
func (s *subscription) send(o output, responseBytes int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped || !s.c.out.writer.Send(o, responseBytes) {
		return errStopped
	}
	return nil
}

// deliver sends chunks until ctx ends or reading fails.
func (s *subscription) deliver(ctx context.Context) error {
	encode := s.encode
	for {
		if err := s.awaitPermit(ctx, nil); err != nil {
			return err
		}
		err := s.stream.ReadWhole(ctx, encode)
		unsent := s.chunks.frames
		if err == nil {
			unsent, err = s.sendChunks(ctx, unsent)
		}
		if err == errHeld {
			s.chunks.from = unsent[0].first + 1
		}
		s.chunks.reset()
		s.stream.Release()
		if err == errHeld {
			err = s.stream.Rewind(ctx, s.chunks.from)
		}
		if err != nil {
			return err
		}
		s.notePosition()
	}
}

func (s *subscription) encode(read *queue.StreamBuffer) (bytes int, borrows bool, err error) {
	header := frame.Deliver{Version: 1, Subscription: s.id}
	if s.c.subscriptions.deliverVersion2.Load() {
		header.Version = 2
	}
	s.end.Store(s.stream.End())
	bytes, err = s.chunks.encode(header, read)
	return bytes, s.chunks.borrows, err
}

// sendChunks writes the frames as credit allows, and returns those that it did not write.
func (s *subscription) sendChunks(ctx context.Context, frames []encodedChunk) ([]encodedChunk, error) {
	if len(frames) == 0 {
		runtime.Gosched() // a filter can skip a long backlog without ever blocking
	}
	var timeout <-chan time.Time
	for len(frames) > 0 {
		if err := s.awaitPermit(ctx, &timeout); err != nil {
			return frames, err
		}
		n, records := 0, 0
		for n < len(frames) && s.credit.take(s.isFree(frames[n].next())) {
			records += int(frames[n].records)
			n++
		}
		if n == 0 {
			continue
		}
		if err := s.write(frames[:n]); err != nil {
			return frames, err
		}
		s.stream.Delivered(records)
		s.consumed.Add(uint64(records))
		s.next.Store(frames[n-1].next() + 1)
		frames = frames[n:]
	}
	return nil, nil
}

func (s *subscription) write(frames []encodedChunk) error {
	s.parts = s.chunks.appendParts(s.parts[:0], frames)
	if err := s.send(output{parts: s.parts, written: s.written}, 0); err != nil {
		return err
	}
	select {
	case <-s.written:
		clear(s.parts)
		return nil
	case <-s.c.subscriptions.closing:
		s.chunks.buffer, s.parts = nil, nil // the writer may still use the memory
		s.stream.Abandon()
		return errStopped
	}
}

// awaitPermit waits until the subscription has credit and, in a group, is certain to be the only active member. If timeout is not nil, the
// waits that share it end with errHeld after holdTime.
func (s *subscription) awaitPermit(ctx context.Context, timeout *<-chan time.Time) error {
	for ctx.Err() == nil {
		permitted, changed := s.credit.available()
		if permitted && s.member != nil {
			permitted, changed = s.member.membership.MayDeliver()
		}
		if permitted {
			return nil
		}
		var expired <-chan time.Time
		if timeout != nil {
			if *timeout == nil {
				*timeout = time.After(holdTime)
			}
			expired = *timeout
		}
		select {
		case <-changed:
		case <-expired:
			return errHeld
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

func (s *subscription) notePosition() {
	s.next.Store(s.stream.Position())
	s.end.Store(s.stream.End())
}

func (s *subscription) describe() core.StreamSubscriptionInfo {
	next := max(s.next.Load(), 1)
	return core.StreamSubscriptionInfo{
		ID: s.id, Stream: s.stream.Queue.Name, Queue: s.stream.Queue.ID, Properties: s.properties, SingleActive: s.member != nil, Active: s.stream.Active(),
		Credits: s.credit.count(), Consumed: s.consumed.Load(), Next: next - 1, Lag: max(s.end.Load(), next) - next,
	}
}

// credit counts the chunks that a subscription may still send. It is safe for concurrent use.
type credit struct {
	added chan struct{}

	mu     sync.Mutex
	chunks int
}

func (c *credit) init(chunks int) { c.added, c.chunks = make(chan struct{}, 1), chunks }

func (c *credit) add(chunks int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.chunks = min(max(c.chunks+chunks, 0), math.MaxInt32)
	wait.Signal(c.added)
}

// isFree reports whether the chunk that ends before the offset next costs no credit. A subscription that asks for an offset past the end
// starts at the end, so it gets chunks that lie before that offset. The Go client returns no credit for such a chunk, and would stall.
func (s *subscription) isFree(next uint64) bool {
	return next <= s.wanted && s.c.client.Info.ClientProperties["platform"] == "Golang"
}

// take reports whether a chunk may be sent, and charges for it unless it is free.
func (c *credit) take(free bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.chunks == 0:
		return false
	case !free:
		c.chunks--
	}
	return true
}

// available reports whether there is credit. The channel is signaled when credit is added.
func (c *credit) available() (bool, <-chan struct{}) { return c.count() > 0, c.added }

func (c *credit) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.chunks
}

// valueFilter selects messages by their filter value. The comparison is exact, so there is no Bloom filter and no false match.
type valueFilter struct {
	values     map[string]bool
	unfiltered bool // also select messages without a value
}

// newValueFilter returns nil if the subscription's properties have no filter.
func newValueFilter(properties map[string]string) *valueFilter {
	f := &valueFilter{values: make(map[string]bool), unfiltered: properties[matchUnfilteredProperty] == "true"}
	for key, value := range properties {
		if strings.HasPrefix(key, "filter.") {
			f.values[value] = true
		}
	}
	if len(f.values) == 0 {
		return nil
	}
	return f
}

func (f *valueFilter) matches(value []byte) bool {
	return f.values[string(value)] || (f.unfiltered && len(value) == 0)
}
