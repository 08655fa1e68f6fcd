package stream

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// updateTimeout is how long a client may take to respond to ConsumerUpdate. Meanwhile, its group may have no active member.
const updateTimeout = time.Minute

// consumerUpdates matches a connection's ConsumerUpdate requests with their responses. It is safe for concurrent use.
type consumerUpdates struct {
	c *conn

	mu      sync.Mutex
	lastID  uint32
	pending map[uint32]*consumerUpdate
}

type consumerUpdate struct {
	s        *subscription
	active   bool
	response chan frame.OffsetSpec
}

// request activates or deactivates a client's consumer, and returns the start that the client responds with.
func (us *consumerUpdates) request(ctx context.Context, s *subscription, active bool) (frame.OffsetSpec, error) {
	u := &consumerUpdate{s: s, active: active, response: make(chan frame.OffsetSpec, 1)}
	id := us.add(u)
	defer us.take(id)
	if err := s.send(output{frames: frame.Append(nil, id, &frame.ConsumerUpdate{Subscription: s.id, Active: active})}, outputBytes); err != nil {
		return frame.OffsetSpec{}, err
	}
	deadline := us.c.clock.Now() + updateTimeout
	for left := updateTimeout; left > 0; left = us.c.clock.Until(deadline) {
		select {
		case spec := <-u.response:
			return spec, nil
		case <-ctx.Done():
			return frame.OffsetSpec{}, ctx.Err()
		case <-time.After(left):
		}
	}
	text := fmt.Sprintf("the client did not respond within %v to ConsumerUpdate for stream '%s'", updateTimeout, s.stream.Queue.Name)
	us.c.client.Disconnect(&core.Error{Kind: core.PreconditionFailed, Text: text})
	return frame.OffsetSpec{}, errStopped
}

// resolve handles a response, on the connection's goroutine. Like RabbitMQ, it also accepts a response with an error code.
func (us *consumerUpdates) resolve(id uint32, m *frame.ConsumerUpdateResponse) {
	c, u := us.c, us.take(id)
	if u == nil {
		c.client.Logger().Debug("ignoring a ConsumerUpdate response for a removed subscription", "correlation_id", id)
		return
	}
	if m.Code != frame.OK {
		c.server.refusals.Log(c.client.Logger(), "client responded to ConsumerUpdate with an error", "stream", u.s.stream.Queue.Name, "code", m.Code.String())
	}
	u.s.stream.SetActive(u.active) // before the next frame, which is often Credit
	u.response <- m.Start
}

func (us *consumerUpdates) add(u *consumerUpdate) (id uint32) {
	us.mu.Lock()
	defer us.mu.Unlock()
	if us.pending == nil {
		us.pending = make(map[uint32]*consumerUpdate)
	}
	us.lastID++
	us.pending[us.lastID] = u
	return us.lastID
}

func (us *consumerUpdates) take(id uint32) *consumerUpdate {
	us.mu.Lock()
	defer us.mu.Unlock()
	u := us.pending[id]
	delete(us.pending, id)
	return u
}
