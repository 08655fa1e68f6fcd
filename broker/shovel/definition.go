// Package shovel implements RabbitMQ's dynamic shovels. It validates a shovel's runtime parameter and connects the
// two ends. Package worker decides where a shovel runs, and package forward moves the messages.
package shovel

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/broker/typed"
)

const (
	amqp091 = "amqp091"
	amqp10  = "amqp10"
	local   = "local"

	defaultReconnectDelay = 5 * time.Second
	secondsPerYear        = 365 * 24 * 60 * 60
	maxSeconds            = 100 * secondsPerYear // keeps durations and their backoff from overflowing
	minLifetime           = time.Minute          // RabbitMQ's lower bound for src-delete-after-duration
)

// NewSyntaxLevel is the cluster level from which every node accepts the link definitions that are marked as NewSyntax.
const NewSyntaxLevel = level.Fourth

// Values of Definition.deleteAfter that are not counts.
const (
	never       = -1
	queueLength = -2
)

// Definition is a validated shovel parameter.
type Definition struct {
	// Faults describes keys with invalid values. A new definition with faults must be refused. Earlier releases and
	// RabbitMQ stored such definitions, so a stored or imported one still runs.
	Faults []string
	// Warnings describes the faults, the values that were ignored or adjusted, and publishing to the shovel's own source queue.
	Warnings []string
	// NewSyntax is true if releases before cluster level 4 refuse the definition.
	NewSyntax bool

	revision uint64 // the parameter's revision

	source, destination end
	consumerArguments   wire.Table
	prefetch            int
	deleteAfter         int64
	lifetime            time.Duration // src-delete-after-duration; 0: unlimited
	consumerName        string

	properties                      []property // for an AMQP 0-9-1 destination
	overrides                       overrides  // for an AMQP 1.0 destination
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
	if seconds, ok := f.signed("reconnect-delay"); ok { // in RabbitMQ, a negative delay turns retries off like 0
		d.reconnectDelay = time.Duration(min(max(seconds, 0), maxSeconds) * float64(time.Second))
		f.newSyntax = f.newSyntax || seconds < 0 || seconds > secondsPerYear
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
	d.Faults, d.Warnings, d.NewSyntax = f.faults, slices.Concat(f.faults, f.warnings), f.newSyntax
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
		queue: f.objectName(prefix + "-queue"), exchange: f.objectName(prefix + "-exchange"), key: f.shortString(prefix + "-exchange-key"),
		queueArguments: f.queueArguments(prefix + "-queue-args"), predeclared: f.boolean(prefix + "-predeclared"),
	}
	if e.queue != nil && e.exchange != nil {
		f.fail("Cannot specify '%s-exchange' and '%[1]s-queue'", prefix)
	}
	if e.queue != nil && *e.queue == "" {
		f.fail("%s-queue must not be empty", prefix)
	}
	for i, u := range e.uris {
		if e.protocol == local && !u.Local() {
			e.uris[i], f.newSyntax = u.WithoutHost(), true
			f.warn("%s-uri: ignoring the host, because %[1]s-protocol local always means this cluster", prefix)
		}
	}
	if e.queue != nil && e.key != nil && *e.key != "" {
		f.warn("%s-exchange-key has no effect with %[1]s-queue; remove it, or use %[1]s-exchange", prefix)
	}
	if len(e.queueArguments) > 0 && (e.queue == nil || isTrue(e.predeclared)) {
		f.warn("%s-queue-args has no effect unless the shovel declares %[1]s-queue; remove it, or set %[1]s-queue without %[1]s-predeclared", prefix)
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
	d.consumerArguments = f.consumerArguments("src-consumer-args")
	if d.source.protocol == amqp10 {
		checkConsumerArguments10(f, d.consumerArguments)
	}
	if name := f.shortString("src-consumer-name"); name != nil {
		d.consumerName, f.newSyntax = *name, true
	}
	d.parsePrefetch(f)
	d.parseDeleteAfter(f)
	d.parseLifetime(f)
}

func (d *Definition) parsePrefetch(f *fields) {
	key := f.either("src-", "prefetch-count")
	n, ok := f.integer(key, 1<<53)
	if n > math.MaxUint16 {
		f.warn("%s is above the limit; using %d", key, math.MaxUint16)
		f.newSyntax = true
	}
	if ok {
		d.prefetch = int(min(cmp.Or(n, math.MaxUint16), math.MaxUint16)) // in RabbitMQ, 0 means no limit
	}
}

func (d *Definition) parseDeleteAfter(f *fields) {
	key := f.either("src-", "delete-after")
	value, given := f.take(key)
	word, notText := typed.Name(value)
	n, err := typed.Integer(value)
	f.newSyntax = f.newSyntax || (notText == nil && value != "never" && value != "queue-length")
	d.deleteAfter = never
	switch {
	case !given || word == "never":
	case word == "queue-length" && d.source.protocol == amqp10:
		f.fail(`%s should be a number greater than or equal to 0 or "never", because AMQP 1.0 has no queue length`, key)
	case word == "queue-length":
		d.deleteAfter = queueLength
	case err == nil && n >= 0:
		d.deleteAfter = n
		_, isInteger := value.(int64)
		f.newSyntax = f.newSyntax || !isInteger
	case err != nil && !errors.Is(err, typed.ErrNotNumber):
		f.fail("%s %s %v", key, show(value), err)
	default:
		f.fail(`%s should be a number greater than or equal to 0, "never" or "queue-length", actually was %s`, key, show(value))
	}
}

func (d *Definition) parseLifetime(f *fields) {
	const key = "src-delete-after-duration"
	seconds, ok := f.integer(key, maxSeconds)
	if !ok {
		return
	}
	d.lifetime, f.newSyntax = time.Duration(seconds)*time.Second, true
	if seconds == 0 {
		f.wrongType(key, "a positive integer (seconds)", seconds)
	} else if d.lifetime < minLifetime {
		d.lifetime = minLifetime
		f.warn("%s is below the minimum; using %.0f seconds", key, minLifetime.Seconds())
	}
}

func (d *Definition) parseDestination(f *fields) {
	d.forwardHeaders = isTrue(f.boolean(f.either("dest-", "add-forward-headers")))
	d.timestampHeader = isTrue(f.boolean(f.either("dest-", "add-timestamp-header")))
	d.keepUnroutable = f.enum("on-unroutable", "drop", "keep") == "keep"
	if d.destination.protocol == amqp10 {
		d.overrides = parseOverrides(f)
		return
	}
	for _, key := range []string{propertiesKey, applicationPropertiesKey, annotationsKey} {
		if _, given := f.take(key); given {
			f.fail("%s sets a section of an AMQP 1.0 message; set dest-protocol to amqp10, or use dest-publish-properties", key)
		}
	}
	key := f.either("dest-", "publish-properties")
	if object := f.object(key); object != nil {
		nested := newFields(key, object)
		d.properties = parseProperties(nested)
		f.problems, f.newSyntax = append(f.problems, nested.problems...), f.newSyntax || nested.newSyntax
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
