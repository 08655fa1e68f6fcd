package bench

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	streamclient "github.com/warrenmq/warren/internal/broker/stream/client"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// streamCredit is the number of chunks that the broker may send ahead of a consumer.
const streamCredit = 10

// dataSection starts an AMQP 1.0 message that has only a body. The body's length (4 bytes) and the body follow.
const (
	dataSection     = "\x00\x53\x75\xb0"
	dataHeaderBytes = len(dataSection) + 4
)

func (r *run) streamConfig(e endpoint, name string) streamclient.Config {
	return streamclient.Config{URI: e.uri, TLS: r.cfg.TLS, Dialer: amqpclient.DialFunc(r.dial), Name: "warren bench " + name, Timeout: r.cfg.Timeout}
}

// streamAdmin creates and deletes streams. Its requests are not interrupted, because an abandoned one could create a stream after the cleanup.
type streamAdmin struct {
	run    *run
	client *streamclient.Conn
}

func (r *run) connectStreamAdmin(ctx context.Context, e endpoint, name string) (admin, error) {
	client, err := streamclient.Dial(ctx, r.streamConfig(e, name))
	if err != nil {
		return nil, fmt.Errorf("cannot connect to %v: %w%s", e, err, remedy(err))
	}
	return streamAdmin{r, client}, nil
}

func (a streamAdmin) declare(q createdQueue) error {
	r, named := a.run, len(a.run.cfg.QueueNames) > 0
	if named {
		exists, err := a.client.Exists(context.Background(), q.name)
		if exists {
			r.logf("Using existing stream %q.", q.name)
		}
		if exists || err != nil {
			return err
		}
	}
	if r.cfg.Replay {
		return errors.New("--replay reads existing messages, but the stream does not exist; name an existing stream with --queue")
	}
	err := a.client.Create(context.Background(), q.name, nil)
	_, refused := errors.AsType[*streamclient.Error](err)
	if err == nil || (!refused && !named) { // an unanswered request counts too, but only for a name that this run generated
		r.created = append(r.created, q)
	}
	return err
}

func (a streamAdmin) delete(name string) error { return a.client.Delete(context.Background(), name) }
func (a streamAdmin) close()                   { a.client.Close() }

// streamConn is the connection of a publisher or consumer that uses the stream protocol.
type streamConn struct {
	*link
	client *streamclient.Conn
	name   string
	stream string
}

// connectStreamClient connects client i to a node that can serve its stream.
func (r *run) connectStreamClient(ctx context.Context, e endpoint, name string, i int) (err error) {
	c := &streamConn{link: &link{run: r, endpoint: e, ended: make(chan struct{})}, name: name, stream: r.queues[i%len(r.queues)]}
	c.disconnect = c.shutdown
	role, consumerIndex := streamclient.ForPublishing, i-r.cfg.Publishers
	if consumerIndex >= 0 {
		role = streamclient.ForReading
	}
	if c.client, err = streamclient.DialStream(ctx, r.streamConfig(e, name), c.stream, role); err != nil {
		return fmt.Errorf("%s: cannot connect to %v: %w%s", name, e, err, remedy(err))
	}
	if consumerIndex >= 0 {
		r.consumers[consumerIndex] = c.startConsumer()
	} else if r.publishers[i], err = c.startPublisher(ctx); err != nil {
		c.client.Close()
		return fmt.Errorf("%s on %v: %w", name, e, err)
	}
	return nil
}

// serve runs the read loop, which ends only with an error.
func (c *streamConn) serve(loop func() error) {
	c.run.goroutines.Go(func() {
		defer close(c.ended)
		defer c.client.Abort()
		if err := loop(); !c.closing.Load() {
			c.run.fail(fmt.Errorf("%s on %v: %w", c.name, c.endpoint, err))
		}
	})
}

// shutdown always succeeds. Every message has its own confirm, so no result depends on a clean close.
func (c *streamConn) shutdown(wait time.Duration) error {
	defer time.AfterFunc(wait, c.client.Abort).Stop()
	c.closing.Store(true)
	_ = c.client.Shutdown() // after an error, the read loop ends too
	<-c.ended
	return nil
}

