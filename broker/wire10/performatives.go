package wire10

import "math"

// Role is the role of one end of a link.
type Role bool

// The roles.
const (
	Sender   Role = false
	Receiver Role = true
)

// SenderSettleMode says whether a link's sender settles deliveries as it sends them.
type SenderSettleMode uint8

// The sender settle modes. The default on the wire is SenderMixed.
const (
	SenderUnsettled SenderSettleMode = iota
	SenderSettled
	SenderMixed
)

// ReceiverSettleMode says whether a link's receiver settles before or after its sender.
type ReceiverSettleMode uint8

// The receiver settle modes.
const (
	ReceiverFirst ReceiverSettleMode = iota
	ReceiverSecond
)

// MaxDeliveryTag is the standard's limit on the length of a delivery tag.
const MaxDeliveryTag = 32

// Open negotiates the parameters of a connection.
type Open struct {
	ContainerID, Hostname                    string
	MaxFrameSize                             uint32 // 0 means no limit and is encoded as an absent field
	ChannelMax                               uint16
	IdleTimeout                              uint32 // in milliseconds; 0 means no timeout
	OutgoingLocales, IncomingLocales         []Symbol
	OfferedCapabilities, DesiredCapabilities []Symbol
	Properties                               Map
}

func (*Open) Code() uint64 { return CodeOpen }

func (p *Open) Append(dst []byte) []byte {
	w := beginComposite(dst, CodeOpen)
	w.optionalString(Some(p.ContainerID))
	w.string(p.Hostname)
	w.nonzeroUint(p.MaxFrameSize)
	w.put(AppendUshort(w.b, p.ChannelMax))
	w.nonzeroUint(p.IdleTimeout)
	w.symbols(p.OutgoingLocales)
	w.symbols(p.IncomingLocales)
	w.symbols(p.OfferedCapabilities)
	w.symbols(p.DesiredCapabilities)
	w.entries(p.Properties)
	return w.end()
}

func (f *fields) openFrame() *Open {
	return &Open{
		ContainerID:         f.must("container-id").string(),
		Hostname:            f.string(),
		MaxFrameSize:        f.uint().Or(math.MaxUint32),
		ChannelMax:          f.ushort().Or(math.MaxUint16),
		IdleTimeout:         f.uint().Value,
		OutgoingLocales:     f.symbols(),
		IncomingLocales:     f.symbols(),
		OfferedCapabilities: f.symbols(),
		DesiredCapabilities: f.symbols(),
		Properties:          f.entries(),
	}
}

// Begin starts a session.
type Begin struct {
	RemoteChannel                            Optional[uint16]
	NextOutgoingID                           uint32
	IncomingWindow, OutgoingWindow           uint32
	HandleMax                                uint32
	OfferedCapabilities, DesiredCapabilities []Symbol
	Properties                               Map
}

func (*Begin) Code() uint64 { return CodeBegin }

func (p *Begin) Append(dst []byte) []byte {
	w := beginComposite(dst, CodeBegin)
	if w.has(p.RemoteChannel.Set) {
		w.put(AppendUshort(w.b, p.RemoteChannel.Value))
	}
	w.uint(p.NextOutgoingID)
	w.uint(p.IncomingWindow)
	w.uint(p.OutgoingWindow)
	w.uint(p.HandleMax)
	w.symbols(p.OfferedCapabilities)
	w.symbols(p.DesiredCapabilities)
	w.entries(p.Properties)
	return w.end()
}

func (f *fields) begin() *Begin {
	return &Begin{
		RemoteChannel:       f.ushort(),
		NextOutgoingID:      f.must("next-outgoing-id").uint().Value,
		IncomingWindow:      f.must("incoming-window").uint().Value,
		OutgoingWindow:      f.must("outgoing-window").uint().Value,
		HandleMax:           f.uint().Or(math.MaxUint32),
		OfferedCapabilities: f.symbols(),
		DesiredCapabilities: f.symbols(),
		Properties:          f.entries(),
	}
}

