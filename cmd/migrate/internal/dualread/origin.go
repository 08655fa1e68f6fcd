package dualread

import (
	"bytes"
	"maps"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

// origin says how likely it is that a message was published over AMQP 1.0. Each field of the message's AMQP 1.0 form is rated separately,
// and the highest rating applies to the message.
type origin uint8

const (
	convertible origin = iota // AMQP 0-9-1 can express the whole message
	doubtful                  // the message looks like AMQP 1.0, but may have been converted from another protocol
	native                    // only an AMQP 1.0 publisher can produce the message
)

const (
	maxShortString = 255
	// maxTime is a time in the year 5138. Any later time must come from a 0-9-1 timestamp in the wrong unit, and may have overflowed.
	maxTime = 1e14
)

func (o origin) when(condition bool) origin {
	if condition {
		return o
	}
	return convertible
}

func originOf(s *wire10.Sections) origin {
	p, _ := wire10.ParseProperties(s.Properties) // cannot fail: ScanMessage has validated the section
	isSet := func(field wire10.Raw) bool { return !field.IsNull() }
	if s.BodyKind != wire10.BodyData || s.BodyCount > 1 || s.Footer != nil ||
		slices.ContainsFunc([]wire10.Raw{p.To, p.Subject, p.AbsoluteExpiryTime, p.GroupSequence, p.ReplyToGroupID}, isSet) {
		return native
	}
	o := max(idOrigin(p.MessageID), idOrigin(p.CorrelationID), valueOrigin(p.CreationTime))
	for _, field := range []wire10.Raw{p.GroupID, p.ContentType, p.ContentEncoding} {
		text, _ := field.Text()
		o = max(o, native.when(len(text) > maxShortString))
	}
	if address, ok := p.ReplyTo.Text(); ok { // a reply-to without /queues/ does not prove AMQP 1.0: it can also come from MQTT, or from 0-9-1 before RabbitMQ 4.2
		o = max(o, doubtful.when(!bytes.HasPrefix(address, []byte("/queues/")) || len(address) > maxShortString))
	}
	for key, value := range entries(wire10.SectionValue(s.ApplicationProperties)) {
		name, _ := key.Text()
		o = max(o, valueOrigin(value), native.when(isExtension(name) || len(name) > maxShortString || value.Type() >= wire10.TypeList))
	}
	for key, value := range entries(wire10.SectionValue(s.MessageAnnotations)) {
		switch name, _ := key.Text(); string(name) {
		case "x-opt-deaths", "x-opt-rabbitmq-received-time", sentTime, streamOffset, deliveryCount, acquiredCount: // annotations added by the broker
		default:
			o = max(o, valueOrigin(value), native.when(!isExtension(name) || len(name) > maxShortString))
		}
	}
	return o
}

func isExtension(name []byte) bool { return bytes.HasPrefix(name, []byte("x-")) }

func idOrigin(id wire10.Raw) origin {
	switch text, _ := id.Text(); {
	case id.IsNull(), id.Type() == wire10.TypeUUID:
		return convertible
	case id.Type() == wire10.TypeBinary, bytes.HasPrefix(text, []byte("urn:uuid:")):
		return doubtful
	default:
		return native.when(id.Type() != wire10.TypeString || len(text) > maxShortString)
	}
}

func valueOrigin(v wire10.Raw) (o origin) {
	if v.IsNull() {
		return convertible
	}
	switch v.Type() {
	case wire10.TypeUlong, wire10.TypeDecimal32, wire10.TypeDecimal64, wire10.TypeDecimal128, wire10.TypeChar,
		wire10.TypeUUID, wire10.TypeSymbol, wire10.TypeArray, wire10.TypeDescribed:
		return native
	case wire10.TypeTimestamp:
		t, _ := v.Timestamp()
		return native.when(t%1000 != 0 && -maxTime < t && t < maxTime)
	case wire10.TypeBinary, wire10.TypeString: // conversion from 0-9-1 makes valid text a string and other bytes a binary, so a mismatch suggests an AMQP 1.0 publisher
		b, _ := v.Bytes()
		isText := utf8.Valid(b) && bytes.IndexByte(b, 0) < 0
		return doubtful.when(isText != (v.Type() == wire10.TypeString))
	case wire10.TypeList:
		for items := v.List(); items.Len() > 0; {
			item, _ := items.Next()
			o = max(o, valueOrigin(item))
		}
	case wire10.TypeMap:
		for key, value := range entries(v) {
			o = max(o, valueOrigin(value), native.when(key.Type() != wire10.TypeSymbol))
		}
	}
	return o
}

// only091 reports whether a 0-9-1 message has a value that RabbitMQ cannot convert to AMQP 1.0.
func only091(p *wire.Properties, body []byte) bool {
	if p.Type == encodedBodyType {
		if s, err := wire10.ScanMessage(body); err != nil || s.BodyKind == wire10.BodyNone {
			return true
		}
	}
	ttl, _ := strconv.ParseUint(p.Expiration, 10, 64) // 0 if the message has no expiration
	return ttl > math.MaxUint32 || p.Timestamp.Unix() > maxTime || !utf8.ValidString(p.ReplyTo) || hasDecimal(p.Headers)
}

func hasDecimal(value any) bool {
	switch v := value.(type) {
	case wire.Decimal:
		return true
	case []any:
		return slices.ContainsFunc(v, hasDecimal)
	case wire.Table:
		return hasDecimal(slices.Collect(maps.Values(v)))
	}
	return false
}
