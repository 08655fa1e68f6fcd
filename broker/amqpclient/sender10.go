package amqpclient

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/warrenmq/warren/broker/wire10"
)

// transferOverhead bounds the size of a transfer frame without its payload.
const transferOverhead = 64

// Settlement is the server's outcome for one message.
type Settlement struct {
	Seq   uint64               // sequence number of the message, starting at 1
	State wire10.DeliveryState // nil if the server settled without an outcome
}

// Sender sends to an AMQP 1.0 address on a connection of its own. Only one goroutine may call Send at a time.
//
// The "released" outcome is ambiguous: either the message is unroutable, or the target was deleted and a detach will follow. Before it
// reports this outcome, Sender attaches a second link (the probe) to the target. A successful attach shows that the target still exists.
type Sender struct {
	*link
	attach         wire10.Attach
	messageSizeMax uint64

	// Guarded by mu.
	sent              uint64
	unsettled         map[uint32]uint64 // sequence numbers by delivery ID
	settlements       []Settlement
	released, probing []Settlement // "released" outcomes held until the next (released) or current (probing) probe shows that the target exists
	probes            int
	probeAttached     bool // the server has accepted the current probe
	blocked           bool
	blockedChanged    chan struct{}
}

// DialSender attaches to an address. The caller must call Close.
func DialSender(ctx context.Context, u URI, cfg Config, address string) (*Sender, error) {
	s := &Sender{unsettled: make(map[uint32]uint64), blockedChanged: make(chan struct{}), attach: wire10.Attach{
		Role: wire10.Sender, InitialDeliveryCount: wire10.Some[uint32](0),
		Source: &wire10.Source{Outcomes: []wire10.Symbol{wire10.OutcomeAccepted, wire10.OutcomeRejected, wire10.OutcomeReleased, wire10.OutcomeModified}},
		Target: &wire10.Target{Address: wire10.Some(address), Durable: terminusDurable},
	}}
	l, reply, err := dialLink(ctx, u, cfg, &s.attach)
	if err != nil {
		return nil, err
	}
	s.link, s.messageSizeMax, s.blocked = l, reply.MaxMessageSize, l.remoteWindow == 0
	l.startReader(s.handle)
	return s, nil
}

// Send buffers a message. It waits for link credit, for the session window and for room in the buffer.
// After an error, the caller must close the Sender.
func (s *Sender) Send(ctx context.Context, payload []byte) error {
	if s.messageSizeMax > 0 && uint64(len(payload)) > s.messageSizeMax {
		return fmt.Errorf("a message has %d bytes, and the server's limit is %d", len(payload), s.messageSizeMax)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for first := true; first || len(payload) > 0; first = false {
		err := s.waitLocked(ctx, func() bool {
			return s.err == nil && !s.detaching && s.remoteWindow > 0 && len(s.out) < publishBytesMax && (s.credit > 0 || !first)
		})
		if err != nil {
			return err
		}
		n := min(len(payload), s.frameMax-transferOverhead)
		t := &wire10.Transfer{Handle: mainHandle, More: n < len(payload)}
		if first {
			id := uint32(s.sent)
			s.sent++
			t.DeliveryID, t.DeliveryTag, t.MessageFormat = wire10.Some(id), binary.BigEndian.AppendUint32(nil, id), wire10.Some[uint32](0)
			s.unsettled[id] = s.sent
			s.deliveryCount++
			s.credit--
		}
		s.sendLocked(t, payload[:n])
		payload = payload[n:]
		s.nextOutgoing++
		s.remoteWindow--
	}
	return nil
}

// Flush returns when the buffered frames are written to the socket.
func (s *Sender) Flush(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waitLocked(ctx, func() bool { return len(s.out) == 0 && !s.writing })
}

// Settlements waits for at least one outcome. If the link has failed, it first returns the outcomes already received, then the error.
func (s *Sender) Settlements(ctx context.Context) ([]Settlement, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.waitLocked(ctx, func() bool { return len(s.settlements) > 0 })
	settlements := s.settlements
	s.settlements = nil
	return settlements, err
}

// Blocked reports whether the server has closed its session window, for example during a resource alarm. The returned channel is closed
// when this state changes.
func (s *Sender) Blocked() (blocked bool, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.blocked, s.blockedChanged
}

func (s *Sender) handle(p wire10.Performative, _ []byte) error {
	switch p := p.(type) {
	case *wire10.Flow:
		s.flow(p)
	case *wire10.Disposition:
		s.disposition(p)
	case *wire10.Attach:
		s.probeAttached = p.Target != nil
		if s.probeAttached && !s.detaching {
			s.sendLocked(&wire10.Detach{Handle: probeHandle, Closed: true})
		}
	case *wire10.Detach:
		if !s.probeAttached || p.Error != nil {
			return unexpected(p)
		}
		s.settlements, s.probing, s.probeAttached = append(s.settlements, s.probing...), nil, false
	default:
		return unexpected(p)
	}
	if s.probing == nil && s.released != nil && !s.detaching {
		s.probing, s.released = s.released, nil
		s.probes++
		probe := s.attach
		probe.Name, probe.Handle = fmt.Sprint(probe.Name, "-", s.probes), probeHandle
		s.sendLocked(&probe)
	}
	return nil
}

func (s *Sender) flow(f *wire10.Flow) {
	if blocked := f.IncomingWindow == 0; blocked != s.blocked {
		close(s.blockedChanged)
		s.blocked, s.blockedChanged = blocked, make(chan struct{})
	}
	if f.Handle != wire10.Some(s.remoteHandle) || s.detaching {
		return
	}
	if f.LinkCredit.Set {
		s.credit = remaining(f.LinkCredit.Value, s.deliveryCount-f.DeliveryCount.Value)
	}
	if f.Drain {
		s.deliveryCount, s.credit = s.deliveryCount+s.credit, 0
	}
	if f.Drain || f.Echo {
		s.sendFlowLocked(f.Drain)
	}
}

func (s *Sender) disposition(d *wire10.Disposition) {
	if _, partial := d.State.(wire10.Received); d.Role != wire10.Receiver || (!d.Settled && (partial || d.State == nil)) {
		return
	}
	settle := func(id uint32) {
		seq, ok := s.unsettled[id]
		if !ok {
			return
		}
		delete(s.unsettled, id)
		if _, released := d.State.(wire10.Released); released {
			s.released = append(s.released, Settlement{seq, d.State})
		} else {
			s.settlements = append(s.settlements, Settlement{seq, d.State})
		}
	}
	// The range of delivery IDs may be huge and may wrap around. Iterate over the range or over s.unsettled, whichever is smaller.
	span := d.Last.Or(d.First) - d.First
	switch {
	case int32(span) < 0:
		return // a reversed range is empty
	case int(span) < len(s.unsettled):
		for i := range span + 1 {
			settle(d.First + i)
		}
	default:
		for id := range s.unsettled {
			if id-d.First <= span {
				settle(id)
			}
		}
	}
	if !d.Settled && !s.detached {
		s.sendLocked(&wire10.Disposition{Role: wire10.Sender, First: d.First, Last: d.Last, Settled: true})
	}
}
