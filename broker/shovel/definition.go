// Package shovel implements RabbitMQ's dynamic shovels. It validates a shovel's runtime parameter and connects the
// two ends. Package worker decides where a shovel runs, and package forward moves the messages.
package shovel

import (
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/wire"
)

const (
	amqp091 = "amqp091"
	amqp10  = "amqp10"
	local   = "local"

	defaultReconnectDelay = 5 * time.Second
	maxReconnectSeconds   = 365 * 24 * 60 * 60
)

// Values of Definition.deleteAfter that are not counts.
const (
	never       = -1
	queueLength = -2
)

// Definition is a validated shovel parameter.
type Definition struct {
	// Warnings describes problems that do not invalidate the shovel: keys that have no effect, and publishing to its own source queue.
	Warnings []string

	revision uint64 // the parameter's revision

	source, destination end
	consumerArguments   wire.Table
	prefetch            int
	deleteAfter         int64

	properties                      []property
	forwardHeaders, timestampHeader bool
	keepUnroutable                  bool

	ackMode               forward.AckMode
	reconnectDelay        time.Duration
	messageRate, byteRate float64
}

// end describes a shovel's source or destination. A field is nil if its key was omitted.
type end struct {
	prefix               string // key prefix in the definition
	protocol             string
	uris                 []amqpclient.URI
	address              *string // AMQP 1.0 address; if set, the fields below are unused
	queue, exchange, key *string
	queueArguments       wire.Table
	predeclared          *bool
}

// Parse validates the value of a shovel parameter. The error lists one problem per line and never quotes a URI. Checks that also exist in
// RabbitMQ use RabbitMQ's wording.
func Parse(name string, value any) (*Definition, error) {
	f := newFields(name, value)
	if f.err() != nil {
		return nil, f.err()
	}
	d := &Definition{source: parseEnd(f, "src"), destination: parseEnd(f, "dest")}
	d.parseSource(f)
	d.parseDestination(f)

	d.ackMode, _ = forward.ParseAckMode(f.enum("ack-mode", "on-confirm", "on-publish", "no-ack"))
	d.reconnectDelay = defaultReconnectDelay
	if seconds, ok := f.number("reconnect-delay", maxReconnectSeconds); ok {
		d.reconnectDelay = time.Duration(seconds * float64(time.Second))
	}
	d.messageRate, _ = f.number("max-message-rate", math.MaxInt64)
	d.byteRate, _ = f.number("max-byte-rate", math.MaxInt64)
	f.boolean("internal")      // prevents deletion through the shovel API
	f.object("internal_owner") // informational: the owner of a protected shovel

	if d.ackMode == forward.NoAck && d.deleteAfter >= 0 {
		f.fail("Cannot specify 'no-ack' and numerical 'delete-after'")
	}
	if d.ackMode != forward.OnConfirm && d.keepUnroutable {
		f.fail("on-unroutable can be keep only if ack-mode is on-confirm")
	}
	f.rejectUnknown()
	if f.err() != nil {
		return nil, f.err()
	}
	if d.loops() {
		f.warn("the source and the destination are the same queue, so the shovel republishes its messages in an endless loop")
	}
	d.Warnings = f.warnings
	return d, nil
}

// loops reports whether the shovel would run forever, publishing directly to its own source queue in this cluster.
func (d *Definition) loops() bool {
	from, to := d.source.queue, d.destination.queue
	if x := d.destination.exchange; x != nil && *x == "" {
		to = d.destination.key
	}
	if from == nil || to == nil || *from != *to || d.deleteAfter != never {
		return false
	}
	return slices.ContainsFunc(d.source.uris, func(a amqpclient.URI) bool {
		return a.Local() && slices.ContainsFunc(d.destination.uris, func(b amqpclient.URI) bool { return b.Local() && a.VHost() == b.VHost() })
	})
}

