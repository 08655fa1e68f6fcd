package removal

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"math"
	"strconv"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/broker/typed"
)

const (
	uuidPrefix = "urn:uuid:"
	uuidLength = 36
	// correlationIDField is the position of correlation-id in the AMQP 1.0 properties. The message-id is first.
	correlationIDField = 5
)

// value is an encoded ID or header value. It points into its message. At most one field is set, and none if the value is absent.
type value struct {
	amqp091 typed.Field
	amqp10  wire10.Raw
}

// textBuffer is large enough for the text of any number or UUID.
type textBuffer [128]byte

func stringValue(text []byte) value { return value{amqp091: typed.Field{Kind: 'S', Value: text}} }

// headerValue splits a valid encoded header value.
func headerValue(encoded []byte) value {
	if encoded[0] == 'S' || encoded[0] == 'x' {
		return stringValue(encoded[5:])
	}
	return value{amqp091: typed.Field{Kind: encoded[0], Value: encoded[1:]}}
}

// idsOf returns a message's IDs. An ID that does not fit an AMQP 0-9-1 property is stored in a header.
func idsOf(m *queue.Message) (messageID, correlationID value) {
	if _, parts, ok := m.Extensions.AMQP10(); ok {
		if parts[1] == nil {
			return value{}, value{}
		}
		fields := wire10.SectionValue(parts[1]).List()
		messageID.amqp10, _ = fields.Next()
		for range correlationIDField {
			correlationID.amqp10, _ = fields.Next()
		}
		return messageID, correlationID
	}
	var headers []byte
	for flag, encoded := range wire.PropertyValues(m.Properties) {
		switch flag {
		case wire.HasHeaders:
			headers = encoded
		case wire.HasCorrelationID:
			correlationID = stringValue(encoded)
		case wire.HasMessageID:
			messageID = stringValue(encoded)
		}
	}
	if !bytes.Contains(headers, []byte("-id")) { // much faster than reading the table
		return messageID, correlationID
	}
	for name, encoded := range wire.Entries(headers) {
		switch {
		case messageID.amqp091.Kind == 0 && string(name) == "x-message-id":
			messageID = headerValue(encoded)
		case correlationID.amqp091.Kind == 0 && string(name) == "x-correlation-id":
			correlationID = headerValue(encoded)
		}
	}
	return messageID, correlationID
}

// eachHeader calls visit for each header until it returns false. The publisher's own headers come first.
func eachHeader(m *queue.Message, visit func(name []byte, v value) bool) {
	if _, parts, ok := m.Extensions.AMQP10(); ok {
		if parts[2] != nil && !eachEntry10(wire10.SectionValue(parts[2]), visit) {
			return
		}
		if !eachEntry10(parts[0], visit) {
			return
		}
	}
	var headers []byte
	for flag, encoded := range wire.PropertyValues(m.Properties) {
		if flag == wire.HasHeaders {
			headers = encoded
			break
		}
	}
	for name, encoded := range wire.Entries(headers) {
		if !visit(name, headerValue(encoded)) {
			return
		}
	}
}

func eachEntry10(table wire10.Raw, visit func(name []byte, v value) bool) (more bool) {
	for entries := table.Map(); ; {
		key, encoded, ok := entries.Next()
		if !ok {
			return true
		}
		name, isText := key.Text()
		if isText && !visit(name, value{amqp10: encoded}) {
			return false
		}
	}
}

// equals reports whether the value has the given canonical text.
func (v value) equals(want []byte) bool {
	var buffer textBuffer
	text, ok := v.text(buffer[:0])
	return ok && bytes.Equal(canonical(text), want)
}

// text returns the value as text, which points into the message or into the empty slice buffer. It returns false for a value that is absent
// or has no text, such as a table.
func (v value) text(buffer []byte) (text []byte, ok bool) {
	if v.amqp10 != nil {
		return text10(buffer, v.amqp10)
	}
	f := v.amqp091
	if f.Kind == 'S' {
		return printable(buffer, f.Value), true
	}
	if text, ok := f.AppendID(buffer); ok {
		return text, true
	}
	switch f.Kind {
	case 't':
		return strconv.AppendBool(buffer, f.Value[0] != 0), true
	case 'T':
		return strconv.AppendUint(buffer, binary.BigEndian.Uint64(f.Value), 10), true
	case 'f':
		return appendFloat(buffer, float64(math.Float32frombits(binary.BigEndian.Uint32(f.Value))), 32), true
	case 'd':
		return appendFloat(buffer, math.Float64frombits(binary.BigEndian.Uint64(f.Value)), 64), true
	case 'D':
		return appendFloat(buffer, float64(int32(binary.BigEndian.Uint32(f.Value[1:])))/math.Pow10(int(f.Value[0])), 64), true
	}
	return nil, false
}

func text10(buffer []byte, r wire10.Raw) (text []byte, ok bool) {
	if b, ok := r.Bytes(); ok {
		return printable(buffer, b), true
	}
	if n, ok := r.Uint(); ok {
		return strconv.AppendUint(buffer, n, 10), true
	}
	if n, ok := r.Int(); ok {
		return strconv.AppendInt(buffer, n, 10), true
	}
	if id, ok := r.UUID(); ok {
		buffer = hex.AppendEncode(append(buffer, uuidPrefix...), id[:4])
		for _, part := range [...][]byte{id[4:6], id[6:8], id[8:10], id[10:]} {
			buffer = hex.AppendEncode(append(buffer, '-'), part)
		}
		return buffer, true
	}
	if f, ok := r.Float(); ok {
		if r.Type() == wire10.TypeFloat {
			return appendFloat(buffer, f, 32), true
		}
		return appendFloat(buffer, f, 64), true
	}
	if b, ok := r.Bool(); ok {
		return strconv.AppendBool(buffer, b), true
	}
	if t, ok := r.Timestamp(); ok {
		return strconv.AppendInt(buffer, int64(t), 10), true
	}
	if c, ok := r.Char(); ok {
		return utf8.AppendRune(buffer, rune(c)), true
	}
	if t := r.Type(); t >= wire10.TypeDecimal32 && t <= wire10.TypeDecimal128 {
		return typed.Field{Kind: typed.IEEEDecimal, Value: r[1:]}.AppendID(buffer)
	}
	return nil, false
}

// appendFloat uses an exponent only for a number that would otherwise be very long.
func appendFloat(dst []byte, f float64, bits int) []byte {
	if size := math.Abs(f); size != 0 && (size < 1e-9 || size >= 1e21) {
		return strconv.AppendFloat(dst, f, 'g', -1, bits)
	}
	return strconv.AppendFloat(dst, f, 'f', -1, bits)
}

// printable returns b if it is UTF-8, and its hexadecimal form otherwise.
func printable(buffer, b []byte) []byte {
	if utf8.Valid(b) {
		return b
	}
	return hex.AppendEncode(buffer, b)
}
