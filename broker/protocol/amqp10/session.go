package amqp10

import (
	"context"
	"math"
	"sync"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/unacked"
	"github.com/warrenmq/warren/broker/internal/admission"
	"github.com/warrenmq/warren/broker/wire10"
)

const (
	// incomingWindow is the size of the session window, in frames. The window is renewed once half of it is used. Its size bounds the data
	// that can still arrive after the connection becomes congested.
	incomingWindow = 400
	// outgoingWindow is the outgoing window announced to the client. The server does not enforce it.
	outgoingWindow = math.MaxInt32
)

// session is an AMQP 1.0 session. The server uses the client's channel number and link handles as its own.
type session struct {
	c         *conn
	core      *core.Session
	channel   uint16
	handleMax uint32
	surplus   bool // the session began beyond the connection's limit; see limits.go

	// Used only by the reader.
	stopped      bool                // set once the links have ended; all frames except "end" are then discarded
	released     []core.Subscription // closed subscriptions, whose requeues must commit before the session ends
	transactions transactions
	commits      commitQueue
	settling     settleScratch
	excessBytes  int // sum of link.excessBytes over the session's links

	mu    sync.Mutex
	links map[uint32]*link // by handle; a link stays until both sides detach; written only by the reader goroutine
	ended bool             // set once the end frame is queued; nothing may be sent after it

	nextIncomingID, incomingWindow             uint32
	nextOutgoingID                             uint32
	remoteIncomingWindow, remoteOutgoingWindow uint32

	control    controlFrames
	queue      sendQueue
	scheduled  bool               // the writer will call appendOutput
	outcomes   uint64             // the number of outcomes that were ever queued; see otherOutcomesLocked
	deliveries uint64             // next delivery ID, extended to 64 bits so that it does not wrap around
	unsettled  unacked.List[link] // Tag is the unwrapped delivery ID; Seq is the link's delivery tag
	revokedEnd uint64             // exclusive upper bound on the IDs of deliveries that were requeued by a detach or a consumer timeout
	publishes  pendingPublishes

	hasSuspended bool // a consumer link waits for the session window to open; see consumer.reclaim
}

func (c *conn) begin(ctx context.Context, channel uint16, b *wire10.Begin) error {
	switch {
	case c.sessions[channel] != nil:
		return connectionErrorf(wire10.IllegalState, "channel %d already has a session", channel)
	case b.RemoteChannel.Set:
		return connectionErrorf(wire10.IllegalState, "begin responds to channel %d, but the server begins no sessions", b.RemoteChannel.Value)
	}
	c.awaitEnd(channel)
	s := &session{
		c: c, channel: channel, links: make(map[uint32]*link),
		nextIncomingID: b.NextOutgoingID, incomingWindow: incomingWindow,
		remoteIncomingWindow: b.IncomingWindow, remoteOutgoingWindow: b.OutgoingWindow,
	}
	s.transactions.s = s
	s.applyLimits(b)
	var err error
	if s.core, err = c.client.NewSession(ctx, core.SessionOptions{Confirms: s}); err != nil {
		return atLeast(connectionScope, err)
	}
	c.mu.Lock()
	c.sessions[channel] = s
	c.mu.Unlock()
	s.sendFrame(&wire10.Begin{
		RemoteChannel: wire10.Some(channel), IncomingWindow: incomingWindow, OutgoingWindow: outgoingWindow, HandleMax: s.handleMax,
	})
	return nil
}

// handle processes one of the session's frames. A returned error ends the session or the connection.
func (s *session) handle(ctx context.Context, p wire10.Performative, payload []byte, frameBytes int) (err error) {
	if end, ok := p.(*wire10.End); ok {
		s.endByClient(ctx, end)
	}
	if s.stopped {
		s.transactions.refuseFrame(p)
		return nil
	}
	switch p := p.(type) {
	case *wire10.Transfer:
		err = s.transfer(ctx, p, payload)
	case *wire10.Disposition:
		err = s.disposition(ctx, p)
	case *wire10.Flow:
		err = s.flow(ctx, p)
	case *wire10.Attach:
		err = s.attach(admission.DropIf(ctx, s.c.gone), p, frameBytes)
	case *wire10.Detach:
		err = s.detach(ctx, p)
	}
	if err != nil {
		s.transactions.refuseFrame(p)
	}
	return err
}

func (s *session) endByClient(ctx context.Context, e *wire10.End) {
	if e.Error != nil {
		s.c.client.Logger().Info("client ended a session with an error", "session", s.channel, "error", e.Error)
	}
	links := s.blockedLinks()
	if len(links) == 0 {
		s.finishEnd(ctx)
		return
	}
	s.c.postpone(&postponed{channel: s.channel, links: links, finish: s.finishEnd})
	why := ending{scope: sessionScope, byClient: true}
	ctx, cancel := s.boundAfterCommits(ctx, why)
	defer cancel()
	s.stopUnblockedLinks(ctx, why)
}

// finishEnd responds to the client's end frame and frees the channel number.
func (s *session) finishEnd(ctx context.Context) {
	if !s.stopped {
		s.end(ctx, ending{scope: sessionScope, byClient: true}, nil)
	}
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	delete(s.c.sessions, s.channel)
}

// fail ends the session or the whole connection, depending on the error's scope. The channel number stays in use until the client responds.
func (s *session) fail(ctx context.Context, err error) {
	switch f := classify(err); {
	case ctx.Err() != nil: // the connection is closing, which is probably what caused err
	case f.scope == connectionScope:
		s.c.abort(f)
	case !s.stopped:
		s.c.countRefusal(f)
		s.c.client.Logger().Info("session error", "session", s.channel, "user", s.c.client.Info.User, "error", f)
		s.end(ctx, ending{scope: sessionScope, err: f}, f.reason)
	}
}

// link returns the link that a frame refers to.
func (s *session) link(handle uint32) (*link, error) {
	if l := s.links[handle]; l != nil {
		return l, nil
	}
	return nil, sessionErrorf(wire10.UnattachedHandle, "unknown link handle %d", handle)
}

func (s *session) flow(ctx context.Context, f *wire10.Flow) error {
	if err := s.updateWindows(f); err != nil || !f.Handle.Set {
		return err
	}
	l, err := s.link(f.Handle.Value)
	switch {
	case err != nil || l.detached:
		return err
	case l.receiver != nil:
		l.senderFlow(f)
	default:
		if err := l.sender.flow(ctx, f); err != nil {
			l.fail(ctx, err)
		}
	}
	return nil
}

// updateWindows applies the session-level fields of the client's flow frame.
func (s *session) updateWindows(f *wire10.Flow) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	inFlight := s.nextOutgoingID - f.NextIncomingID.Or(0)
	if int32(inFlight) < 0 {
		return sessionErrorf(wire10.WindowViolation, "next-incoming-id from flow (%d) leads next-outgoing-id (%d)", f.NextIncomingID.Value, s.nextOutgoingID)
	}
	s.remoteIncomingWindow = f.IncomingWindow - min(inFlight, f.IncomingWindow)
	s.nextIncomingID, s.remoteOutgoingWindow = f.NextOutgoingID, f.OutgoingWindow
	if f.Echo && !f.Handle.Set {
		s.sendSessionFlowLocked()
	}
	s.resumeConsumersLocked()
	if !s.queue.empty() {
		s.scheduleLocked()
	}
	return nil
}