// Attach attaches a link to a session.
type Attach struct {
	Name                                     string
	Handle                                   uint32
	Role                                     Role
	SenderSettleMode                         SenderSettleMode
	ReceiverSettleMode                       ReceiverSettleMode
	Source                                   *Source
	Target                                   *Target
	Coordinator                              *Coordinator // set instead of Target on a link to a transaction coordinator
	Unsettled                                Map
	IncompleteUnsettled                      bool
	InitialDeliveryCount                     Optional[uint32]
	MaxMessageSize                           uint64 // 0 means no limit
	OfferedCapabilities, DesiredCapabilities []Symbol
	Properties                               Map
}

func (*Attach) Code() uint64 { return CodeAttach }

func (p *Attach) Append(dst []byte) []byte {
	w := beginComposite(dst, CodeAttach)
	w.optionalString(Some(p.Name))
	w.uint(p.Handle)
	w.put(AppendBool(w.b, bool(p.Role)))
	w.put(AppendUbyte(w.b, uint8(p.SenderSettleMode)))
	w.put(AppendUbyte(w.b, uint8(p.ReceiverSettleMode)))
	w.put(p.Source.Append(w.b))
	if p.Coordinator != nil {
		w.put(p.Coordinator.Append(w.b))
	} else {
		w.put(p.Target.Append(w.b))
	}
	w.entries(p.Unsettled)
	w.flag(p.IncompleteUnsettled)
	w.optionalUint(p.InitialDeliveryCount)
	if w.has(p.MaxMessageSize != 0) {
		w.put(AppendUlong(w.b, p.MaxMessageSize))
	}
	w.symbols(p.OfferedCapabilities)
	w.symbols(p.DesiredCapabilities)
	w.entries(p.Properties)
	return w.end()
}

func (f *fields) attach() *Attach {
	p := &Attach{
		Name:               f.must("name").string(),
		Handle:             f.must("handle").uint().Value,
		Role:               Role(f.must("role").flag()),
		SenderSettleMode:   readUnsigned(f, SenderMixed, "sender settle mode").Or(SenderMixed),
		ReceiverSettleMode: f.receiverSettleMode().Value,
		Source:             f.source(),
	}
	p.Target, p.Coordinator = f.target()
	p.Unsettled = f.entries()
	p.IncompleteUnsettled = f.flag()
	p.InitialDeliveryCount = f.uint()
	p.MaxMessageSize = f.ulong()
	p.OfferedCapabilities = f.symbols()
	p.DesiredCapabilities = f.symbols()
	p.Properties = f.entries()
	return p
}

func (f *fields) receiverSettleMode() Optional[ReceiverSettleMode] {
	return readUnsigned(f, ReceiverSecond, "receiver settle mode")
}

// Flow updates the flow control state of a session. If Handle is set, Flow also updates that link.
type Flow struct {
	NextIncomingID                                 Optional[uint32]
	IncomingWindow, NextOutgoingID, OutgoingWindow uint32
	Handle, DeliveryCount, LinkCredit, Available   Optional[uint32]
	Drain, Echo                                    bool
	Properties                                     Map
}

func (*Flow) Code() uint64 { return CodeFlow }

func (p *Flow) Append(dst []byte) []byte {
	w := beginComposite(dst, CodeFlow)
	w.optionalUint(p.NextIncomingID)
	w.uint(p.IncomingWindow)
	w.uint(p.NextOutgoingID)
	w.uint(p.OutgoingWindow)
	w.optionalUint(p.Handle)
	w.optionalUint(p.DeliveryCount)
	w.optionalUint(p.LinkCredit)
	w.optionalUint(p.Available)
	w.flag(p.Drain)
	w.flag(p.Echo)
	w.entries(p.Properties)
	return w.end()
}

func (f *fields) flow() Flow {
	return Flow{
		NextIncomingID: f.uint(),
		IncomingWindow: f.must("incoming-window").uint().Value,
		NextOutgoingID: f.must("next-outgoing-id").uint().Value,
		OutgoingWindow: f.must("outgoing-window").uint().Value,
		Handle:         f.uint(),
		DeliveryCount:  f.uint(),
		LinkCredit:     f.uint(),
		Available:      f.uint(),
		Drain:          f.flag(),
		Echo:           f.flag(),
		Properties:     f.entries(),
	}
}

