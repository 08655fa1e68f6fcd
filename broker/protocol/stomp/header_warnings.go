package stomp

import (
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker/protocol/stomp/frame"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// subscribeHeaders lists the headers of SUBSCRIBE, except queue and consumer arguments, whose names package core checks.
var subscribeHeaders = []string{
	"ack", "auto-delete", "browser", "destination", "durable", "exclusive", "id", "persistent", "prefetch-count", "receipt", "selector", "x-queue-name",
}

// warnOfMistypedHeaders logs the headers of a SUBSCRIBE that are one typo away from a known header that the frame lacks.
func (c *conn) warnOfMistypedHeaders(f *frame.Frame) {
	for _, h := range f.Headers {
		meant := typed.Nearest(string(h.Name), subscribeHeaders)
		if meant == "" {
			continue
		}
		if _, present := f.Header(meant); !present {
			c.server.ignoredHeaders.Log(c.client.Logger(), "unknown STOMP header has no effect", "header", fmt.Sprintf("%.64s", h.Name), "use", meant)
		}
	}
}

// warnOfInvalidPersistent logs a persistent header that is not a boolean, once per connection. The frame is not refused, because RabbitMQ
// and earlier releases accept it.
func (c *conn) warnOfInvalidPersistent(f *frame.Frame) {
	value, present := f.Header("persistent")
	if !present || c.warnedOfPersistent {
		return
	}
	if _, valid := parseBool(value); !valid {
		c.warnedOfPersistent = true
		c.server.ignoredHeaders.Log(c.client.Logger(), "STOMP header has no effect, because its value is not true or false",
			"header", "persistent", "value", fmt.Sprintf("%.64s", value))
	}
}

// warnOfIneffectiveDurable logs a topic or exchange subscription that asks to be durable, but whose queue ends with the connection.
func (c *conn) warnOfIneffectiveDurable(f *frame.Frame, d destination) {
	spec, err := parseQueueSpec(f, d.kind)
	if err != nil || !spec.Durable { // the declaration reports the error
		return
	}
	var missing []string
	if spec.AutoDelete {
		missing = append(missing, "auto-delete:false")
	}
	if spec.Exclusive {
		missing = append(missing, "exclusive:false")
	}
	if len(missing) > 0 {
		c.server.ineffectiveDurables.Log(c.client.Logger(), "durable STOMP subscription will lose messages, because its queue is deleted on disconnect",
			"exchange", d.exchange, "routing_key", d.key, "add", strings.Join(missing, " "))
	}
}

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
