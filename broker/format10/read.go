package format10

import (
	"bytes"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire10"
)

// Sections holds the encoded AMQP 1.0 sections that filters read, without their descriptors. An absent section is nil.
type Sections struct {
	Annotations           []byte // a map
	Properties            []byte // a list
	ApplicationProperties []byte // a map
}

// SectionsOf returns the sections that filters read. For an AMQP 1.0 message, they point into m and lack any annotations added after the
// publish. A message of another protocol is converted, using *scratch as a reusable buffer.
func SectionsOf(m *queue.Message, scratch *[]byte) Sections {
	var s stored
	if !s.load(m.Extensions) {
		var p basic
		p.parse(m.Properties)
		b := appendAnnotations((*scratch)[:0], m, &p, nil, Delivery{Forward: true})
		first := len(b)
		b = appendProperties(b, &p)
		second := len(b)
		b = appendApplicationProperties(b, &p)
		*scratch, s.annotations, s.properties, s.applicationProperties = b, b[:first], b[first:second], b[second:]
	}
	return Sections{s.annotations, wire10.SectionValue(s.properties), wire10.SectionValue(s.applicationProperties)}
}

// AppendGroupID appends the group-id of a 1.0 message.
func AppendGroupID(dst []byte, m *queue.Message) []byte {
	var s stored
	s.load(m.Extensions)
	return appendID(dst, s.fields().GroupID)
}

// AppendCorrelationID appends the correlation-id of a 1.0 message in its 0-9-1 form, whatever its type and length.
func AppendCorrelationID(dst []byte, m *queue.Message) []byte {
	var s stored
	s.load(m.Extensions)
	return appendID(dst, s.fields().CorrelationID)
}

// AbsoluteExpiry returns the absolute-expiry-time of a 1.0 message in Unix milliseconds. Some clients send 0 for a message that never
// expires, so ok is true only for a positive time.
func AbsoluteExpiry(m *queue.Message) (at int64, ok bool) {
	var s stored
	s.load(m.Extensions)
	t, ok := s.fields().AbsoluteExpiryTime.Timestamp()
	return int64(t), ok && t > 0
}

// Lookup decodes the named annotation from a 1.0 message's extensions. If the annotation is missing, it tries the application property of
// that name. A failed lookup is cheap.
func Lookup(e queue.Extensions, name string) (value any, ok bool) {
	var s stored
	if !bytes.Contains(e, []byte(name)) || !s.load(e) {
		return nil, false
	}
	raw, ok := s.annotations.Lookup(name)
	if !ok {
		if raw, ok = wire10.SectionValue(s.applicationProperties).Lookup(name); !ok {
			return nil, false
		}
	}
	value, err := raw.Decode()
	return value, err == nil
}

// LookupTime is like Lookup for time values. It converts a timestamp or a ulong to int64.
func LookupTime(e queue.Extensions, name string) (value any, ok bool) {
	value, ok = Lookup(e, name)
	switch v := value.(type) {
	case wire10.Timestamp:
		return int64(v), true
	case uint64:
		return int64(min(v, 1<<62)), true
	}
	return value, ok && value != nil
}