// Transfer carries all or part of a message. Its encoded size does not depend on More, so a sender can measure it before setting More.
type Transfer struct {
	Handle                     uint32
	DeliveryID                 Optional[uint32]
	DeliveryTag                []byte // nil means absent
	MessageFormat              Optional[uint32]
	Settled, More              bool
	ReceiverSettleMode         Optional[ReceiverSettleMode]
	State                      DeliveryState
	Resume, Aborted, Batchable bool
}

func (*Transfer) Code() uint64 { return CodeTransfer }

func (p *Transfer) Append(dst []byte) []byte {
	w := beginComposite(dst, CodeTransfer)
	w.uint(p.Handle)
	w.optionalUint(p.DeliveryID)
	w.binary(p.DeliveryTag)
	w.optionalUint(p.MessageFormat)
	w.put(AppendBool(w.b, p.Settled))
	w.put(AppendBool(w.b, p.More))
	if w.has(p.ReceiverSettleMode.Set) {
		w.put(AppendUbyte(w.b, uint8(p.ReceiverSettleMode.Value)))
	}
	w.put(appendState(w.b, p.State))
	w.flag(p.Resume)
	w.flag(p.Aborted)
	w.flag(p.Batchable)
	return w.end()
}

func (f *fields) transfer() Transfer {
	p := Transfer{
		Handle:             f.must("handle").uint().Value,
		DeliveryID:         f.uint(),
		DeliveryTag:        f.binaryInPlace(),
		MessageFormat:      f.uint(),
		Settled:            f.flag(),
		More:               f.flag(),
		ReceiverSettleMode: f.receiverSettleMode(),
		State:              f.state(),
		Resume:             f.flag(),
		Aborted:            f.flag(),
		Batchable:          f.flag(),
	}
	if len(p.DeliveryTag) > MaxDeliveryTag {
		f.fail(InvalidField, "delivery-tag has %d bytes, and the limit is %d", len(p.DeliveryTag), MaxDeliveryTag)
	}
	return p
}

// Disposition reports the state of a range of deliveries.
type Disposition struct {
	Role      Role
	First     uint32
	Last      Optional[uint32]
	Settled   bool
	State     DeliveryState
	Batchable bool
}

func (*Disposition) Code() uint64 { return CodeDisposition }

func (p *Disposition) Append(dst []byte) []byte {
	w := beginComposite(dst, CodeDisposition)
	w.put(AppendBool(w.b, bool(p.Role)))
	w.uint(p.First)
	w.optionalUint(p.Last)
	w.flag(p.Settled)
	w.put(appendState(w.b, p.State))
	w.flag(p.Batchable)
	return w.end()
}

func (f *fields) disposition() Disposition {
	return Disposition{
		Role:      Role(f.must("role").flag()),
		First:     f.must("first").uint().Value,
		Last:      f.uint(),
		Settled:   f.flag(),
		State:     f.state(),
		Batchable: f.flag(),
	}
}

// Detach detaches a link from its session.
type Detach struct {
	Handle uint32
	Closed bool
	Error  *Error
}

func (*Detach) Code() uint64 { return CodeDetach }

func (p *Detach) Append(dst []byte) []byte {
	w := beginComposite(dst, CodeDetach)
	w.uint(p.Handle)
	w.flag(p.Closed)
	w.put(p.Error.Append(w.b))
	return w.end()
}

// End ends a session.
type End struct{ Error *Error }

func (*End) Code() uint64               { return CodeEnd }
func (p *End) Append(dst []byte) []byte { return appendWithError(dst, CodeEnd, p.Error) }

// Close closes a connection.
type Close struct{ Error *Error }

func (*Close) Code() uint64               { return CodeClose }
func (p *Close) Append(dst []byte) []byte { return appendWithError(dst, CodeClose, p.Error) }

// appendWithError appends a composite whose only field is an error.
func appendWithError(dst []byte, code uint64, e *Error) []byte {
	w := beginComposite(dst, code)
	w.put(e.Append(w.b))
	return w.end()
}

// appendWithBinary appends a composite whose only field is a mandatory binary.
func appendWithBinary(dst []byte, code uint64, v []byte) []byte {
	w := beginComposite(dst, code)
	w.put(AppendBinary(w.b, v))
	return w.end()
}
