package wire10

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
