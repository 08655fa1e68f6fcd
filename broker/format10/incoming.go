package format10

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

// ErrInvalidField marks a well-formed message with a value that the broker cannot act on.
var ErrInvalidField = errors.New("invalid message field")

// maxKeptBytes is the largest buffer that an Incoming reuses.
const maxKeptBytes = 16 << 10

// Incoming converts transfer payloads to stored messages. The zero value is ready to use. An Incoming reuses its buffers and is not safe
// for concurrent use.
type Incoming struct {
	To, Subject []byte // slices of the last message's payload; nil if absent
	// JMS is set by the caller if the next message comes from a JMS client. Such a message may have no body, and its default priority is 4.
	JMS bool

	properties []byte
	extensions queue.Extensions
	dataPrefix [8]byte // the start of a data section that ReadStreamEntry makes up
}

// Read validates a message and sets m.Properties, m.Body and m.Extensions. These fields point into the input and into internal buffers, so
// they are valid only until the next Read. An error either wraps ErrInvalidField or is a decoding error.
func (in *Incoming) Read(encoded []byte, m *queue.Message) error {
	in.To, in.Subject = nil, nil
	sections, err := wire10.ScanMessage(encoded)
	if err != nil {
		return err
	}
	s, body := storedForm(&sections)
	if sections.BodyKind == wire10.BodyNone {
		_, fromJMS := s.annotations.Lookup(annotationJMSType) // also set if a shovel forwards the message
		if !in.JMS && !fromJMS {
			return wire10.Errorf(wire10.DecodeError, "the message has no body section")
		}
	}
	in.dropLargeBuffers()
	fields := s.fields()
	if err := in.writeProperties(sections.Header, s.annotations, &fields); err != nil {
		return err
	}
	in.extensions = s.appendTo(in.extensions[:0])
	in.To, _ = fields.To.Text()
	in.Subject, _ = fields.Subject.Text()
	m.Properties, m.Body, m.Extensions = in.properties, body, in.extensions
	return nil
}

func (in *Incoming) dropLargeBuffers() {
	if cap(in.properties)+cap(in.extensions) > maxKeptBytes {
		in.properties, in.extensions = nil, nil
	}
}

// storedForm divides a message's sections between the extension and the body.
func storedForm(sections *wire10.Sections) (s stored, body []byte) {
	s = stored{
		form: typedBody, annotations: wire10.SectionValue(sections.MessageAnnotations), properties: sections.Properties,
		applicationProperties: sections.ApplicationProperties, footer: sections.Footer,
	}
	body = sections.Body
	switch {
	case sections.BodyKind == wire10.BodyNone:
		s.form = payload
	case sections.BodyKind == wire10.BodyData && sections.BodyCount > 1:
		s.form = dataSections
	case sections.BodyKind == wire10.BodyData:
		content, _ := wire10.SectionValue(body).Bytes()
		at := len(body) - len(content)
		s.form, s.dataPrefix, body = payload, body[:at], body[at:]
	}
	return s, body
}

// writeProperties fills in.properties with the encoded values that the broker uses.
func (in *Incoming) writeProperties(header []byte, annotations wire10.Raw, fields *wire10.Properties) error {
	var flags wire.PropertyFlags
	b, err := appendBrokerHeaders(append(in.properties[:0], 0, 0, 0, 0, 0, 0), annotations)
	if err != nil {
		return err
	}
	if size := len(b) - 6; size > 0 {
		flags |= wire.HasHeaders
		binary.BigEndian.PutUint32(b[2:], uint32(size))
	} else {
		b = b[:2]
	}
	h, err := wire10.ParseHeader(header)
	if err != nil {
		return err
	}
	if h.Durable { // as in RabbitMQ, a non-durable message has no delivery mode
		flags, b = flags|wire.HasDeliveryMode, append(b, persistent)
	}
	if h.Priority.Set || in.JMS {
		flags, b = flags|wire.HasPriority, append(b, h.Priority.Or(jmsDefaultPriority))
	}
	if h.TTL.Set {
		var digits [10]byte
		flags, b = flags|wire.HasExpiration, appendShortString(b, strconv.AppendUint(digits[:0], uint64(h.TTL.Value), 10))
	}
	if t, ok := fields.CreationTime.Timestamp(); ok && t >= 0 {
		flags, b = flags|wire.HasTimestamp, binary.BigEndian.AppendUint64(b, uint64(t/1000))
	}
	if user, ok := fields.UserID.Bytes(); len(user) > maxShortString {
		return fmt.Errorf("%w: user-id has %d bytes; the maximum is %d", ErrInvalidField, len(user), maxShortString)
	} else if ok && len(user) > 0 { // treat an empty user-id as absent, because that is how Qpid Proton encodes an unset one
		flags, b = flags|wire.HasUserID, appendShortString(b, user)
	}
	binary.BigEndian.PutUint16(b, uint16(flags))
	in.properties = b
	return nil
}

