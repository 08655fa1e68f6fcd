package wire10

// Outcome names, as used in the outcomes field of a source.
const (
	OutcomeAccepted Symbol = "amqp:accepted:list"
	OutcomeRejected Symbol = "amqp:rejected:list"
	OutcomeReleased Symbol = "amqp:released:list"
	OutcomeModified Symbol = "amqp:modified:list"
)

// DeliveryState is an Accepted, Rejected, Released, Modified, Received, Declared or TransactionalState. The decoder returns these types by
// value. An absent state is nil.
type DeliveryState interface {
	// Append appends the encoded state.
	Append(dst []byte) []byte
	deliveryState()
}

type (
	// Accepted is the outcome of a message that was processed.
	Accepted struct{}
	// Rejected is the outcome of a message that cannot be processed.
	Rejected struct{ Error *Error }
	// Released is the outcome of a message that was not processed.
	Released struct{}
	// Modified is the outcome of a message that was not processed and that the sender should change before redelivering it.
	Modified struct {
		DeliveryFailed, UndeliverableHere bool
		MessageAnnotations                Map
	}
	// Received says how much of a message has arrived. It is not an outcome.
	Received struct {
		SectionNumber uint32
		SectionOffset uint64
	}
	// Declared is the outcome of a request to start a transaction. It carries the new transaction's ID.
	Declared struct{ TxnID []byte }
	// TransactionalState associates a delivery with a transaction. It may also carry the delivery's outcome.
	TransactionalState struct {
		TxnID   []byte
		Outcome DeliveryState
	}
)

func (Accepted) deliveryState()           {}
func (Rejected) deliveryState()           {}
func (Released) deliveryState()           {}
func (Modified) deliveryState()           {}
func (Received) deliveryState()           {}
func (Declared) deliveryState()           {}
func (TransactionalState) deliveryState() {}

func (Accepted) Append(dst []byte) []byte {
	return append(AppendDescriptor(dst, CodeAccepted), fcList0)
}
func (Released) Append(dst []byte) []byte {
	return append(AppendDescriptor(dst, CodeReleased), fcList0)
}
func (s Rejected) Append(dst []byte) []byte { return appendWithError(dst, CodeRejected, s.Error) }
func (s Declared) Append(dst []byte) []byte { return appendWithBinary(dst, CodeDeclared, s.TxnID) }

func (s Modified) Append(dst []byte) []byte {
	w := beginComposite(dst, CodeModified)
	w.flag(s.DeliveryFailed)
	w.flag(s.UndeliverableHere)
	w.entries(s.MessageAnnotations)
	return w.end()
}

func (s Received) Append(dst []byte) []byte {
	w := beginComposite(dst, CodeReceived)
	w.uint(s.SectionNumber)
	w.put(AppendUlong(w.b, s.SectionOffset))
	return w.end()
}

func (s TransactionalState) Append(dst []byte) []byte {
	w := beginComposite(dst, CodeTransactionalState)
	w.put(AppendBinary(w.b, s.TxnID))
	w.put(appendState(w.b, s.Outcome))
	return w.end()
}

func appendState(dst []byte, s DeliveryState) []byte {
	if s == nil {
		return AppendNull(dst)
	}
	return s.Append(dst)
}

func (f *fields) state() DeliveryState {
	code, outer, ok := f.enter()
	if !ok {
		return nil
	}
	defer f.leave(outer)
	switch code {
	case CodeAccepted:
		return Accepted{}
	case CodeReleased:
		return Released{}
	case CodeRejected:
		return Rejected{f.error()}
	case CodeModified:
		return Modified{f.flag(), f.flag(), f.entries()}
	case CodeReceived:
		return Received{f.must("section-number").uint().Value, f.must("section-offset").ulong()}
	case CodeDeclared:
		return Declared{f.must("txn-id").binary()}
	case CodeTransactionalState:
		return TransactionalState{f.must("txn-id").binary(), f.outcome()}
	}
	f.expect(false, "a delivery state")
	return nil
}

// outcome reads a delivery state that must be terminal.
func (f *fields) outcome() DeliveryState {
	s := f.state()
	switch s.(type) {
	case Received, TransactionalState:
		f.fail(DecodeError, "field %d of %s is not an outcome", f.index, Name(f.code))
	}
	return s
}

// Declare asks a coordinator to start a transaction.
type Declare struct {
	GlobalID any // set only for a distributed transaction
}

// Append encodes d. The result belongs in the amqp-value section of a message to the transaction coordinator.
func (d Declare) Append(dst []byte) []byte {
	w := beginComposite(dst, CodeDeclare)
	w.put(AppendValue(w.b, d.GlobalID))
	return w.end()
}

// Discharge asks a coordinator to commit a transaction, or to roll it back if Fail is set.
type Discharge struct {
	TxnID []byte
	Fail  bool
}

// Append encodes d. The result belongs in the amqp-value section of a message to the transaction coordinator.
func (d Discharge) Append(dst []byte) []byte {
	w := beginComposite(dst, CodeDischarge)
	w.put(AppendBinary(w.b, d.TxnID))
	w.put(AppendBool(w.b, d.Fail))
	return w.end()
}

// DecodeControl decodes the body of a message that was sent to a transaction coordinator. It returns a *Declare or a *Discharge.
func DecodeControl(value Raw) (any, error) {
	value, _, err := Split(value)
	if err != nil {
		return nil, err
	}
	var request any
	f := openFields(value)
	switch f.code {
	case CodeDeclare:
		request = &Declare{f.copied(f.next())}
	case CodeDischarge:
		request = &Discharge{f.must("txn-id").binary(), f.flag()}
	default:
		f.expect(false, "declare or discharge")
	}
	if f.err != nil {
		return nil, f.err
	}
	return request, nil
}