func (c *streamConn) startPublisher(ctx context.Context) (*publisher, error) {
	frames, err := c.client.DeclarePublisher(ctx, c.stream)
	if err != nil {
		return nil, err
	}
	message := append(binary.BigEndian.AppendUint32([]byte(dataSection), uint32(len(c.run.body))), c.run.body...)
	capacity := frames.Capacity(len(message))
	if capacity == 0 {
		return nil, fmt.Errorf("--size %d does not fit in a frame; lower it, or raise the broker's stream.frame_max", len(c.run.body))
	}
	p, err := newPublisher(c.link)
	if err != nil {
		return nil, err
	}
	p.batchMax = int64(min(capacity, c.run.cfg.batchSize()))
	p.send = func(n int64, now time.Duration) error {
		for range n {
			p.advance(frames.Add(uint64(p.next+1), message)[dataHeaderBytes:], now) // the publishing ID is the message's tag
		}
		return frames.Flush()
	}
	c.serve(func() error {
		for {
			if err := c.readOutcome(p); err != nil {
				return err
			}
		}
	})
	return p, nil
}

func (c *streamConn) readOutcome(p *publisher) error {
	ids, code, err := c.client.NextOutcome()
	if err != nil {
		return err
	}
	now := c.run.now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(ids) > 0 && slices.Max(ids) > p.lastTag {
		return errNotSent
	}
	var n int64
	for _, id := range ids {
		n += p.settle(id, code == frame.OK, now)
	}
	p.countSettled(n, code == frame.OK, now)
	return nil
}

// startConsumer starts a read loop that first waits for the signal to subscribe.
func (c *streamConn) startConsumer() *subscriber {
	started := make(chan struct{})
	waiting, stopWaiting := context.WithCancel(context.Background())
	c.disconnect = func(wait time.Duration) error {
		c.closing.Store(true)
		stopWaiting()
		return c.shutdown(wait)
	}
	c.serve(func() error {
		select {
		case <-started:
			return c.consume(waiting)
		case <-waiting.Done():
			return waiting.Err()
		}
	})
	return &subscriber{c.link, func() {
		c.run.subscriptions.Add(1)
		close(started)
	}}
}

func (c *streamConn) consume(ctx context.Context) error {
	start := frame.OffsetSpec{Type: frame.OffsetNext}
	if c.run.cfg.Replay {
		start.Type = frame.OffsetFirst
	}
	if err := c.client.Subscribe(ctx, c.stream, start, streamCredit, nil); err != nil {
		return err
	}
	c.run.subscriptions.Add(-1)
	for {
		chunk, err := c.client.NextChunk()
		if err == nil && !c.closing.Load() {
			err = c.count(chunk)
		}
		if err != nil {
			return err
		}
	}
}

// count records a chunk's messages. It counts the messages of a sub-batch without decompressing them.
func (c *streamConn) count(chunk *frame.Deliver) error {
	cfg, s, now := &c.run.cfg, &c.run.stats, c.run.now()
	var entry frame.Entry
	var recognized int64
	for rest, ok := chunk.Data, true; len(rest) > 0; {
		if rest, ok = entry.Cut(rest); !ok {
			return errors.New("protocol error: truncated entry in a chunk")
		}
		if entry.Batch || len(entry.Data) < dataHeaderBytes+stampBytes {
			continue
		}
		if id, due := parseStamp(entry.Data[dataHeaderBytes:]); id == c.run.id {
			recognized++
			s.observe(&s.endToEndLatency, due, now)
		}
	}
	n := int64(chunk.Records)
	if cfg.Publishers == 0 && cfg.Count > 0 {
		excess := s.claimed.Add(n) - cfg.Count
		n -= min(max(excess, 0), n)
	}
	s.count(&s.consumed, n, now)
	s.recognized.Add(recognized)
	return nil
}
