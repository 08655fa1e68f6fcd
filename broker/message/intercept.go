package message

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// The headers that interceptors set.
const (
	receivedTime = "timestamp_in_ms"
	routedBy     = "x-routed-by"
	sentTime     = "x-opt-rabbitmq-sent-time"
)

// Mode specifies whether an interceptor is enabled and whether it overwrites a value set by the publisher.
type Mode uint8

const (
	Off Mode = iota
	Keep
	Overwrite
)

func (m Mode) sets(present bool) bool { return m == Overwrite || (m == Keep && !present) }

// Interceptors selects the timestamps and node name to add to messages. The zero value disables all interceptors.
type Interceptors struct {
	Timestamp   Mode // sets the timestamp property and the header timestamp_in_ms of a published message
	RoutingNode Mode // sets the header x-routed-by of a published message
	SentTime    bool // sets the header x-opt-rabbitmq-sent-time of a delivery
}

// Incoming reports whether any interceptor for published messages is enabled.
func (i Interceptors) Incoming() bool { return i.Timestamp != Off || i.RoutingNode != Off }

// Received applies the interceptors to the properties of a newly published message, and returns the result.
func (i Interceptors) Received(properties []byte, node string, now time.Time) ([]byte, error) {
	p, err := wire.SplitProperties(properties)
	if err != nil {
		return nil, err
	}
	if i.Timestamp.sets(hasHeader(&p, receivedTime)) {
		replaceHeader(&p, receivedTime, encodeInt64(uint64(now.UnixMilli())))
	}
	if i.RoutingNode.sets(hasHeader(&p, routedBy)) {
		replaceHeader(&p, routedBy, wire.AppendLongstr(nil, node))
	}
	const added = emptyTable + 1 + len(receivedTime) + 9 + 1 + len(routedBy) + 5 + 8
	out, err := p.Join(make([]byte, 0, len(properties)+added+len(node)))
	if err != nil {
		return nil, invalid("cannot add the headers of the message interceptors: %v", err)
	}
	if i.Timestamp.sets(flagsOf(out)&wire.HasTimestamp != 0) {
		out = setTimestamp(out, now)
	}
	return out, nil
}

// WithSentTime adds a header with the delivery time. It returns properties unchanged if the header cannot be added or the
// result would exceed maxBytes.
func WithSentTime(properties []byte, now time.Time, maxBytes int) []byte {
	p, err := wire.SplitProperties(properties)
	if err != nil {
		return properties
	}
	replaceHeader(&p, sentTime, encodeInt64(uint64(now.UnixMilli())))
	out, err := p.Join(make([]byte, 0, len(properties)+emptyTable+1+len(sentTime)+9))
	if err != nil || len(out) > maxBytes {
		return properties
	}
	return out
}

func flagsOf(properties []byte) wire.PropertyFlags {
	return wire.PropertyFlags(binary.BigEndian.Uint16(properties))
}

func hasHeader(p *wire.PropertyPieces, name string) bool {
	return slices.ContainsFunc(p.Headers, func(h wire.Entry) bool { return h.Key == name })
}

// replaceHeader sets a header and removes any other headers of that name, which a client library might read instead of the new value.
func replaceHeader(p *wire.PropertyPieces, name string, value []byte) {
	p.DropHeader(name)
	p.SetHeader(name, value)
}

// setTimestamp sets the timestamp in valid encoded properties, in place. It finds the offset by working back from the end, because all
// properties after the timestamp are short strings.
func setTimestamp(properties []byte, now time.Time) []byte {
	flags, at := flagsOf(properties), len(properties)
	for flag, value := range wire.PropertyValues(properties) {
		if flag < wire.HasTimestamp {
			at -= 1 + len(value)
		}
	}
	if flags&wire.HasTimestamp != 0 {
		at -= 8
	} else {
		properties = append(properties, make([]byte, 8)...)
		copy(properties[at+8:], properties[at:])
		binary.BigEndian.PutUint16(properties, uint16(flags|wire.HasTimestamp))
	}
	binary.BigEndian.PutUint64(properties[at:], uint64(now.Unix()))
	return properties
}
