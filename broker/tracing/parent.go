package tracing

import (
	"bytes"
	"encoding/hex"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
)

// header is the message header that carries the W3C trace context.
const header = "traceparent"

// parent holds the trace ID and span ID from a message's traceparent header. The broker's spans are children of that span.
type parent struct{ trace, span []byte }

// parentOf returns a message's trace context. It returns false if the context is missing or not marked as sampled.
func parentOf(m *queue.Message) (parent, bool) {
	value, ok := format10.Lookup(m.Extensions, header)
	if !ok && bytes.Contains(m.Properties, []byte(header)) { // most messages lack the header, so search the raw bytes before decoding
		value, _ = message.Stored(m.Properties).Header(header)
	}
	switch v := value.(type) {
	case string:
		return parseParent(v)
	case []byte:
		return parseParent(string(v))
	}
	return parent{}, false
}

// parseParent parses a traceparent value, such as 00-<32 hex digits>-<16 hex digits>-01. The fields are version, trace ID, span ID and
// flags. Later versions may add fields.
func parseParent(s string) (p parent, ok bool) {
	badSuffix := len(s) > 55 && (s[:2] == "00" || s[55] != '-')
	if len(s) < 55 || s[2] != '-' || s[35] != '-' || s[52] != '-' || badSuffix || s[:2] == "ff" {
		return parent{}, false
	}
	flags, err := hex.DecodeString(s[53:55])
	if err != nil || flags[0]&1 == 0 {
		return parent{}, false
	}
	if p.trace, err = hex.DecodeString(s[3:35]); err != nil {
		return parent{}, false
	}
	if p.span, err = hex.DecodeString(s[36:52]); err != nil {
		return parent{}, false
	}
	return p, !zero(p.trace) && !zero(p.span)
}

func zero(id []byte) bool { return len(bytes.Trim(id, "\x00")) == 0 }
