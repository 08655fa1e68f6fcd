package amqpclient

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// sessionWindow is large enough that only link credit limits the flow.
	sessionWindow = math.MaxInt32
	// sectionBytesMax is the size allowance for a message's non-body sections.
	sectionBytesMax = 1 << 20
	// terminusDurable marks a link's source or target as durable. A server that creates the queue on attach then makes it durable.
	terminusDurable = 1

	mainHandle  = 0
	probeHandle = 1
)

// link is an AMQP 1.0 connection with one session and one link. Sender and Receiver build on it.
type link struct {
	// Constant after the handshake.
	socket, stream net.Conn
	frameMax       int // size limit for outgoing frames
	messageSizeMax int // size limit for incoming messages
	readTimeout    time.Duration
	remoteHandle   uint32
	hasStreams     bool
	isWarren       bool
	memory         *inboxMemory // nil for a Sender

	// Used only by the reader.
	frames   *wire10.Reader
	decoder  wire10.Decoder
	reserved int // bytes reserved for the partially received message

	wake    chan struct{} // wakes the writer
	done    chan struct{} // closed when err is set
	running sync.WaitGroup

	mu      sync.Mutex
	changed chan struct{} // closed and replaced when anything below changes
	err     error
	out     []byte // frames for the writer
	writing bool

	nextOutgoing, nextIncoming, remoteWindow uint32 // session flow control state
	deliveryCount, credit                    uint32
	backlog                                  int // bytes of received messages that the caller has not yet taken
	detaching, detached                      bool
}

// linkSource reads the socket, and fails if the server is silent for too long.
type linkSource struct{ l *link }

func (s linkSource) Read(p []byte) (int, error) {
	if s.l.readTimeout > 0 {
		// SetReadDeadline fails only on a closed socket. Ignore the error and let Read report which side closed the socket.
		_ = s.l.stream.SetReadDeadline(time.Now().Add(s.l.readTimeout))
	}
	return s.l.stream.Read(p)
}

func (l *link) notifyLocked() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// waitLocked waits until ready returns true, the link fails or ctx ends. It releases mu while waiting.
func (l *link) waitLocked(ctx context.Context, ready func() bool) error {
	for !ready() {
		if l.err != nil {
			return l.err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		changed := l.changed
		l.mu.Unlock()
		wait.On(ctx, changed)
		l.mu.Lock()
	}
	return nil
}

func (l *link) sendLocked(p wire10.Performative, payload ...[]byte) {
	l.out = wire10.AppendFrame(l.out, 0, p, payload...)
	wait.Signal(l.wake)
}

func (l *link) sendBytes(b []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.out = append(l.out, b...)
	wait.Signal(l.wake)
}

func (l *link) sendFlowLocked(drain bool) {
	l.sendLocked(&wire10.Flow{
		NextIncomingID: wire10.Some(l.nextIncoming), IncomingWindow: sessionWindow, NextOutgoingID: l.nextOutgoing, OutgoingWindow: sessionWindow,
		Handle: wire10.Some[uint32](mainHandle), DeliveryCount: wire10.Some(l.deliveryCount), LinkCredit: wire10.Some(l.credit), Drain: drain,
	})
}

func (l *link) write() {
	var buf []byte
	for {
		l.mu.Lock()
		buf, l.out = l.out, buf[:0]
		l.writing = len(buf) > 0
		l.notifyLocked()
		l.mu.Unlock()
		if len(buf) == 0 {
			select {
			case <-l.wake:
			case <-l.done:
				return
			}
		} else if _, err := l.stream.Write(buf); err != nil {
			l.fail(fmt.Errorf("connection lost: %w", err))
			return
		}
	}
}

func (l *link) sendHeartbeats(interval time.Duration) {
	ticks := time.Tick(interval)
	for {
		select {
		case <-l.done:
			return
		case <-ticks:
		}
		l.mu.Lock()
		if len(l.out) == 0 {
			l.sendLocked(nil)
		}
		l.mu.Unlock()
	}
}

// next returns the next performative.
func (l *link) next() (wire10.Performative, []byte, error) {
	for {
		f, err := l.frames.Next()
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return nil, nil, fmt.Errorf("connection lost: no data or heartbeat from the server for %v", l.readTimeout)
		case err != nil:
			return nil, nil, fmt.Errorf("connection lost: %w", err)
		case len(f.Body) > 0:
			p, payload, err := l.decoder.Decode(f.Body)
			if err != nil {
				err = protocolError("%w", err)
			}
			return p, payload, err
		}
	}
}

