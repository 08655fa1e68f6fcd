package format10

import (
	"bytes"
	"net/url"
	"strconv"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

// DefaultPropertyBytes is the maximum size of the encoded properties in a 0-9-1 frame of the default size.
const DefaultPropertyBytes = 131_052

// To091 prepares a message for code that reads 0-9-1 properties. It converts a 1.0 message, and turns annotations from "modified" outcomes
// into headers. It never fails. Instead, it omits a header if 0-9-1 cannot express the header or if the properties would exceed
// maxPropertyBytes.
func To091(m *queue.Message, maxPropertyBytes int) {
	if len(m.Extensions) == 0 {
		return
	}
	var s stored
	if !s.load(m.Extensions) {
		m.Properties = withModifications(m.Properties, modifications(m.Extensions), maxPropertyBytes)
		return
	}
	m.Properties = s.properties091(m.Properties, modifications(m.Extensions), maxPropertyBytes)
	m.Extensions = m.Extensions.Without(queue.ExtensionAMQP10)
	if s.form == dataSections {
		m.Body = concatenate(m.Body)
		m.Extensions = append(queue.Extensions(nil), m.Extensions...) // the copy lets the buffer with the original body be freed
	}
}

// Properties091 returns the properties that To091 would produce. They are for inspection only, and can be too large for a frame.
func Properties091(m *queue.Message) []byte {
	if len(m.Extensions) == 0 {
		return m.Properties
	}
	converted := queue.Message{Properties: m.Properties, Extensions: m.Extensions}
	To091(&converted, DefaultPropertyBytes+len(m.Properties)+2*len(m.Extensions))
	return converted.Properties
}

// concatenate returns the payloads of encoded data sections.
func concatenate(sections []byte) []byte {
	body := make([]byte, 0, len(sections))
	for len(sections) > 0 {
		_, value, rest, err := wire10.NextSection(sections)
		if err != nil { // not expected: the sections were validated at publish
			return append(body, sections...)
		}
		content, _ := value.Bytes()
		body, sections = append(body, content...), rest
	}
	return body
}

// properties091 converts the stored 1.0 sections to 0-9-1 properties. It merges in the message's stored Properties, passed as "own".
func (s *stored) properties091(own []byte, modified wire10.Raw, maxBytes int) []byte {
	var p basic
	p.parse(own)
	fields := s.fields()
	p.setText(wire.HasContentType, fields.ContentType)
	p.setText(wire.HasContentEncoding, fields.ContentEncoding)
	p.setText(wire.HasAppID, fields.GroupID)
	if s.form == typedBody {
		p.set(wire.HasType, []byte(encodedBodyType))
	} else if kind, ok := s.annotations.Lookup(annotationType); ok {
		p.setText(wire.HasType, kind)
	}
	p.setReplyTo(fields.ReplyTo)
	messageID, correlationID := p.setID(wire.HasMessageID, fields.MessageID), p.setID(wire.HasCorrelationID, fields.CorrelationID)

	ownHeaders := p.get(wire.HasHeaders)
	p.set(wire.HasHeaders, nil)
	t := headerTable{maxBytes: maxBytes - p.maxSize()}
	t.addAnnotations(modified)
	for name, value := range wire.Entries(ownHeaders) {
		if string(name) == headerDeaths {
			value = withoutDeathTimes(value)
		}
		if !t.add(name, value) && string(name) == headerDeaths {
			t.seen[headerDeaths] = struct{}{} // a publisher's value must not pass for the broker's
		}
	}
	t.add([]byte("x-message-id"), messageID)
	t.add([]byte("x-correlation-id"), correlationID)
	t.addAnnotations(s.annotations)
	entries := wire10.SectionValue(s.applicationProperties).Map()
	for key, value, ok := entries.Next(); ok; key, value, ok = entries.Next() {
		if name, ok := key.Text(); ok {
			t.convert(name, value)
		}
	}
	p.set(wire.HasHeaders, t.encoded)
	if len(t.seen) == 0 {
		p.present &^= wire.HasHeaders
	}
	return p.encode()
}

func isShortString(b []byte) bool {
	return len(b) <= maxShortString && utf8.Valid(b) && bytes.IndexByte(b, 0) < 0
}

// setText sets a property if the value is a valid short string.
func (p *basic) setText(flag wire.PropertyFlags, value wire10.Raw) {
	if text, ok := value.Text(); ok && isShortString(text) {
		p.set(flag, text)
	}
}

func (p *basic) setReplyTo(value wire10.Raw) {
	address, _ := value.Text()
	if escaped, ok := bytes.CutPrefix(address, []byte(queuePrefix)); !ok {
		p.setText(wire.HasReplyTo, value)
	} else if name, err := url.PathUnescape(string(escaped)); err == nil && len(name) <= maxShortString {
		p.set(wire.HasReplyTo, []byte(name))
	}
}

// setID sets the message ID or correlation ID property. A binary or overlong ID does not fit the property, so setID returns it encoded for
// the caller to add as a header.
func (p *basic) setID(flag wire.PropertyFlags, id wire10.Raw) (header []byte) {
	if id.IsNull() {
		return nil
	}
	switch text := appendID(nil, id); {
	case id.Type() == wire10.TypeBinary:
		return appendLongString(nil, 'x', text)
	case len(text) > maxShortString:
		return appendLongString(nil, 'S', text)
	default:
		p.set(flag, text)
		return nil
	}
}

// appendID appends a message ID or a correlation ID as text. A binary ID is appended unchanged.
func appendID(dst []byte, id wire10.Raw) []byte {
	if uuid, ok := id.UUID(); ok {
		return appendUUID(dst, uuid)
	}
	if n, ok := id.Uint(); ok {
		return strconv.AppendUint(dst, n, 10)
	}
	if n, ok := id.Int(); ok {
		return strconv.AppendInt(dst, n, 10)
	}
	b, _ := id.Bytes()
	return append(dst, b...)
}

// headerTable builds a header table within the limits of 0-9-1. If a name is repeated, the first value wins.
type headerTable struct {
	encoded  []byte // includes the length prefix
	maxBytes int
	seen     map[string]struct{}
	scratch  []byte
	// simpleOnly makes convert skip compound values, such as arrays. It is set after the first compound value that was decoded but could
	// not be added. This bounds the wasted work: a few bytes can encode a huge array, and one message can contain many.
	simpleOnly bool
}

// add adds an encoded header. It returns false if the value is nil, the name is a duplicate, or a limit would be exceeded.
func (t *headerTable) add(name, value []byte) bool {
	if t.encoded == nil {
		t.encoded, t.seen = make([]byte, 4, 256), make(map[string]struct{})
	}
	_, duplicate := t.seen[string(name)]
	if value == nil || duplicate || len(name) > maxShortString || len(t.seen) == wire.TableEntriesMax || len(t.encoded)+1+len(name)+len(value) > t.maxBytes {
		return false
	}
	t.seen[string(name)] = struct{}{}
	t.encoded = closeLength(append(appendShortString(t.encoded, name), value...), 4)
	return true
}

// convert adds a 1.0 value as a header if 0-9-1 can express the value.
func (t *headerTable) convert(name []byte, value wire10.Raw) {
	kind := value.Type()
	compound := kind == wire10.TypeList || kind == wire10.TypeMap || kind == wire10.TypeArray || kind == wire10.TypeDescribed
	if compound && t.simpleOnly {
		return
	}
	decoded, err := value.Decode()
	ok := err == nil
	if ok && string(name) == annotationDeaths {
		name, decoded = []byte(headerDeaths), deaths091(decoded)
	}
	if ok {
		t.scratch, ok = appendValue091(t.scratch[:0], decoded, 1)
	}
	if ok {
		ok = t.add(name, t.scratch)
	}
	if !ok && compound {
		t.simpleOnly = true
	}
}

// addAnnotations adds the annotations that are headers in 0-9-1.
func (t *headerTable) addAnnotations(annotations wire10.Raw) {
	entries := annotations.Map()
	for key, value, ok := entries.Next(); ok; key, value, ok = entries.Next() {
		switch name, _ := key.Text(); string(name) {
		case annotationExchange, annotationRoutingKey, headerDeaths:
		case annotationCC, annotationReceivedTime: // already stored as headers in Message.Properties
		case annotationDeaths:
			if _, died := t.seen[headerDeaths]; !died {
				t.convert(name, value)
			}
		default:
			if hasXPrefix(name) && !bytes.HasPrefix(name, []byte("x-basic-")) {
				t.convert(name, value)
			}
		}
	}
}
