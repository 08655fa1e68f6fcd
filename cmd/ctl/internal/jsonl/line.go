// Package jsonl converts between messages and the JSON Lines that warrenctl's consume, tail and publish commands use.
//
// A line has the fields of a message in the HTTP API. Decoding an encoded line returns the same exchange, routing key, properties and body.
// Only the order of the headers can change. The package opens no file or socket, and limits a line's size before it allocates for it.
package jsonl

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// MaxLineBytes limits the length of a line.
const MaxLineBytes = 256 << 20

// Message is the content of one line. A nil field is absent from the line.
type Message struct {
	Exchange, RoutingKey *string
	Properties           []byte // in the wire format of AMQP 0-9-1
	Body                 []byte
	// Delivery describes how the message was delivered. It is not part of the message, so Decode does not return it.
	Delivery map[string]any
}

type line struct {
	Exchange   *string         `json:"exchange,omitempty"`
	RoutingKey *string         `json:"routing_key,omitempty"`
	Properties json.RawMessage `json:"properties,omitempty"`
	Escaped    bool            `json:"percent_encoded,omitempty"` // applies to the exchange, the routing key and the text properties
	Payload    *string         `json:"payload"`
	Encoding   string          `json:"payload_encoding"`
	Delivery   map[string]any  `json:"delivery,omitempty"`

	// The HTTP API adds these fields to a message.
	PayloadBytes json.Number `json:"payload_bytes,omitempty"`
	Redelivered  bool        `json:"redelivered,omitempty"`
	MessageCount json.Number `json:"message_count,omitempty"`
}

// Encode returns m as a line, without the line feed. All fields of m except Delivery must be set.
func Encode(m Message) ([]byte, error) {
	p, err := parseWire(m.Properties)
	if err != nil {
		return nil, err
	}
	exchange, key := *m.Exchange, *m.RoutingKey
	l := line{Exchange: &exchange, RoutingKey: &key, Encoding: "string", Delivery: m.Delivery}
	l.Escaped = escapeIfNeeded(append(textsOf(&p), &exchange, &key))
	l.Properties, err = marshal(showProperties(&p))
	if err != nil {
		return nil, err
	}
	if len(m.Body) > MaxLineBytes {
		return nil, errTooLong
	}
	if isText(m.Body) {
		l.Payload = new(string(m.Body))
	} else {
		l.Payload, l.Encoding = new(base64.StdEncoding.EncodeToString(m.Body)), "base64"
	}
	b, err := marshal(l)
	if len(b) > MaxLineBytes {
		return nil, errTooLong
	}
	return b, err
}

var errTooLong = fmt.Errorf("the line exceeds the limit of %d MiB; transfer this message as a raw body", MaxLineBytes>>20)

func isText(b []byte) bool {
	return utf8.Valid(b) && !bytes.ContainsFunc(b, func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\r' && r != '\t' })
}

func marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}

// formatHint follows the errors that a user's own data causes.
const formatHint = `With --jsonl, each line describes a message and has the body as a string in "payload": {"routing_key":"orders","payload":"text"}` +
	"\nTo publish each line as the body of one message, use --lines instead."

// Decode parses one line.
func Decode(text []byte) (Message, error) {
	var l line
	if err := unmarshal(text, &l); err != nil {
		return Message{}, fmt.Errorf("%w\n%s", err, formatHint)
	}
	body, err := l.body()
	if err != nil {
		return Message{}, err
	}
	m := Message{Exchange: l.Exchange, RoutingKey: l.RoutingKey, Body: body}
	if l.Escaped {
		if err := unescape([]*string{m.Exchange, m.RoutingKey}); err != nil {
			return Message{}, err
		}
	}
	if l.Properties != nil {
		m.Properties, err = decodeProperties(l.Properties, l.Escaped)
	}
	return m, err
}

func (l *line) body() (body []byte, err error) {
	switch {
	case l.Payload == nil:
		return nil, fmt.Errorf("the field \"payload\" is missing\n%s", formatHint)
	case l.Encoding == "" || l.Encoding == "string":
		body = []byte(*l.Payload)
	case l.Encoding == "base64":
		body, err = base64.StdEncoding.DecodeString(*l.Payload)
		if err != nil {
			return nil, fmt.Errorf("the payload is not valid base64: %w", err)
		}
	default:
		return nil, fmt.Errorf("payload_encoding must be string or base64, not %.40q", l.Encoding)
	}
	if size, whole := parseWhole(string(l.PayloadBytes)); l.PayloadBytes != "" && (!whole || size != int64(len(body))) {
		return nil, fmt.Errorf("the payload has %d bytes, but payload_bytes is %.40s; it may be truncated", len(body), l.PayloadBytes)
	}
	return body, nil
}

// unmarshal decodes exactly one JSON value. It rejects the input that encoding/json would silently change or ignore.
func unmarshal(text []byte, into any) error {
	if !utf8.Valid(text) {
		return errors.New("the text is not valid UTF-8; save it as UTF-8, and use base64 for a binary payload")
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	d.UseNumber()
	err := d.Decode(into)
	mismatch, wrongType := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case wrongType && mismatch.Field == "":
		return fmt.Errorf("expected a JSON object, but found a JSON %s", mismatch.Value)
	case wrongType:
		return fmt.Errorf("the field %q cannot be a JSON %s", mismatch.Field, mismatch.Value)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the JSON value is incomplete; write each object on one line, as jq -c does")
	case err != nil && json.Valid(text): // an unknown field
		return errors.New(strings.TrimPrefix(err.Error(), "json: "))
	case err != nil:
		return fmt.Errorf("invalid JSON: %s", strings.TrimPrefix(err.Error(), "json: "))
	case len(bytes.TrimSpace(text[d.InputOffset():])) > 0:
		return errors.New("unexpected text after the JSON value; write one object per line")
	case hasUnpairedSurrogate(text):
		return errors.New(`a \u escape is an unpaired surrogate, which UTF-8 cannot represent; use base64 for a binary payload`)
	}
	return nil
}

// hasUnpairedSurrogate reports whether valid JSON has an escape that encoding/json would replace with U+FFFD.
func hasUnpairedSurrogate(text []byte) bool {
	for {
		at := bytes.IndexByte(text, '\\')
		if at < 0 {
			return false
		}
		first, rest := cutUnicodeEscape(text[at:])
		if !utf16.IsSurrogate(first) {
			text = text[at+2:]
			continue
		}
		second, rest := cutUnicodeEscape(rest)
		if utf16.DecodeRune(first, second) == unicode.ReplacementChar {
			return true
		}
		text = rest
	}
}

// cutUnicodeEscape returns the value of the \u escape at the start of text, and the text after it. The value is 0 if there is no such escape.
func cutUnicodeEscape(text []byte) (rune, []byte) {
	const size = len(`\u0000`)
	if len(text) < size || !bytes.HasPrefix(text, []byte(`\u`)) {
		return 0, text
	}
	n, err := strconv.ParseUint(string(text[2:size]), 16, 16)
	if err != nil {
		return 0, text
	}
	return rune(n), text[size:]
}