// startReader starts a goroutine that calls handle for each frame until the connection ends. It holds mu during each call.
func (l *link) startReader(handle func(wire10.Performative, []byte) error) {
	l.running.Go(func() {
		for {
			p, payload, err := l.next()
			if err == nil {
				err = l.dispatchWithMemory(p, payload, handle)
			}
			if err != nil {
				l.fail(err)
				return
			}
		}
	})
}

// dispatchWithMemory reserves memory for a whole message before it dispatches the first frame. Links could deadlock if they waited for
// memory in the middle of their messages.
func (l *link) dispatchWithMemory(p wire10.Performative, payload []byte, handle func(wire10.Performative, []byte) error) error {
	t, ok := p.(*wire10.Transfer)
	if ok && l.reserved == 0 {
		l.reserved = len(payload)
		if t.More {
			l.reserved = min(assumedMessageBytes, l.messageSizeMax)
		}
		l.memory.reserve(l.reserved)
	}
	err := l.dispatch(p, payload, handle)
	if ok && (!t.More || t.Aborted) {
		l.memory.add(-l.reserved)
		l.reserved = 0
	}
	return err
}

func (l *link) dispatch(p wire10.Performative, payload []byte, handle func(wire10.Performative, []byte) error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.out) > methodBytesMax+frameMaxLimit {
		return errors.New("the server keeps sending, but is not reading")
	}
	switch p := p.(type) {
	case *wire10.Flow:
		l.sessionFlow(p)
	case *wire10.End:
		if l.detached {
			return nil
		}
	case *wire10.Detach:
		if p.Handle == l.remoteHandle {
			if !l.detaching || p.Error != nil {
				return unexpected(p)
			}
			l.detached = true
			l.sendLocked(&wire10.End{})
			l.sendLocked(&wire10.Close{})
			return nil
		}
	}
	if err := handle(p, payload); err != nil {
		return err
	}
	l.notifyLocked()
	return l.waitLocked(context.Background(), func() bool { return l.backlog < backlogBytesMax || l.detaching })
}

func (l *link) sessionFlow(f *wire10.Flow) {
	l.remoteWindow = remaining(f.IncomingWindow, l.nextOutgoing-f.NextIncomingID.Value)
}

// remaining returns the unused part of a session window or of link credit.
func remaining(granted, used uint32) uint32 { return granted - min(granted, used) }

// unexpected returns the error for a frame that ends the link or arrives out of sequence.
func unexpected(p wire10.Performative) error {
	switch p := p.(type) {
	case *wire10.Detach:
		return serverError("detached the link", p.Error)
	case *wire10.End:
		return serverError("ended the session", p.Error)
	case *wire10.Close:
		return serverError("closed the connection", p.Error)
	}
	return protocolError("unexpected %s", wire10.Name(p.Code()))
}

func serverError(action string, e *wire10.Error) error {
	if e == nil {
		return errors.New("the server " + action)
	}
	return fmt.Errorf("the server %s: %.500q", action, e.Error())
}

// fail ends the connection. Only the first error is kept.
func (l *link) fail(err error) {
	l.mu.Lock()
	if l.err == nil {
		l.err = err
		l.memory.close()
		close(l.done)
		l.notifyLocked()
	}
	l.mu.Unlock()
	l.socket.Close()
}

func (l *link) abort(err error) {
	l.fail(err)
	l.running.Wait()
}

// Close detaches the link and closes the connection. If ctx ends first, Close aborts the connection. A nil result means that the server has
// processed all frames sent on the link.
func (l *link) Close(ctx context.Context) error {
	defer l.abort(ErrClosed)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.detaching = true
	l.memory.close()
	l.sendLocked(&wire10.Detach{Handle: mainHandle, Closed: true})
	l.notifyLocked()
	err := l.waitLocked(ctx, func() bool { return false }) // wait until the server's close frame ends the connection
	if l.detached {
		return nil
	}
	return err
}
