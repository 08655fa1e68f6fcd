package stomp

import "github.com/warrenmq/warren/broker/protocol/stomp/frame"

// foreignHeaders lists the SEND headers that ActiveMQ and Artemis act on, with the header that has the same purpose in Warren.
var foreignHeaders = [...]struct{ name, replacement, unit string }{
	{"AMQ_SCHEDULED_DELAY", "x-deliver-at", "milliseconds since 1970"},
	{"AMQ_SCHEDULED_TIME", "x-deliver-at", "milliseconds since 1970"},
	{"expires", "expiration", "milliseconds from now"},
}

// warnOfForeignHeaders logs a header that the sender probably expects to take effect. It does so for only one SEND of a connection.
func (c *conn) warnOfForeignHeaders(f *frame.Frame) {
	if c.warnedOfHeaders {
		return
	}
	for _, h := range &foreignHeaders {
		value, _ := f.Header(h.name)
		if len(value) == 0 || string(value) == "0" { // 0 means no delay or no expiry
			continue
		}
		if _, replaced := f.Header(h.replacement); !replaced {
			c.warnedOfHeaders = true
			c.server.ignoredHeaders.Log(c.client.Logger(), "STOMP header has no effect", "header", h.name, "use", h.replacement, "unit", h.unit)
		}
	}
}