// persistent is the 0-9-1 delivery mode of a durable message.
const persistent = 2

// jmsDefaultPriority is the priority that JMS clients leave out of the header. For other clients, a missing priority stays missing, as in
// RabbitMQ. A classic queue then sorts the message last.
const jmsDefaultPriority = 4

// appendBrokerHeaders appends a table entry for each annotation that routing or an interceptor reads. If an
// annotation is repeated, the first value wins.
func appendBrokerHeaders(b []byte, annotations wire10.Raw) (_ []byte, err error) {
	var hasCC, hasNode, hasTime bool
	entries := annotations.Map()
	for key, value, ok := entries.Next(); ok; key, value, ok = entries.Next() {
		switch name, _ := key.Text(); {
		case string(name) == annotationCC && !hasCC:
			if b, err = appendCC(b, value); err != nil {
				return nil, err
			}
			hasCC = true
		case string(name) == routedBy && !hasNode && value.Type() == wire10.TypeString:
			node, _ := value.Text()
			b, hasNode = appendLongString(appendShortString(b, routedBy), 'S', node), true
		case string(name) == annotationReceivedTime && !hasTime && value.Type() == wire10.TypeTimestamp:
			t, _ := value.Timestamp()
			b, hasTime = appendLong(appendShortString(b, headerReceivedTime), int64(t)), true
		}
	}
	return b, nil
}

func appendCC(b []byte, value wire10.Raw) ([]byte, error) {
	keys := value.List()
	if value.Type() != wire10.TypeList || keys.Len() > wire.ArrayEntriesMax {
		return nil, fmt.Errorf("%w: the annotation x-cc must be a list of at most %d strings", ErrInvalidField, wire.ArrayEntriesMax)
	}
	b = append(appendShortString(b, headerCC), 'A', 0, 0, 0, 0)
	start := len(b)
	for key, ok := keys.Next(); ok; key, ok = keys.Next() {
		if key.Type() != wire10.TypeString {
			return nil, fmt.Errorf("%w: the annotation x-cc must be a list of strings, but contains a value of type %v", ErrInvalidField, key.Type())
		}
		text, _ := key.Text()
		b = appendLongString(b, 'S', text)
	}
	return closeLength(b, start), nil
}

const (
	streamFilterValue = "x-stream-filter-value"
	// maxReorderedSections limits the work of repairing the order of a message's sections.
	maxReorderedSections = 16
)

