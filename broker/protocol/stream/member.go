package stream

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/internal/stream/frame"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
)

// seekRetry is the pause before an activated member tries again to find its start in an unavailable stream.
const seekRetry = 250 * time.Millisecond

// member is a subscription's membership in a group of single active consumers.
type member struct {
	s          *subscription
	membership leader.GroupMembership
	activated  chan struct{}

	mu    sync.Mutex
	turns []*turn // the activations that have not been finished, oldest first
}

// turn is the period from an activation to the next deactivation.
type turn struct {
	ended bool
	end   context.CancelFunc // set once the turn has begun
}

func join(ctx context.Context, s *subscription) (m *member, err error) {
	m = &member{s: s, activated: make(chan struct{}, 1)}
	m.membership, err = s.stream.Join(ctx, leader.GroupMember{
		Group: s.properties["name"], SuperStream: s.properties["super-stream"], Subscription: s.id, Changed: m.changed,
	})
	return m, err
}

func (m *member) changed(active bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if active {
		m.turns = append(m.turns, new(turn))
		wait.Signal(m.activated)
		return
	}
	t := m.turns[len(m.turns)-1]
	t.ended = true
	if t.end != nil {
		t.end()
	}
}

// run serves the member's turns on the subscription's goroutine.
func (m *member) run(ctx context.Context) error {
	for {
		turnCtx, end := context.WithCancel(ctx)
		err := m.awaitTurn(ctx, end)
		if err == nil && turnCtx.Err() == nil { // the client does not learn of a turn that is already over
			err = m.serveTurn(ctx, turnCtx)
		}
		end()
		if err != nil {
			return err
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		m.mu.Lock()
		m.turns = slices.Delete(m.turns, 0, 1)
		m.mu.Unlock()
		m.membership.Deactivated()
	}
}

// awaitTurn waits for an activation, and arranges for the deactivation to call end.
func (m *member) awaitTurn(ctx context.Context, end context.CancelFunc) error {
	for !m.beginTurn(end) {
		if !wait.On(ctx, m.activated) {
			return ctx.Err()
		}
	}
	return nil
}

func (m *member) beginTurn(end context.CancelFunc) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.turns) == 0 {
		return false
	}
	m.turns[0].end = end
	if m.turns[0].ended {
		end()
	}
	return true
}

// serveTurn activates the client, delivers until turnCtx ends, and deactivates the client. The client responds to the deactivation before
// the next member is activated, so it can store its offset for that member.
func (m *member) serveTurn(ctx, turnCtx context.Context) error {
	s := m.s
	spec, err := s.c.updates.request(ctx, s, true)
	if err != nil {
		return err
	}
	if spec.Type == frame.OffsetNone {
		spec = s.subscribed
	}
	err = m.seek(turnCtx, spec)
	if err == nil {
		err = s.deliver(turnCtx)
	}
	if turnCtx.Err() == nil || ctx.Err() != nil {
		return err
	}
	s.stream.SetActive(false)
	_, err = s.c.updates.request(ctx, s, false)
	return err
}

func (m *member) seek(ctx context.Context, spec frame.OffsetSpec) error {
	start, err := startOf(spec)
	if err != nil {
		return err
	}
	err = m.s.stream.Seek(ctx, start)
	for temporary(err) && wait.Sleep(ctx, seekRetry) {
		err = m.s.stream.Seek(ctx, start)
	}
	m.s.noteStart(spec)
	return err
}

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
	us.lastID++
	xmaps.Put(&us.pending, us.lastID, u)
	return us.lastID
}

func (us *consumerUpdates) take(id uint32) *consumerUpdate {
	us.mu.Lock()
	defer us.mu.Unlock()
	u := us.pending[id]
	delete(us.pending, id)
	return u
}
