package wire

// This file has allocation-free codecs for the AMQP methods on the per-message path.

// Decode decodes a basic.publish payload, overwriting all fields of m. The exchange and routing key are interned.
func (m *BasicPublish) Decode(payload []byte, in *Interner) error {
	d, err := begin(payload, KeyBasicPublish)
	if err != nil {
		return err
	}
	d.interner = in
	m.decode(&d)
	return d.finish(KeyBasicPublish, payload)
}

// Decode decodes a basic.ack payload into m.
func (m *BasicAck) Decode(payload []byte) error {
	d, err := begin(payload, KeyBasicAck)
	if err != nil {
		return err
	}
	m.decode(&d)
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
	m := BasicDeliver{ConsumerTag: consumerTag, DeliveryTag: deliveryTag, Redelivered: redelivered, Exchange: exchange, RoutingKey: routingKey}
	start := len(dst)
	return endFrame(m.append(beginMethod(dst, channel, KeyBasicDeliver)), start)
}

// AppendAck appends the method frame of basic.ack: a publisher's confirm.
func AppendAck(dst []byte, channel uint16, deliveryTag uint64, multiple bool) []byte {
	m := BasicAck{DeliveryTag: deliveryTag, Multiple: multiple}
	start := len(dst)
	return endFrame(m.append(beginMethod(dst, channel, KeyBasicAck)), start)
}

// AppendNack appends the method frame of basic.nack: a negative publisher confirm.
func AppendNack(dst []byte, channel uint16, deliveryTag uint64, multiple bool) []byte {
	m := BasicNack{DeliveryTag: deliveryTag, Multiple: multiple}
	start := len(dst)
	return endFrame(m.append(beginMethod(dst, channel, KeyBasicNack)), start)
}

// beginMethod appends a method frame's header, class ID and method ID.
func beginMethod(dst []byte, channel uint16, key MethodKey) []byte {
	return appendLong(beginFrame(dst, FrameMethod, channel), uint32(key))
}
