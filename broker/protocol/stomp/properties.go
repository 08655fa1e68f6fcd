package stomp

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"strconv"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/protocol/stomp/frame"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// propertyHeaders maps the AMQP 0-9-1 properties to STOMP header names, in wire order. The entry for the "headers" property has no STOMP
// name.
var propertyHeaders = [...]struct {
	flag wire.PropertyFlags
	name string
}{
	{wire.HasContentType, "content-type"},
	{wire.HasContentEncoding, "content-encoding"},
	{wire.HasHeaders, ""},
	{wire.HasDeliveryMode, "persistent"},
	{wire.HasPriority, "priority"},
	{wire.HasCorrelationID, "correlation-id"},
	{wire.HasReplyTo, "reply-to"},
	{wire.HasExpiration, "expiration"},
	{wire.HasMessageID, "amqp-message-id"},
	{wire.HasTimestamp, "timestamp"},
	{wire.HasType, "type"},
	{wire.HasUserID, "user-id"},
	{wire.HasAppID, "app-id"},
}

const persistentMode = 2

// propertyFlag returns the flag of the AMQP property corresponding to a STOMP header, or 0 if there is no such property.
func propertyFlag(name []byte) wire.PropertyFlags {
	for _, p := range &propertyHeaders {
		if string(name) == p.name && p.flag != wire.HasHeaders {
			return p.flag
		}
	}
	return 0
}

// appendProperties encodes the headers of a SEND as AMQP 0-9-1 properties. If
// replyTo is not empty, it replaces the value of the reply-to header.
func appendProperties(dst []byte, f *frame.Frame, replyTo string) (_ []byte, err error) {
	flags := wire.HasHeaders
	for _, h := range f.Headers {
		flags |= propertyFlag(h.Name)
	}
	if flags&wire.HasDeliveryMode != 0 && !isTrue(f, "persistent") {
		flags &^= wire.HasDeliveryMode
	}
	dst = binary.BigEndian.AppendUint16(dst, uint16(flags))
	for _, p := range &propertyHeaders {
		if flags&p.flag == 0 {
			continue
		}
		var n uint64
		switch value, _ := f.Header(p.name); {
		case p.flag == wire.HasHeaders:
			dst, err = appendHeaderTable(dst, f)
		case p.flag == wire.HasDeliveryMode:
			dst = append(dst, persistentMode)
		case p.flag == wire.HasPriority:
			n, err = parseUint(p.name, value, 8)
			dst = append(dst, byte(n))
		case p.flag == wire.HasTimestamp:
			n, err = parseUint(p.name, value, 64)
			dst = binary.BigEndian.AppendUint64(dst, n)
		case p.flag == wire.HasReplyTo && replyTo != "":
			dst = append(append(dst, byte(len(replyTo))), replyTo...)
		case len(value) > maxNameSize:
			err = errorf("Invalid header", "The value of '%s' has %d bytes; the limit is %d.\n", p.name, len(value), maxNameSize)
		case p.flag == wire.HasExpiration:
			dst = appendExpiration(dst, value)
		default:
			dst = append(append(dst, byte(len(value))), value...)
		}
		if err != nil {
			return nil, err
		}
	}
	return dst, nil
}

// appendExpiration encodes the expiration property, which must be digits, from a duration in any form. It copies a plain integer as it is.
// It also copies a value that it cannot read, so that the error of package message quotes what the client sent.
func appendExpiration(dst, value []byte) []byte {
	var digits [20]byte
	if len(bytes.Trim(value, "+-0123456789")) > 0 {
		if ms, err := typed.Milliseconds(value); err == nil {
			text := strconv.AppendInt(digits[:0], ms, 10)
			return append(append(dst, byte(len(text))), text...)
		}
	}
	return append(append(dst, byte(len(value))), value...)
}

