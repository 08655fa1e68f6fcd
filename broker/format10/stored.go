// Package format10 defines how an AMQP 1.0 message is stored, and converts messages between AMQP 1.0 and AMQP 0-9-1.
//
// A 1.0 message is stored once, in three fields of a queue.Message:
//
//   - Body holds the payload if the message has a single data section. Otherwise it holds the encoded body sections.
//   - The extension queue.ExtensionAMQP10 holds the other sections as they were published, except for the header and
//     the delivery annotations.
//   - Properties uses the 0-9-1 encoding. It holds only the values that the broker uses or changes: durability, priority,
//     TTL, user ID, creation time and x-cc. The broker later adds the dead-letter history and the interceptors' headers.
//
// The same code can therefore update Properties for both protocols, and it never alters the AMQP 1.0 bare message.
// Properties takes precedence over the stored annotations.
//
// The package is pure, and never changes its input bytes. Its tests are in package message, because they
// also depend on that package's readers and on dead-lettering.
package format10

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire10"
)

// bodyForm identifies what queue.Message.Body holds. Its numeric values are persisted.
type bodyForm uint8

const (
	payload      bodyForm = 1 // the content of the only data section; a message without a body has no dataPrefix
	dataSections bodyForm = 2 // several encoded data sections
	typedBody    bodyForm = 3 // an encoded amqp-value section, or amqp-sequence sections
)

// stored is the decoded value of the extension queue.ExtensionAMQP10. See that constant for the encoding.
type stored struct {
	form                  bodyForm
	annotations           wire10.Raw // a map, without the section's descriptor
	properties            []byte
	applicationProperties []byte
	dataPrefix            []byte // the bytes of a data section before its payload
	footer                []byte
}

// appendTo appends s to a list of extensions.
func (s *stored) appendTo(e queue.Extensions) queue.Extensions {
	var buf [1 + 4*binary.MaxVarintLen32]byte
	parts := [...][]byte{s.annotations, s.properties, s.applicationProperties, s.dataPrefix}
	head, size := append(buf[:0], byte(s.form)), len(s.footer)
	for _, p := range parts {
		head, size = binary.AppendUvarint(head, uint64(len(p))), size+len(p)
	}
	e = append(binary.AppendUvarint(append(e, byte(queue.ExtensionAMQP10)), uint64(len(head)+size)), head...)
	for _, p := range parts {
		e = append(e, p...)
	}
	return append(e, s.footer...)
}

// load fills s from a message's extensions. It returns false if the message was not published with AMQP 1.0.
func (s *stored) load(e queue.Extensions) bool {
	form, parts, ok := e.AMQP10()
	if ok {
		*s = stored{bodyForm(form), parts[0], parts[1], parts[2], parts[3], parts[4]}
	}
	return ok
}

// fields parses the properties section, which was validated at publish time. An invalid section yields no fields.
func (s *stored) fields() wire10.Properties {
	if s.properties == nil {
		return wire10.Properties{}
	}
	p, err := wire10.ParseProperties(s.properties)
	if err != nil {
		return wire10.Properties{}
	}
	return p
}

// Is reports whether m was published with AMQP 1.0.
func Is(m *queue.Message) bool {
	if len(m.Extensions) == 0 {
		return false
	}
	_, _, ok := m.Extensions.AMQP10()
	return ok
}

// Names of annotations and headers that the conversion treats specially.
const (
	annotationCC           = "x-cc"
	annotationDeaths       = "x-opt-deaths"
	annotationExchange     = "x-exchange"
	annotationJMSType      = "x-opt-jms-msg-type"
	annotationReceivedTime = "x-opt-rabbitmq-received-time"
	annotationRoutingKey   = "x-routing-key"
	annotationType         = "x-basic-type"

	headerCC           = "CC"
	headerDeaths       = "x-death"
	headerReceivedTime = "timestamp_in_ms"

	// These have the same name in both protocols.
	deliveryCount = "x-delivery-count"
	routedBy      = "x-routed-by"
	sentTime      = "x-opt-rabbitmq-sent-time"
	streamOffset  = "x-stream-offset"
)

const (
	maxShortString = 255
	queuePrefix    = "/queues/"
	uuidPrefix     = "urn:uuid:"
	// encodedBodyType is a value of the 0-9-1 "type" property. It means that the body consists of encoded AMQP 1.0 sections.
	encodedBodyType = "amqp-1.0"
)

func hasXPrefix(name []byte) bool { return len(name) >= 2 && name[0] == 'x' && name[1] == '-' }
