package format10

import (
	"bytes"
	"encoding/hex"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

// Delivery holds the queue's metadata for one delivery of a message.
type Delivery struct {
	Redelivered bool
	Failed      uint32 // the header's delivery-count
	Requeued    uint32 // value of the x-delivery-count annotation; 0 omits the annotation
	Stream      bool   // adds the annotation x-stream-offset
	Offset      uint64
	Forward     bool // the message goes to another broker, so x-exchange and x-routing-key are not added
}

// AppendDelivery encodes a stored message of any protocol for an AMQP 1.0 consumer. The three results, in order, form the transfer's
// payload. The head is appended to dst. The body and footer point into m.
func AppendDelivery(dst []byte, m *queue.Message, d Delivery) (head, body, footer []byte) {
	var s stored
	var p basic
	native := s.load(m.Extensions)
	p.parse(m.Properties)

	h := wire10.Header{FirstAcquirer: !d.Redelivered && d.Failed == 0 && !m.Died, DeliveryCount: d.Failed}
	if mode := p.get(wire.HasDeliveryMode); mode != nil {
		h.Durable = mode[0] == persistent
	}
	if priority := p.get(wire.HasPriority); priority != nil {
		h.Priority = wire10.Some(priority[0])
	}
	if expiration := p.get(wire.HasExpiration); expiration != nil {
		h.TTL = ttlOf(string(expiration))
	}
	dst = appendAnnotations(wire10.AppendDescriptor(h.Append(dst), wire10.CodeMessageAnnotations), m, &p, s.annotations, d)
	if native {
		return append(append(append(dst, s.properties...), s.applicationProperties...), s.dataPrefix...), m.Body, s.footer
	}
	dst = appendApplicationProperties(appendProperties(dst, &p), &p)
	if string(p.get(wire.HasType)) != encodedBodyType || !isBodySections(m.Body) {
		dst = wire10.AppendBinaryHeader(wire10.AppendDescriptor(dst, wire10.CodeData), len(m.Body))
	}
	return dst, m.Body, nil
}

// ttlOf converts an expiration property to an AMQP 1.0 TTL, capped at the field's maximum of 49 days.
func ttlOf(expiration string) wire10.Optional[uint32] {
	ms, err := strconv.ParseInt(expiration, 10, 64)
	if err != nil || ms < 0 {
		return wire10.Optional[uint32]{}
	}
	return wire10.Some(uint32(min(ms, math.MaxUint32)))
}

// isBodySections reports whether b consists of body sections and, optionally, a footer.
func isBodySections(b []byte) bool {
	s, err := wire10.ScanMessage(b)
	return err == nil && s.BodyKind != wire10.BodyNone && len(s.Body)+len(s.Footer) == len(b)
}

// names is a small set of map keys. A 1.0 map must not have the same key twice.
type names [][]byte

func (n names) has(name []byte) bool {
	return slices.ContainsFunc(n, func(other []byte) bool { return bytes.Equal(other, name) })
}

// Annotation names as byte slices. Converting the string constants at each use would allocate for every delivery.
var (
	exchangeName, routingKeyName    = []byte(annotationExchange), []byte(annotationRoutingKey)
	offsetName, countName, typeName = []byte(streamOffset), []byte(deliveryCount), []byte(annotationType)
)

// appendAnnotations appends the map of message annotations. It merges four sources, listed from highest to lowest precedence: the delivery,
// "modified" outcomes, the headers, and the published annotations.
func appendAnnotations(dst []byte, m *queue.Message, p *basic, published wire10.Raw, d Delivery) []byte {
	dst, mark := wire10.BeginMap(dst)
	seen := make(names, 0, 16)
	if !d.Forward {
		dst = appendText(wire10.AppendSymbol(dst, annotationExchange), m.Exchange)
		dst = appendText(wire10.AppendSymbol(dst, annotationRoutingKey), m.RoutingKey)
		seen = append(seen, exchangeName, routingKeyName)
	}
	if d.Stream {
		dst, seen = wire10.AppendLong(wire10.AppendSymbol(dst, streamOffset), int64(d.Offset)), append(seen, offsetName)
	}
	if d.Requeued > 0 {
		dst, seen = wire10.AppendLong(wire10.AppendSymbol(dst, deliveryCount), int64(d.Requeued)), append(seen, countName)
	}
	if kind := p.get(wire.HasType); kind != nil {
		dst, seen = appendText(wire10.AppendSymbol(dst, annotationType), string(kind)), append(seen, typeName)
	}
	modified := modifications(m.Extensions).Map()
	for key, value, ok := modified.Next(); ok; key, value, ok = modified.Next() {
		if name, _ := key.Text(); !seen.has(name) {
			dst, seen = append(append(dst, key...), value...), append(seen, name)
		}
	}
	dst, seen = appendHeaderAnnotations(dst, p.get(wire.HasHeaders), m.Died, seen)
	pairs := len(seen)
	entries := published.Map()
	for key, value, ok := entries.Next(); ok; key, value, ok = entries.Next() {
		// Never copy the publisher's x-cc. It is rebuilt from the CC header, so it must stay absent if dead-lettering removed that header.
		if name, isText := key.Text(); !isText || (!seen.has(name) && string(name) != annotationCC) {
			dst, pairs = append(append(dst, key...), value...), pairs+1
		}
	}
	return wire10.EndMap(dst, mark, pairs)
}

// appendHeaderAnnotations appends the headers that map to AMQP 1.0 annotations, and adds their names to the "seen" set.
func appendHeaderAnnotations(dst, headers []byte, died bool, seen names) ([]byte, names) {
	for name, value := range wire.Entries(headers) {
		convert := appendValue10
		switch {
		case string(name) == headerCC && value[0] == 'A':
			name, convert = []byte(annotationCC), appendRoutingKeys10
		case string(name) == headerDeaths && died:
			name, convert = []byte(annotationDeaths), appendDeaths10
		case string(name) == annotationDeaths && died:
			continue
		case string(name) == headerReceivedTime && value[0] == 'l':
			name, convert = []byte(annotationReceivedTime), appendLongAsTimestamp
		case string(name) == sentTime && value[0] == 'l':
			convert = appendLongAsTimestamp
		}
		if hasXPrefix(name) && isASCII(name) && !seen.has(name) {
			dst, seen = convert(wire10.AppendSymbol(dst, name), value), append(seen, name)
		}
	}
	return dst, seen
}

// appendRoutingKeys10 converts the CC header to x-cc. It keeps only strings, because brokers refuse any other value in x-cc.
func appendRoutingKeys10(dst, array []byte) []byte {
	items, _ := wire.SplitArray(array) // the array is known to be valid
	dst, mark := wire10.BeginList(dst)
	count := 0
	for _, item := range items {
		if key, ok := wire.Longstr(item); ok && utf8.ValidString(key) {
			dst, count = wire10.AppendString(dst, key), count+1
		}
	}
	return wire10.EndList(dst, mark, count)
}

// appendProperties appends an AMQP 1.0 properties section for a 0-9-1 message. It omits an empty section.
func appendProperties(dst []byte, p *basic) []byte {
	const converted = wire.HasMessageID | wire.HasUserID | wire.HasReplyTo | wire.HasCorrelationID | wire.HasContentType |
		wire.HasContentEncoding | wire.HasTimestamp | wire.HasAppID
	if p.present&converted == 0 {
		return dst
	}
	dst, mark := wire10.BeginList(wire10.AppendDescriptor(dst, wire10.CodeProperties))
	dst = appendID10(dst, p.get(wire.HasMessageID))
	if user := p.get(wire.HasUserID); user != nil {
		dst = wire10.AppendBinary(dst, user)
	} else {
		dst = wire10.AppendNull(dst)
	}
	dst = wire10.AppendNull(wire10.AppendNull(dst)) // the fields "to" and "subject"
	if name := p.get(wire.HasReplyTo); name != nil {
		dst = wire10.AppendString(dst, appendEscaped(append(make([]byte, 0, 128), queuePrefix...), name))
	} else {
		dst = wire10.AppendNull(dst)
	}
	dst = appendID10(dst, p.get(wire.HasCorrelationID))
	for _, symbol := range [...][]byte{p.get(wire.HasContentType), p.get(wire.HasContentEncoding)} {
		if symbol != nil && isASCII(symbol) {
			dst = wire10.AppendSymbol(dst, symbol)
		} else {
			dst = wire10.AppendNull(dst)
		}
	}
	dst = wire10.AppendNull(dst) // absolute-expiry-time
	if seconds := p.get(wire.HasTimestamp); seconds != nil {
		dst = wire10.AppendTimestamp(dst, timestampOf(seconds))
	} else {
		dst = wire10.AppendNull(dst)
	}
	if app := p.get(wire.HasAppID); app != nil && utf8.Valid(app) {
		dst = wire10.AppendString(dst, app)
	} else {
		dst = wire10.AppendNull(dst)
	}
	return wire10.EndList(dst, mark, 11)
}

// appendID10 appends a message ID or a correlation ID.
func appendID10(dst, id []byte) []byte {
	if id == nil {
		return wire10.AppendNull(dst)
	}
	if text, ok := bytes.CutPrefix(id, []byte(uuidPrefix)); ok && len(text) == 36 && text[8] == '-' && text[13] == '-' && text[18] == '-' && text[23] == '-' {
		var uuid wire10.UUID
		if n, err := hex.Decode(uuid[:], bytes.ReplaceAll(text, []byte("-"), nil)); err == nil && n == len(uuid) {
			return wire10.AppendUUID(dst, uuid)
		}
	}
	if !utf8.Valid(id) {
		return wire10.AppendBinary(dst, id)
	}
	return wire10.AppendString(dst, id)
}

// appendEscaped percent-encodes everything but the unreserved characters of RFC 3986.
func appendEscaped(dst, name []byte) []byte {
	const digits = "0123456789ABCDEF"
	for _, c := range name {
		if ('a' <= c|0x20 && c|0x20 <= 'z') || ('0' <= c && c <= '9') || c == '-' || c == '.' || c == '_' || c == '~' {
			dst = append(dst, c)
		} else {
			dst = append(dst, '%', digits[c>>4], digits[c&15])
		}
	}
	return dst
}

// appendApplicationProperties appends an application-properties section for a 0-9-1 message. It omits an empty section.
func appendApplicationProperties(dst []byte, p *basic) []byte {
	headers, start := p.get(wire.HasHeaders), len(dst)
	if headers == nil {
		return dst
	}
	dst, mark := wire10.BeginMap(wire10.AppendDescriptor(dst, wire10.CodeApplicationProperties))
	seen := make(names, 0, 16)
	for name, value := range wire.Entries(headers) {
		if !hasXPrefix(name) && value[0] != 'A' && value[0] != 'F' && utf8.Valid(name) && !seen.has(name) {
			dst, seen = appendValue10(wire10.AppendString(dst, name), value), append(seen, name)
		}
	}
	if len(seen) == 0 {
		return dst[:start]
	}
	return wire10.EndMap(dst, mark, len(seen))
}

// modifications returns an encoded map of the annotations added by "modified" outcomes. It returns nil if there are none.
func modifications(e queue.Extensions) wire10.Raw {
	added := e.Annotations()
	if len(added) == 0 {
		return nil
	}
	out, mark := wire10.BeginMap(make([]byte, 0, len(added)+64))
	pairs := 0
	for name, value := range added.All() {
		if _, rest, err := wire10.Split(value); err == nil && len(rest) == 0 && !isMaintainedByBroker(name) {
			out, pairs = append(wire10.AppendSymbol(out, name), value...), pairs+1
		}
	}
	return wire10.EndMap(out, mark, pairs)
}

// isMaintainedByBroker reports whether an annotation holds routing keys or message history. Consumers cannot set these with a "modified"
// outcome. A consumer that echoed the value it had received would otherwise hide all of the broker's later updates.
func isMaintainedByBroker(name []byte) bool {
	switch string(name) {
	case annotationCC, annotationDeaths, deliveryCount, "x-acquired-count", streamOffset:
		return true
	}
	return bytes.HasPrefix(name, []byte("x-first-death-")) || bytes.HasPrefix(name, []byte("x-last-death-"))
}

// withModifications returns properties with the annotations from "modified" outcomes added as headers, up to the size limit. It is for
// messages that were not published with AMQP 1.0.
func withModifications(properties []byte, modified wire10.Raw, maxBytes int) []byte {
	if modified == nil {
		return properties
	}
	p, err := wire.SplitProperties(properties)
	if err != nil { // not expected: the properties were validated at publish
		return properties
	}
	t := headerTable{maxBytes: maxBytes - len(properties)}
	t.addAnnotations(modified)
	for name, value := range wire.Entries(t.encoded) {
		if len(p.Headers) < wire.TableEntriesMax {
			p.DropHeader(string(name))
			p.SetHeader(string(name), value)
		}
	}
	out, err := p.Join(nil)
	if err != nil { // not expected: the limits were checked above
		return properties
	}
	return out
}