// appendHeaderTable encodes STOMP headers as an AMQP table of long strings. It skips headers that map to AMQP properties.
func appendHeaderTable(dst []byte, f *frame.Frame) ([]byte, error) {
	dst = append(dst, 0, 0, 0, 0)
	start := len(dst)
	for _, h := range f.Headers {
		if string(h.Name) == "destination" || propertyFlag(h.Name) != 0 {
			continue
		}
		if len(h.Name) > maxNameSize {
			return nil, errorf("Invalid header", "The header name '%.32s...' has %d bytes; the limit is %d.\n", h.Name, len(h.Name), maxNameSize)
		}
		dst = append(append(append(dst, byte(len(h.Name))), h.Name...), 'S')
		dst = append(binary.BigEndian.AppendUint32(dst, uint32(len(h.Value))), h.Value...)
	}
	binary.BigEndian.PutUint32(dst[start-4:], uint32(len(dst)-start))
	return dst, nil
}

// appendPropertyHeaders appends encoded properties as the headers of a MESSAGE.
func appendPropertyHeaders(dst []byte, v frame.Version, properties []byte) ([]byte, error) {
	view, err := wire.ViewProperties(properties)
	if err != nil {
		return dst, err
	}
	var scratch [len(replyQueuePrefix) + maxNameSize]byte
	rest := properties[2:] // skip the flags; ViewProperties has checked that all lengths are in bounds
	for _, p := range &propertyHeaders {
		if view.Present&p.flag == 0 {
			continue
		}
		var value []byte
		switch p.flag {
		case wire.HasHeaders:
			dst, rest = appendTableHeaders(dst, v, &view), rest[len(view.Headers):]
			continue
		case wire.HasDeliveryMode, wire.HasPriority:
			value = strconv.AppendUint(scratch[:0], uint64(rest[0]), 10)
			if p.flag == wire.HasDeliveryMode && rest[0] == persistentMode {
				value = append(scratch[:0], "true"...)
			}
			rest = rest[1:]
		case wire.HasTimestamp:
			value, rest = strconv.AppendUint(scratch[:0], uint64(view.Timestamp), 10), rest[8:]
		default:
			end := 1 + int(rest[0])
			value, rest = rest[1:end], rest[end:]
			if p.flag == wire.HasReplyTo {
				value = appendReplyTo(scratch[:0], value)
			}
		}
		dst = frame.AppendHeader(dst, v, p.name, value)
	}
	return dst, nil
}

// appendTableHeaders appends the entries of the header table. Scalars become
// text, and tables and arrays become JSON.
func appendTableHeaders(dst []byte, v frame.Version, view *wire.PropertyView) []byte {
	var scratch [20]byte
	for name, value := range wire.Entries(view.Headers) {
		if isServerHeader(name) || propertyFlag(name)&view.Present != 0 {
			continue
		}
		switch value[0] {
		case 'S':
			value = value[5:]
		case 'l':
			value = strconv.AppendInt(scratch[:0], int64(binary.BigEndian.Uint64(value[1:])), 10)
		case 'I':
			value = strconv.AppendInt(scratch[:0], int64(int32(binary.BigEndian.Uint32(value[1:]))), 10)
		default:
			if value = formatValue(value); value == nil {
				continue
			}
		}
		dst = frame.AppendHeader(dst, v, name, value)
	}
	return dst
}

// isServerHeader reports whether a MESSAGE header is reserved for the server. Publishers cannot set reserved headers. The user-id header is
// reserved because it must come from the validated message property.
func isServerHeader(name []byte) bool {
	switch string(name) {
	case "destination", "message-id", "subscription", "ack", "redelivered", "content-length", "user-id":
		return true
	}
	return false
}

// formatValue formats an encoded field value as text. It returns nil for void, non-finite numbers and invalid UTF-8.
func formatValue(encoded []byte) []byte {
	if encoded[0] == 'x' {
		if text := encoded[5:]; utf8.Valid(text) {
			return text
		}
		return nil
	}
	value, _ := wire.ParseValue(encoded) // nil if the value is too large to decode
	if value = message.JSONValue(value); value == nil {
		return nil
	}
	var text bytes.Buffer
	enc := json.NewEncoder(&text)
	enc.SetEscapeHTML(false)
	if enc.Encode(value) != nil {
		return nil
	}
	return bytes.TrimSuffix(text.Bytes(), []byte("\n"))
}