// ReadStreamEntry is like Read for bytes that were published with the stream protocol, which stores them unchecked. It therefore never
// fails: bytes that are not an AMQP 1.0 message become the payload. The annotations x-exchange and x-routing-key, if present,
// replace m.Exchange and m.RoutingKey.
func (in *Incoming) ReadStreamEntry(encoded []byte, m *queue.Message) {
	in.dropLargeBuffers()
	in.To, in.Subject = nil, nil
	sections, err := wire10.ScanMessage(encoded)
	if err != nil {
		sections, err = wire10.ScanMessage(sortSections(encoded))
	}
	s, body := storedForm(&sections)
	if err != nil || (sections.BodyKind == wire10.BodyNone && sections.Header == nil && sections.MessageAnnotations == nil && sections.Bare == nil) {
		body = encoded
		s = stored{form: payload, dataPrefix: wire10.AppendBinaryHeader(wire10.AppendDescriptor(in.dataPrefix[:0], wire10.CodeData), len(body))}
	}
	fields := s.fields()
	if in.writeProperties(sections.Header, s.annotations, &fields) != nil {
		// An invalid x-cc or an overlong user ID cannot be a 0-9-1 property. Without them the call cannot fail, because the header was scanned.
		fields.UserID = nil
		_ = in.writeProperties(sections.Header, nil, &fields)
	}
	in.extensions = s.appendTo(in.extensions[:0])
	m.Properties, m.Body, m.Extensions = in.properties, body, in.extensions
	setName(&m.Exchange, s.annotations, annotationExchange)
	setName(&m.RoutingKey, s.annotations, annotationRoutingKey)
}

// setName replaces *name with an annotation that is a valid short string.
func setName(name *string, annotations wire10.Raw, key string) {
	value, _ := annotations.Lookup(key)
	if text, ok := value.Text(); ok && isShortString(text) && *name != string(text) {
		*name = string(text)
	}
}

// sortSections returns a copy of a message with its sections in the order of the specification, or nil if the bytes are not a short list of
// sections. RabbitMQ reads the sections of a stream entry in any order, so a stream client's encoder can get the order wrong unnoticed.
func sortSections(encoded []byte) []byte {
	type section struct {
		code    uint64
		encoded []byte
	}
	sections := make([]section, 0, maxReorderedSections)
	for b := encoded; len(b) > 0; {
		code, _, rest, err := wire10.NextSection(b)
		if err != nil || len(sections) == maxReorderedSections {
			return nil
		}
		sections, b = append(sections, section{code, b[:len(b)-len(rest)]}), rest
	}
	slices.SortStableFunc(sections, func(a, b section) int { return cmp.Compare(a.code, b.code) })
	sorted := make([]byte, 0, len(encoded))
	for _, s := range sections {
		sorted = append(sorted, s.encoded...)
	}
	return sorted
}

// StreamFilterValue returns the header or annotation x-stream-filter-value if it is a string, and otherwise nil. The result points into m.
func StreamFilterValue(m *queue.Message) []byte {
	if bytes.Contains(m.Properties, []byte(streamFilterValue)) {
		var p basic
		p.parse(m.Properties)
		for name, value := range wire.Entries(p.get(wire.HasHeaders)) {
			if string(name) == streamFilterValue && value[0] == 'S' {
				return value[5:]
			}
		}
	}
	var s stored
	if len(m.Extensions) == 0 || !s.load(m.Extensions) {
		return nil
	}
	value, _ := s.annotations.Lookup(streamFilterValue)
	text, _ := value.Text()
	return text
}

// EnvelopeHeader marks an envelope: a 0-9-1 message whose body is an encoded AMQP 1.0 message. Envelopes let a migration publish messages
// of both protocols on one 0-9-1 channel, so that they stay in order and keep their routing keys.
const EnvelopeHeader = "x-warren-amqp10-envelope"

// OpenEnvelope unwraps an envelope in place. The envelope's properties become the stored Properties. It fails if the wrapped message's user
// ID differs from the envelope's: the broker validates only the envelope's, so the wrapped one could be forged.
func OpenEnvelope(m *queue.Message) error {
	var content queue.Message
	if err := new(Incoming).Read(m.Body, &content); err != nil {
		return err
	}
	pieces, err := wire.SplitProperties(m.Properties)
	if err != nil {
		return err
	}
	var outer, inner basic
	outer.parse(m.Properties)
	inner.parse(content.Properties)
	if !bytes.Equal(outer.get(wire.HasUserID), inner.get(wire.HasUserID)) {
		return fmt.Errorf("%w: the user-id differs from the envelope's", ErrInvalidField)
	}
	pieces.DropHeader(EnvelopeHeader)
	properties, err := pieces.Join(nil)
	if err != nil {
		return err
	}
	m.Properties, m.Body, m.Extensions = properties, content.Body, content.Extensions
	return nil
}
