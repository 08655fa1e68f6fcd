package dualread

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"iter"
	"reflect"
	"slices"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

// Annotations and headers that the source adds to a delivery.
const (
	deliveryCount = "x-delivery-count"
	acquiredCount = "x-acquired-count"
	streamOffset  = "x-stream-offset"
	sentTime      = "x-opt-rabbitmq-sent-time"
)

// encodedBodyType is a value of the AMQP 0-9-1 "type" property. It marks a body that consists of AMQP 1.0 sections.
const encodedBodyType = "amqp-1.0"

// delivery is a message that was read over either protocol. If AMQP10 is set, Body holds only the body sections
// and the footer.
type delivery struct {
	forward.Message
	fingerprint uint32 // hash to recognize the message over either protocol; 0 if unknown; invalid for native AMQP 1.0 messages
	requeues    int64

	only091 bool // the message cannot be converted to AMQP 1.0; set only by AMQP 0-9-1 reads

	// These fields are set only when read over AMQP 1.0.
	origin origin
	head   []byte // sections before the body, excluding annotations added for this delivery
	offset int64  // stream offset
}

func fingerprint(routingKey string, body []byte) uint32 {
	return crc32.Update(crc32.ChecksumIEEE([]byte(routingKey)), crc32.IEEETable, body) | 1
}

func entries(m wire10.Raw) iter.Seq2[wire10.Raw, wire10.Raw] {
	return func(yield func(key, value wire10.Raw) bool) {
		for it := m.Map(); ; {
			if key, value, ok := it.Next(); !ok || !yield(key, value) {
				return
			}
		}
	}
}

// parse10 parses an AMQP 1.0 delivery. It classifies a malformed message as convertible, so that it is read over AMQP 0-9-1. Such a message
// probably has a 0-9-1 publisher, because RabbitMQ converts 0-9-1 strings to AMQP 1.0 without validating them.
func parse10(tag uint64, payload []byte) delivery {
	d := delivery{Message: forward.Message{Tag: tag, AMQP10: true, Body: payload}, offset: -1}
	s, err := wire10.ScanMessage(payload)
	if err != nil {
		return d
	}
	head, mark := wire10.BeginMap(wire10.AppendDescriptor(bytes.Clone(s.Header), wire10.CodeMessageAnnotations))
	kept := 0
	for key, value := range entries(wire10.SectionValue(s.MessageAnnotations)) {
		text, _ := value.Bytes()
		number, _ := value.Int()
		switch name, _ := key.Text(); string(name) {
		case "x-exchange":
			d.Exchange = string(text)
		case "x-routing-key":
			d.RoutingKey = string(text)
		case deliveryCount, acquiredCount:
			d.requeues = max(d.requeues, number)
		case streamOffset:
			d.offset = number
		default:
			head, kept = append(append(head, key...), value...), kept+1
		}
	}
	d.head = append(append(wire10.EndMap(head, mark, kept), s.Properties...), s.ApplicationProperties...)
	d.Body = payload[len(payload)-len(s.Body)-len(s.Footer):]
	content, _ := wire10.SectionValue(s.Body).Bytes()
	d.origin, d.fingerprint = originOf(&s), fingerprint(d.RoutingKey, content)
	if h, _ := wire10.ParseHeader(s.Header); h.FirstAcquirer {
		d.requeues = 0 // on a first delivery, any delivery count annotation came from the publisher
	}
	return d
}

// parse091 parses an AMQP 0-9-1 delivery. If counted is set, the source adds a delivery count header to requeued messages, and parse091
// reads the count. If the message has no other headers, parse091 removes the header table, which the source added.
func parse091(m forward.Message, counted bool) delivery {
	d := delivery{Message: m, fingerprint: fingerprint(m.RoutingKey, m.Body)}
	d.Redelivered = m.Redelivered && counted // from here on, Redelivered means that x-delivery-count was set by the source broker, not by the publisher
	p, err := wire.ParseProperties(m.Properties)
	d.only091 = err != nil || only091(&p, m.Body)
	if err != nil || !d.Redelivered {
		return d
	}
	for _, name := range []string{deliveryCount, acquiredCount} {
		n, _ := topology.Integer(p.Headers[name])
		d.requeues = max(d.requeues, n)
		delete(p.Headers, name)
	}
	if len(p.Headers) == 0 { // the source added the header table only to hold the delivery count
		p.Headers, p.Present = nil, p.Present&^wire.HasHeaders
		if encoded, err := p.Append(nil); err == nil {
			d.Properties = encoded
		}
	}
	return d
}

// wrap turns m into an envelope for an encoded AMQP 1.0 message. offset is the stream offset, or negative if m is not from a stream.
func wrap(m *forward.Message, encoded []byte, offset int64) error {
	var stored queue.Message
	if err := new(format10.Incoming).Read(encoded, &stored); err != nil {
		return err
	}
	p, err := wire.SplitProperties(stored.Properties)
	if err != nil {
		return err
	}
	if offset >= 0 {
		p.SetHeader(streamOffset, binary.BigEndian.AppendUint64([]byte{'l'}, uint64(offset)))
	}
	p.SetHeader(format10.EnvelopeHeader, []byte{'t', 1})
	m.Properties, err = p.Join(nil)
	m.Body, m.AMQP10 = encoded, false
	return err
}

func withData(head, content []byte) []byte {
	return wire10.AppendBinary(wire10.AppendDescriptor(slices.Clip(head), wire10.CodeData), content)
}

// resolveDoubt chooses the format of a message m that was read over AMQP 0-9-1 but may have been published over AMQP 1.0. head holds the
// message's AMQP 1.0 sections that precede the body. If converting head to 0-9-1 reproduces m's properties, the AMQP 1.0 form is lossless
// for consumers of both protocols, so resolveDoubt switches m to that form. If the properties differ, m stays unchanged.
func resolveDoubt(m *forward.Message, head []byte, offset int64) error {
	var stored queue.Message
	if new(format10.Incoming).Read(withData(head, nil), &stored) != nil {
		return nil // Warren would reject the AMQP 1.0 form, so keep m as a 0-9-1 message
	}
	var forms [2]wire.Properties
	for i, encoded := range [][]byte{m.Properties, format10.Properties091(&stored)} {
		p, err := wire.ParseProperties(encoded)
		if err != nil {
			return nil // conversion from AMQP 1.0 never yields invalid properties, so m was not published over 1.0
		}
		for _, name := range []string{deliveryCount, acquiredCount, streamOffset, sentTime} {
			delete(p.Headers, name)
		}
		if len(p.Headers) == 0 {
			p.Headers = nil
		}
		p.Present = 0
		if offset >= 0 { // a stream sets a missing delivery mode to 1, so ignore that difference
			p.DeliveryMode = max(p.DeliveryMode, 1)
		}
		forms[i] = p
	}
	if !reflect.DeepEqual(forms[0], forms[1]) {
		return nil
	}
	return wrap(m, withData(head, m.Body), offset)
}
