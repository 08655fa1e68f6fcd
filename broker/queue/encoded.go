package queue

// EncodedMessage extracts one encoded message from a publish batch, so that the message can be stored separately. The result points into
// batch. Every ordinal of a sub-batch yields the whole sub-batch, as it is stored, without a position.
func EncodedMessage(batch []byte, ordinal uint32) ([]byte, error) {
	p, err := openPublish(batch)
	if err != nil {
		return nil, err
	}
	m, err := p.message(ordinal)
	if err != nil {
		return nil, err
	}
	return p.batch[p.offset(ordinal):m.end], nil
}

// DecodeMessage decodes a result of EncodedMessage. The slices of the message point into encoded.
func DecodeMessage(encoded []byte) (Message, error) {
	var m rawMessage
	if !m.parse(encoded) || m.end != len(encoded) {
		return Message{}, malformed("encoded message")
	}
	return m.toMessage(), nil
}
