package removal

import (
	"bytes"

	"github.com/warrenmq/warren/broker/queue"
)

// Query selects messages. A message must match every field that is not empty. HeaderValue counts whenever HeaderName is set, so an empty
// HeaderValue selects an empty header.
//
// Values are compared as text (see Identity), so 17, 17.0 and "17" match alike. A UUID matches with or without "urn:uuid:". The headers of
// an AMQP 1.0 message are its application properties and message annotations.
type Query struct {
	VHost         string `json:"vhost"` // required by Record.Search, and ignored by a Matcher
	MessageID     string `json:"message_id,omitempty"`
	CorrelationID string `json:"correlation_id,omitempty"`
	HeaderName    string `json:"header_name,omitempty"`
	HeaderValue   string `json:"header_value,omitempty"`
}

// Matcher is a compiled Query. It is safe for concurrent use.
type Matcher struct {
	messageID, correlationID, headerName, headerValue []byte // the values are in canonical form
}

// Matcher compiles the query.
func (q Query) Matcher() *Matcher {
	return &Matcher{canonical([]byte(q.MessageID)), canonical([]byte(q.CorrelationID)), []byte(q.HeaderName), canonical([]byte(q.HeaderValue))}
}

// Match reports whether the query selects m, a message of any protocol. It allocates only for a binary value of more than 64 bytes.
func (x *Matcher) Match(m *queue.Message) bool {
	if len(x.messageID) > 0 || len(x.correlationID) > 0 {
		messageID, correlationID := idsOf(m)
		if len(x.messageID) > 0 && !messageID.equals(x.messageID) {
			return false
		}
		if len(x.correlationID) > 0 && !correlationID.equals(x.correlationID) {
			return false
		}
	}
	if len(x.headerName) == 0 {
		return true
	}
	found := false
	eachHeader(m, func(name []byte, v value) bool {
		found = bytes.Equal(name, x.headerName) && v.equals(x.headerValue)
		return !found
	})
	return found
}

// canonical returns the part of a value's text that comparisons use. It omits the prefix of a UUID, and a number's fraction of zeros.
func canonical(text []byte) []byte {
	if len(text) == len(uuidPrefix)+uuidLength {
		text = bytes.TrimPrefix(text, []byte(uuidPrefix))
	}
	if len(text) == 0 || text[len(text)-1] != '0' {
		return text
	}
	whole, hasPoint := bytes.CutSuffix(bytes.TrimRight(text, "0"), []byte("."))
	digits := bytes.TrimPrefix(whole, []byte("-"))
	if hasPoint && len(digits) > 0 && len(bytes.TrimLeft(digits, "0123456789")) == 0 {
		return whole
	}
	return text
}
