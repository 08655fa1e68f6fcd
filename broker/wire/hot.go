package wire

// This file has allocation-free codecs for the AMQP methods on the per-message path. They bypass coder, which branches for each field.

// Decode decodes a basic.publish payload, overwriting all fields of m. The exchange and routing key are interned.
func (m *BasicPublish) Decode(payload []byte, in *Interner) error {
	d, err := begin(payload, KeyBasicPublish)
	if err != nil {
		return err
	}
	d.interner = in
	m.Reserved1 = d.short()
	m.Exchange = d.shortstr()
	m.RoutingKey = d.messageKey()
	bits := d.octet()
	m.Mandatory, m.Immediate = bits&1 != 0, bits&2 != 0
	return d.finish(KeyBasicPublish, payload)
}

// Decode decodes a basic.ack payload into m.
func (m *BasicAck) Decode(payload []byte) error {
	d, err := begin(payload, KeyBasicAck)
	if err != nil {
		return err
	}
	m.DeliveryTag = d.longlong()
	m.Multiple = d.octet()&1 != 0
	return d.finish(KeyBasicAck, payload)
}

// begin checks that payload holds the method identified by key, and returns a decoder for the method's fields.
func begin(payload []byte, key MethodKey) (decoder, error) {
	if PeekMethod(payload) != key {
		return decoder{}, decodeFault(key, payload, errOtherMethod)
	}
	return decoder{b: payload[methodHeaderSize:]}, nil
}

// AppendDeliver appends the method frame of basic.deliver.
func AppendDeliver(dst []byte, channel uint16, consumerTag string, deliveryTag uint64, redelivered bool, exchange, routingKey string) []byte {
	start := len(dst)
	dst = appendShortstr(beginMethod(dst, channel, KeyBasicDeliver), consumerTag)
	dst = append(appendLonglong(dst, deliveryTag), bit(redelivered))
	dst = appendShortstr(dst, exchange)
	return endFrame(appendShortstr(dst, routingKey), start)
}

// AppendAck appends the method frame of basic.ack: a publisher's confirm.
func AppendAck(dst []byte, channel uint16, deliveryTag uint64, multiple bool) []byte {
	start := len(dst)
	dst = appendLonglong(beginMethod(dst, channel, KeyBasicAck), deliveryTag)
	return endFrame(append(dst, bit(multiple)), start)
}

// AppendNack appends the method frame of basic.nack: a negative publisher confirm.
func AppendNack(dst []byte, channel uint16, deliveryTag uint64, multiple bool) []byte {
	start := len(dst)
	dst = appendLonglong(beginMethod(dst, channel, KeyBasicNack), deliveryTag)
	return endFrame(append(dst, bit(multiple)), start)
}

// beginMethod appends a method frame's header, class ID and method ID.
func beginMethod(dst []byte, channel uint16, key MethodKey) []byte {
	return appendLong(beginFrame(dst, FrameMethod, channel), uint32(key))
}
