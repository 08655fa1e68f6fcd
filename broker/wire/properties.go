package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"time"
)

// PropertyFlags is the set of basic properties that are present.
type PropertyFlags uint16

// The property flags, in wire order.
const (
	HasContentType PropertyFlags = 1 << (15 - iota)
	HasContentEncoding
	HasHeaders
	HasDeliveryMode
	HasPriority
	HasCorrelationID
	HasReplyTo
	HasExpiration
	HasMessageID
	HasTimestamp
	HasType
	HasUserID
	HasAppID
	HasClusterID

	allProperties = ^PropertyFlags(0b11)
)

var errPropertyFlags = errors.New("unknown property flags")

// Properties holds decoded basic properties. Append writes a property if its flag is in Present or its value is nonzero. To remove a
// property, clear both the flag and the value.
type Properties struct {
	Present         PropertyFlags // the properties to encode even if their value is empty or zero
	ContentType     string
	ContentEncoding string
	Headers         Table
	DeliveryMode    uint8
	Priority        uint8
	CorrelationID   string
	ReplyTo         string
	Expiration      string
	MessageID       string
	Timestamp       time.Time
	Type            string
	UserID          string
	AppID           string
	ClusterID       string
}

// Text returns the named property and reports whether it is present. Text supports the properties used by hash exchanges: message_id,
// correlation_id and timestamp (in decimal).
func (p *Properties) Text(name string) (string, bool) {
	switch {
	case name == "message_id" && p.Present&HasMessageID != 0:
		return p.MessageID, true
	case name == "correlation_id" && p.Present&HasCorrelationID != 0:
		return p.CorrelationID, true
	case name == "timestamp" && p.Present&HasTimestamp != 0:
		return strconv.FormatInt(p.Timestamp.Unix(), 10), true
	}
	return "", false
}

// shortString returns a pointer to the property selected by flag, or nil if that property is not a string.
func (p *Properties) shortString(flag PropertyFlags) *string {
	switch flag {
	case HasContentType:
		return &p.ContentType
	case HasContentEncoding:
		return &p.ContentEncoding
	case HasCorrelationID:
		return &p.CorrelationID
	case HasReplyTo:
		return &p.ReplyTo
	case HasExpiration:
		return &p.Expiration
	case HasMessageID:
		return &p.MessageID
	case HasType:
		return &p.Type
	case HasUserID:
		return &p.UserID
	case HasAppID:
		return &p.AppID
	case HasClusterID:
		return &p.ClusterID
	}
	return nil
}

// ParseProperties decodes the property flags and property list from wire format. It rejects headers whose decoded size far exceeds their
// encoded size.
func ParseProperties(raw []byte) (Properties, error) { return parseProperties(raw, tableSlack) }

// ParseAcceptedProperties is like ParseProperties, but lets the headers use several MiB of memory. Use it once the broker has accepted a
// message, because routing or displaying that message must not fail.
func ParseAcceptedProperties(raw []byte) (Properties, error) {
	return parseProperties(raw, acceptedSlack)
}

func parseProperties(raw []byte, slack int) (Properties, error) {
	if _, err := ViewProperties(raw); err != nil {
		return Properties{}, err
	}
	p := Properties{Present: PropertyFlags(binary.BigEndian.Uint16(raw))}
	d := decoder{b: raw[2:]}
	for flag := HasContentType; flag >= HasClusterID; flag >>= 1 {
		if p.Present&flag == 0 {
			continue
		}
		switch flag {
		case HasHeaders:
			if entries := d.longOctets(); len(entries) > 0 {
				var err error
				if p.Headers, err = parseHeaderEntries(entries, slack); err != nil {
					return Properties{}, propertiesFault(err)
				}
			}
		case HasDeliveryMode:
			p.DeliveryMode = d.octet()
		case HasPriority:
			p.Priority = d.octet()
		case HasTimestamp:
			p.Timestamp = time.Unix(int64(d.longlong()), 0).UTC()
		default:
			*p.shortString(flag) = string(d.take(int(d.octet())))
		}
	}
	if d.err != nil {
		return Properties{}, propertiesFault(d.err)
	}
	return p, nil
}

// flags returns Present combined with the flags of all nonzero properties.
func (p *Properties) flags() PropertyFlags {
	flags := p.Present & allProperties
	for flag := HasContentType; flag >= HasClusterID; flag >>= 1 {
		if s := p.shortString(flag); s != nil && *s != "" {
			flags |= flag
		}
	}
	if len(p.Headers) > 0 {
		flags |= HasHeaders
	}
	if p.DeliveryMode != 0 {
		flags |= HasDeliveryMode
	}
	if p.Priority != 0 {
		flags |= HasPriority
	}
	if !p.Timestamp.IsZero() {
		flags |= HasTimestamp
	}
	return flags
}

// Append appends the encoded property flags and property list. It returns nil and an error if a string exceeds 255 bytes or ViewProperties
// would reject the headers.
func (p Properties) Append(dst []byte) ([]byte, error) {
	flags := p.flags()
	dst = appendShort(dst, uint16(flags))
	for flag := HasContentType; flag >= HasClusterID; flag >>= 1 {
		if flags&flag == 0 {
			continue
		}
		switch flag {
		case HasHeaders:
			start := len(dst)
			var err error
			if dst, err = appendSorted(dst, p.Headers, 1); err == nil {
				err = checkWrittenHeaders(dst[start:], len(p.Headers))
			}
			if err != nil {
				return nil, fmt.Errorf("headers: %w", err)
			}
		case HasDeliveryMode:
			dst = appendOctet(dst, p.DeliveryMode)
		case HasPriority:
			dst = appendOctet(dst, p.Priority)
		case HasTimestamp:
			dst = appendLonglong(dst, uint64(p.Timestamp.Unix()))
		default:
			s := *p.shortString(flag)
			if len(s) > shortStringMax {
				return nil, fmt.Errorf("property %.20q... is %d bytes long; the maximum is %d", s, len(s), shortStringMax)
			}
			dst = appendShortstr(dst, s)
		}
	}
	return dst, nil
}

func propertiesFault(cause error) *Error {
	return &Error{Code: FrameError, Text: "malformed content properties", Cause: cause}
}

// PropertyValues yields the encoded value of each property present in raw. Each value is a subslice of raw. Strings have no length prefix.
// The header table keeps its prefix, so it can be passed to Entries. Unlike ViewProperties, PropertyValues does not validate the headers.
// It stops at a truncated property.
func PropertyValues(raw []byte) iter.Seq2[PropertyFlags, []byte] {
	return func(yield func(PropertyFlags, []byte) bool) {
		if len(raw) < 2 {
			return
		}
		present := PropertyFlags(binary.BigEndian.Uint16(raw))
		d := decoder{b: raw[2:]}
		for flag := HasContentType; flag >= HasClusterID; flag >>= 1 {
			if present&flag == 0 {
				continue
			}
			value := d.b
			switch flag {
			case HasHeaders:
				d.longOctets()
				value = value[:len(value)-len(d.b)]
			case HasDeliveryMode, HasPriority:
				value = d.take(1)
			case HasTimestamp:
				value = d.take(8)
			default:
				value = d.take(int(d.octet()))
			}
			if d.err != nil || !yield(flag, value) {
				return
			}
		}
	}
}
