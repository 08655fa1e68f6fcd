package format10

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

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
	var fields wire10.Properties
	if len(s.properties) > 0 {
		fields = s.fields()
	}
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