func parseEnd(f *fields, prefix string) end {
	protocol := f.enum(prefix+"-protocol", amqp091, local, amqp10)
	if protocol == amqp10 {
		return parseEnd10(f, prefix)
	}
	if _, given := f.take(prefix + "-address"); given {
		f.fail("%s-address is an AMQP 1.0 address; set %[1]s-protocol to amqp10, or use %[1]s-queue or %[1]s-exchange", prefix)
	}
	e := end{
		prefix: prefix, protocol: protocol, uris: f.uris(prefix+"-uri", amqpclient.ParseURI),
		queue: f.shortString(prefix + "-queue"), exchange: f.shortString(prefix + "-exchange"), key: f.shortString(prefix + "-exchange-key"),
		queueArguments: f.table(prefix + "-queue-args"), predeclared: f.boolean(prefix + "-predeclared"),
	}
	if e.queue != nil && e.exchange != nil {
		f.fail("Cannot specify '%s-exchange' and '%[1]s-queue'", prefix)
	}
	if e.queue != nil && *e.queue == "" {
		f.fail("%s-queue must not be empty", prefix)
	}
	if e.protocol == local && slices.ContainsFunc(e.uris, func(u amqpclient.URI) bool { return !u.Local() }) {
		f.fail("%s-uri must have no host if %[1]s-protocol is local; use amqp:///VHOST", prefix)
	}
	if e.queue != nil && e.key != nil && *e.key != "" {
		f.warn("%s-exchange-key has no effect with %[1]s-queue", prefix)
	}
	if len(e.queueArguments) > 0 && (e.queue == nil || isTrue(e.predeclared)) {
		f.warn("%s-queue-args has no effect unless the shovel declares %[1]s-queue", prefix)
	}
	return e
}

func (d *Definition) parseSource(f *fields) {
	if d.source.protocol != amqp10 && !f.has("src-queue") && !f.has("src-exchange") && !f.has("src-address") {
		f.fail("Must specify 'src-exchange' or 'src-queue'")
	}
	if d.source.exchange != nil && d.source.key == nil {
		d.source.key = new("")
	}
	if d.source.protocol != amqp10 {
		d.consumerArguments = f.table("src-consumer-args")
	}
	if n, ok := f.integer(f.either("src-", "prefetch-count"), math.MaxUint16); ok {
		d.prefetch = int(n)
		if n == 0 {
			d.prefetch = math.MaxUint16 // in RabbitMQ, 0 means no limit
		}
	}

	key := f.either("src-", "delete-after")
	value, given := f.take(key)
	if n, ok := value.(float64); ok && n == math.Trunc(n) && math.Abs(n) < math.MaxInt64 {
		value = int64(n) // some JSON encoders write 5 as 5.0
	} else if ok {
		f.wrongType(key, "an integer", n)
		value = "never"
	}
	switch n, isCount := value.(int64); {
	case !given || value == "never":
		d.deleteAfter = never
	case value == "queue-length" && d.source.protocol == amqp10:
		d.deleteAfter = never
		f.fail(`%s should be a number greater than or equal to 0 or "never", because AMQP 1.0 has no queue length`, key)
	case value == "queue-length":
		d.deleteAfter = queueLength
	case isCount && n >= 0:
		d.deleteAfter = n
	default:
		d.deleteAfter = never
		f.fail(`%s should be a number greater than or equal to 0, "never" or "queue-length", actually was %s`, key, show(value))
	}
}

func (d *Definition) parseDestination(f *fields) {
	d.forwardHeaders = isTrue(f.boolean(f.either("dest-", "add-forward-headers")))
	d.timestampHeader = isTrue(f.boolean(f.either("dest-", "add-timestamp-header")))
	d.keepUnroutable = f.enum("on-unroutable", "drop", "keep") == "keep"
	if d.destination.protocol == amqp10 {
		warnOfIgnoredKeys10(f)
		return
	}
	key := f.either("dest-", "publish-properties")
	if object := f.object(key); object != nil {
		nested := newFields(key, object)
		d.properties = parseProperties(nested)
		f.problems = append(f.problems, nested.problems...)
	}
}

// sticky reports whether the shovel should stay on its node, because moving it could lose messages. That is the case if it consumes from a
// temporary queue or its ack mode is not on-confirm.
func (d *Definition) sticky() bool {
	return d.hasTemporaryQueue() || d.ackMode != forward.OnConfirm
}

func (d *Definition) hasTemporaryQueue() bool {
	return d.source.exchange != nil || (d.source.address != nil && forward.IsExchangeAddress(*d.source.address))
}

func isTrue(b *bool) bool { return b != nil && *b }

// LocalVHosts returns the virtual hosts named in the shovel's local URIs. A local URI has no host and refers to this cluster.
func (d *Definition) LocalVHosts() (vhosts []string) {
	for _, u := range slices.Concat(d.source.uris, d.destination.uris) {
		if u.Local() {
			vhosts = append(vhosts, u.VHost())
		}
	}
	return vhosts
}

// describe adds the status fields of the shovel's source or destination to info.
func (e *end) describe(info map[string]any) {
	info[e.prefix+"_protocol"], info[e.prefix+"_uri"] = e.protocol, e.uris[0].String()
	for name, value := range map[string]*string{"_address": e.address, "_queue": e.queue, "_exchange": e.exchange, "_exchange_key": e.key} {
		if value != nil {
			info[e.prefix+name] = *value
		}
	}
}
