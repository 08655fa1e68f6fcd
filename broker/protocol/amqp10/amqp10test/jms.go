package amqp10test

import "github.com/warrenmq/warren/broker/wire10"

// JMS emulates a Qpid JMS client. It ignores the server's flow frames, except for responses to drain requests.
type JMS struct {
	*Client
	counts map[uint32]uint32 // the delivery count of each receiving link
}

// OpenJMS opens a connection with a client ID. If the server's open frame announces a failure, a close frame follows.
func (c *Client) OpenJMS(clientID string) *wire10.Open {
	c.t.Helper()
	c.Login("guest", "guest")
	return c.Open(&wire10.Open{
		ContainerID: clientID, DesiredCapabilities: []wire10.Symbol{"sole-connection-for-container", "DELAYED_DELIVERY", "ANONYMOUS-RELAY", "SHARED-SUBS"},
	})
}

// ConnectJMS opens a connection and a session.
func (c *Client) ConnectJMS(clientID string) *JMS {
	c.t.Helper()
	c.OpenJMS(clientID)
	c.Begin(0)
	return &JMS{Client: c, counts: make(map[uint32]uint32)}
}

var jmsOutcomes = []wire10.Symbol{wire10.OutcomeAccepted, wire10.OutcomeRejected, wire10.OutcomeReleased, wire10.OutcomeModified}

// JMSSource returns the source of a consumer. The first capability is the type of the destination.
func JMSSource(address, selector string, capabilities ...wire10.Symbol) *wire10.Source {
	s := &wire10.Source{
		Address: wire10.Some(address), ExpiryPolicy: wire10.ExpiryLinkDetach, Capabilities: capabilities,
		Outcomes: jmsOutcomes, DefaultOutcome: wire10.Modified{DeliveryFailed: true},
	}
	if selector != "" {
		s.Filter = wire10.Map{{Key: wire10.Symbol("jms-selector"), Value: wire10.Described{Descriptor: uint64(0x468C00000004), Value: selector}}}
	}
	return s
}

// Durable turns s into the source of a durable subscription.
func Durable(s *wire10.Source) *wire10.Source {
	s.Durable, s.ExpiryPolicy, s.DistributionMode = 2, wire10.ExpiryNever, wire10.DistributionCopy
	return s
}

// NoLocal adds the no-local filter to a source.
func NoLocal(s *wire10.Source) *wire10.Source {
	s.Filter = append(s.Filter, wire10.Entry{Key: wire10.Symbol("no-local"),
		Value: wire10.Described{Descriptor: uint64(0x468C00000003), Value: "NoLocalFilter{}"}})
	return s
}

// JMSMessage returns a persistent message whose body and JMSType are the given text.
func JMSMessage(text, to string, annotations ...wire10.Entry) []byte {
	b := (&wire10.Header{Durable: true}).Append(nil)
	b = wire10.AppendValue(wire10.AppendDescriptor(b, wire10.CodeMessageAnnotations),
		append(wire10.Map{{Key: wire10.Symbol("x-opt-jms-msg-type"), Value: int8(3)}}, annotations...))
	b = wire10.AppendValue(wire10.AppendDescriptor(b, wire10.CodeProperties), wire10.List{"ID:" + text, nil, to, text})
	return append(b, Data(text)...)
}

func skipFlows[P wire10.Performative](j *JMS) P {
	j.t.Helper()
	for {
		f := j.Next()
		if p, ok := f.Body.(P); ok {
			return p
		} else if _, ok := f.Body.(*wire10.Flow); !ok {
			j.t.Fatalf("got %v, want %T", f, p)
		}
	}
}

// Detached waits for the server's detach frame, responds to it, and returns its error condition.
func (j *JMS) Detached() wire10.Symbol {
	j.t.Helper()
	d := skipFlows[*wire10.Detach](j)
	j.Send(j.Channel, &wire10.Detach{Handle: d.Handle, Closed: true})
	return condition(d.Error)
}

func condition(e *wire10.Error) wire10.Symbol {
	if e == nil {
		return ""
	}
	return e.Condition
}

// Consume attaches a consumer. If the server refuses, Consume returns the error condition. Pass a nil source to look up an existing
// subscription.
func (j *JMS) Consume(handle uint32, name string, source *wire10.Source, desired ...wire10.Symbol) wire10.Symbol {
	j.t.Helper()
	a := &wire10.Attach{Name: name, Handle: handle, Role: wire10.Receiver, Source: source, Target: &wire10.Target{}, DesiredCapabilities: desired}
	if source != nil && source.DistributionMode == wire10.DistributionCopy && source.Durable == 0 {
		a.SenderSettleMode = wire10.SenderSettled // a queue browser receives presettled messages
	}
	j.Send(j.Channel, a)
	j.counts[handle] = 0
	if skipFlows[*wire10.Attach](j).Source == nil {
		return j.Detached()
	}
	return ""
}

// Produce attaches a producer and returns its address. An empty address creates a temporary destination. If both address and
// kind are empty, the producer is anonymous.
func (j *JMS) Produce(handle uint32, address string, kind wire10.Symbol) string {
	j.t.Helper()
	a := SenderAttach(handle, address)
	if kind != "" {
		a.Target.Capabilities, a.Target.Dynamic = []wire10.Symbol{kind}, address == ""
	}
	return j.attachSender(a).Target.Address.Value
}

