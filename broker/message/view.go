// Package message reads and annotates the properties of a stored message. Properties are always stored in the AMQP 0-9-1 encoding. For an
// AMQP 1.0 message, the stored properties include only the fields used by the broker (see package format10). To read such a message's
// headers and other properties, call [Of] or [Converted].
//
// The package is pure. It never modifies its input, and changing one property preserves all others byte for byte.
package message

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

const (
	// MaxBodyBytes is the largest body that any configuration allows.
	MaxBodyBytes = wire.BodySizeMax
	// MaxLevel1Headers is the maximum number of headers that a node at cluster level 1 can decode.
	MaxLevel1Headers = wire.TableEntriesMax

	persistent    = 2               // the highest delivery mode
	emptyTable    = 4               // encoded size of an empty table, in bytes
	maxExpiration = 315_360_000_000 // ten years in milliseconds
)

// View gives zero-copy access to the message properties used by the broker. It implements routing.Message.
type View struct {
	wire.PropertyView
	Encoded []byte // the encoded properties underlying the view

	amqp10     bool             // the message was published with AMQP 1.0
	extensions queue.Extensions // set only if the extensions hold additional properties or headers
	converted  *View            // cached view of the message converted to 0-9-1, including its extensions; built on first use
}

// Of returns a view of a valid message of any protocol. To see values from AMQP 1.0 sections or from "modified" outcomes, use the methods
// Header, Headers and Property. The embedded PropertyView covers only m.Properties.
func Of(m *queue.Message) View {
	v, _ := Parse(m.Properties) // on error, Parse returns an empty view
	v.amqp10 = format10.Is(m)
	if v.amqp10 || len(m.Extensions.Annotations()) > 0 {
		v.extensions = m.Extensions
	}
	return v
}

// Converted returns m as an AMQP 0-9-1 consumer would receive it, assuming the default frame size.
func Converted(m *queue.Message) queue.Message {
	converted := *m
	format10.To091(&converted, format10.DefaultPropertyBytes)
	return converted
}

// complete returns a view that also has the properties and headers from AMQP 1.0 sections and "modified" outcomes, converted on demand.
func (v *View) complete() *View {
	if v.extensions == nil {
		return v
	}
	if v.converted == nil {
		v.converted = Stored(format10.Properties091(&queue.Message{Properties: v.Encoded, Extensions: v.extensions}))
	}
	return v.converted
}

// Header decodes one header's value.
func (v *View) Header(name string) (any, bool) { return v.complete().PropertyView.Header(name) }

// Parse validates encoded properties and returns a view of them.
func Parse(properties []byte) (View, error) {
	v, err := wire.ViewProperties(properties)
	return View{PropertyView: v, Encoded: properties}, err
}

// Stored returns a view of a stored message's properties. It reports no error, because they were validated at publish time. If they are
// invalid nonetheless, the view is empty.
func Stored(properties []byte) *View {
	v, _ := Parse(properties)
	return &v
}

// NeedsChecks reports whether the message has a property that the broker must validate or act on.
func (v *View) NeedsChecks() bool {
	return v.Present&(wire.HasHeaders|wire.HasReplyTo|wire.HasExpiration|wire.HasUserID) != 0 || v.DeliveryMode > persistent || v.amqp10
}

// HasHeaders reports whether the message has at least one header.
func (v *View) HasHeaders() bool { return len(v.PropertyView.Headers) > emptyTable }

// HasPriority reports whether the publisher set a priority.
func (v *View) HasPriority() bool { return v.Present&wire.HasPriority != 0 }

// HasTimestamp reports whether the publisher set a timestamp.
func (v *View) HasTimestamp() bool { return v.Present&wire.HasTimestamp != 0 }

// HasUserID reports whether the publisher set the user-id property.
func (v *View) HasUserID() bool { return v.Present&wire.HasUserID != 0 }

// Headers decodes the headers. Decoding cannot fail, because a View's properties have been validated.
func (v *View) Headers() topology.Arguments {
	headers, err := v.complete().HeaderTable()
	if err != nil {
		return nil
	}
	return headers
}

// Property decodes the named property. It supports only the properties that hash exchanges use for routing.
func (v *View) Property(name string) (string, bool) {
	p, err := wire.ParseAcceptedProperties(v.complete().Encoded)
	if err != nil {
		return "", false
	}
	return p.Text(name)
}

// invalid returns a validation error with RabbitMQ's wording, including its Erlang syntax.
func invalid(format string, args ...any) error {
	return &topology.Error{Kind: topology.ErrPreconditionFailed, Text: fmt.Sprintf(format, args...)}
}

// CheckDeliveryMode rejects an unknown delivery mode.
func (v *View) CheckDeliveryMode() error {
	if v.DeliveryMode > persistent {
		return invalid("invalid message: {delivery_mode_unknown,%d}", v.DeliveryMode)
	}
	return nil
}

// TTL parses the expiration property. ok is false if the message has none.
func (v *View) TTL() (ttl time.Duration, ok bool, err error) {
	if v.Present&wire.HasExpiration == 0 {
		return 0, false, nil
	}
	b := v.Expiration
	reject := func(reason string) (time.Duration, bool, error) {
		return 0, false, invalid("invalid expiration '%s': %s", b, reason)
	}
	start := 0
	if len(b) > 0 && (b[0] == '-' || b[0] == '+') {
		start = 1
	}
	end := start
	for end < len(b) && b[end] >= '0' && b[end] <= '9' {
		end++
	}
	switch {
	case end == start:
		return reject("no_integer")
	case end < len(b):
		return reject(fmt.Sprintf("{leftover_string,%q}", b[end:]))
	}
	ms, err := strconv.ParseInt(string(b), 10, 64)
	switch {
	case b[0] == '-' && (ms < 0 || err != nil):
		return reject(fmt.Sprintf("{value_negative,-%s}", bytes.TrimLeft(b, "-0")))
	case errors.Is(err, strconv.ErrRange), ms > maxExpiration:
		return reject(fmt.Sprintf("{value_too_large,%s}", bytes.TrimLeft(b, "+0")))
	}
	return time.Duration(ms) * time.Millisecond, true, nil
}

// RoutingKeys returns the additional routing keys in a header such as CC or BCC. ok is false if the header is absent.
func (v *View) RoutingKeys(header string) (keys []string, ok bool, err error) {
	value, ok := v.PropertyView.Header(header)
	if !ok {
		return nil, false, nil
	}
	list, ok := value.([]any)
	if !ok {
		return nil, false, invalid("invalid message: {unacceptable_type_in_header,%q,%s}", header, topology.FieldType(value))
	}
	for _, item := range list {
		if key, ok := item.(string); ok {
			keys = append(keys, key)
		}
	}
	return keys, true, nil
}