// Coordinate attaches a transaction coordinator.
func (j *JMS) Coordinate(handle uint32) {
	j.t.Helper()
	a := SenderAttach(handle, "")
	a.Source.Outcomes, a.Target, a.Coordinator = jmsOutcomes, nil, &wire10.Coordinator{Capabilities: []wire10.Symbol{wire10.LocalTransactions}}
	j.attachSender(a)
}

func (j *JMS) attachSender(a *wire10.Attach) *wire10.Attach {
	j.t.Helper()
	a.SenderSettleMode = wire10.SenderUnsettled
	j.Send(j.Channel, a)
	reply := skipFlows[*wire10.Attach](j)
	Expect[*wire10.Flow](j.Client)
	return reply
}

// Leave detaches a link and returns the error condition from the server's response.
func (j *JMS) Leave(handle uint32, closed bool) wire10.Symbol {
	j.t.Helper()
	j.Send(j.Channel, &wire10.Detach{Handle: handle, Closed: closed})
	return condition(skipFlows[*wire10.Detach](j).Error)
}

// Start sends a message without waiting for its outcome. txn is nil outside a transaction.
func (j *JMS) Start(handle uint32, txn, message []byte) {
	j.t.Helper()
	t := j.Transfer(handle)
	if txn != nil {
		t.State = wire10.TransactionalState{TxnID: txn}
	}
	j.Send(j.Channel, t, message)
}

// Exchange sends a message and returns its outcome.
func (j *JMS) Exchange(handle uint32, txn, message []byte) wire10.DeliveryState {
	j.t.Helper()
	j.Start(handle, txn, message)
	return skipFlows[*wire10.Disposition](j).State
}

// Put sends a message, which must be accepted.
func (j *JMS) Put(handle uint32, txn, message []byte) {
	j.t.Helper()
	state := j.Exchange(handle, txn, message)
	inner, transactional := state.(wire10.TransactionalState)
	if transactional {
		state = inner.Outcome
	}
	if _, accepted := state.(wire10.Accepted); !accepted || transactional != (txn != nil) {
		j.t.Fatalf("outcome %#v, transactional %v; want accepted", state, transactional)
	}
}

// Declare begins a transaction.
func (j *JMS) Declare(coordinator uint32) []byte {
	j.t.Helper()
	state := j.Exchange(coordinator, nil, (&wire10.Declare{}).Append(wire10.AppendDescriptor(nil, wire10.CodeValue)))
	declared, ok := state.(wire10.Declared)
	if !ok {
		j.t.Fatalf("declare: %+v", state)
	}
	return declared.TxnID
}

// Discharge commits or rolls back txn, and returns the error condition if the server rejects the request.
func (j *JMS) Discharge(coordinator uint32, txn []byte, fail bool) wire10.Symbol {
	j.t.Helper()
	state := j.Exchange(coordinator, nil, (&wire10.Discharge{TxnID: txn, Fail: fail}).Append(wire10.AppendDescriptor(nil, wire10.CodeValue)))
	if rejected, ok := state.(wire10.Rejected); ok {
		return rejected.Error.Condition
	} else if _, ok := state.(wire10.Accepted); !ok {
		j.t.Fatalf("discharge: %#v", state)
	}
	return ""
}

// Take drains a link with 100 credits and accepts the messages. The last argument lists the expected bodies, separated by spaces. Each body
// is followed by one "!" per failed delivery.
func (j *JMS) Take(handle uint32, txn []byte, want string) {
	j.t.Helper()
	f := j.Flow()
	f.Handle, f.DeliveryCount, f.LinkCredit, f.Drain = wire10.Some(handle), wire10.Some(j.counts[handle]), wire10.Some[uint32](100), true
	j.Send(j.Channel, f)
	j.counts[handle] += 100
	var state wire10.DeliveryState = wire10.Accepted{}
	if txn != nil {
		state = wire10.TransactionalState{TxnID: txn, Outcome: state}
	}
	var got []byte
	for {
		switch f := j.Next(); p := f.Body.(type) {
		case *wire10.Transfer:
			got = j.appendBody(got, f.Payload)
			if !p.Settled {
				j.Send(j.Channel, &wire10.Disposition{Role: wire10.Receiver, First: p.DeliveryID.Value, Settled: true, State: state})
			}
		case *wire10.Flow:
			if p.Handle != wire10.Some(handle) || p.DeliveryCount.Value != j.counts[handle] {
				continue
			}
			if string(got) != want {
				j.t.Fatalf("link %d received %q, want %q", handle, got, want)
			}
			return
		default:
			j.t.Fatalf("got %v during a drain", f)
		}
	}
}

func (j *JMS) appendBody(dst, message []byte) []byte {
	j.t.Helper()
	sections, err := wire10.ScanMessage(message)
	header, headerErr := wire10.ParseHeader(sections.Header)
	if err != nil || headerErr != nil {
		j.t.Fatalf("invalid message: %v, %v", err, headerErr)
	}
	if len(dst) > 0 {
		dst = append(dst, ' ')
	}
	body, _ := wire10.SectionValue(sections.Body).Bytes()
	dst = append(dst, body...)
	for range header.DeliveryCount {
		dst = append(dst, '!')
	}
	return dst
}
