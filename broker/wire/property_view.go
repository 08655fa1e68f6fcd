package wire

import (
	"bytes"
	"encoding/binary"
)

// PropertyView holds the properties that the broker needs. It is filled in one pass, and its slices point into the
// encoded properties.
type PropertyView struct {
	Present      PropertyFlags
	DeliveryMode uint8
	Priority     uint8
	Headers      []byte // length-prefixed table; nil if absent
	ReplyTo      []byte
	Expiration   []byte
	Timestamp    int64 // seconds since 1970
	UserID       []byte
}

// Header decodes one header's value.
func (v *PropertyView) Header(key string) (any, bool) { return LookupTable(v.Headers, key) }

// HeaderTable decodes the headers.
func (v *PropertyView) HeaderTable() (Table, error) {
	if v.Headers == nil {
		return nil, nil
	}
	content, err := longContent(v.Headers)
	if err != nil {
		return nil, err
	}
	return parseHeaderEntries(content, acceptedSlack)
}

// ViewProperties validates all encoded properties in raw, including the headers, and returns a view of them.
func ViewProperties(raw []byte) (PropertyView, error) {
	var v PropertyView
	if err := v.parse(raw); err != nil {
		return PropertyView{}, propertiesFault(err)
	}
	return v, nil
}

func (v *PropertyView) parse(raw []byte) error {
	if len(raw) < 2 {
		return errShort
	}
	flags := PropertyFlags(binary.BigEndian.Uint16(raw))
	if flags&^allProperties != 0 {
		return errPropertyFlags
	}
	v.Present = flags
	d := decoder{b: raw[2:]}
	d.skipStrings(flags, HasContentType, HasContentEncoding)
	if flags&HasHeaders != 0 {
		if err := v.parseHeaders(&d); err != nil {
			return err
		}
	}
	if flags&HasDeliveryMode != 0 {
		v.DeliveryMode = d.octet()
	}
	if flags&HasPriority != 0 {
		v.Priority = d.octet()
	}
	d.skipStrings(flags, HasCorrelationID, 0)
	v.ReplyTo = d.octetsIf(flags&HasReplyTo != 0)
	v.Expiration = d.octetsIf(flags&HasExpiration != 0)
	d.skipStrings(flags, HasMessageID, 0)
	if flags&HasTimestamp != 0 {
		v.Timestamp = int64(d.longlong())
	}
	d.skipStrings(flags, HasType, 0)
	v.UserID = d.octetsIf(flags&HasUserID != 0)
	d.skipStrings(flags, HasAppID, HasClusterID)
	if d.err == nil && len(d.b) > 0 {
		return errTrailing
	}
	return d.err
}

func (v *PropertyView) parseHeaders(d *decoder) error {
	from := d.b
	content := d.longOctets()
	if d.err != nil {
		return d.err
	}
	v.Headers = from[:4+len(content)]
	var s scan
	return s.headers(content)
}

// SignLongs changes every type tag 'L' to 'l' in a validated, length-prefixed table, in place. The py-amqp client tags 64-bit integers with
// 'L', which most other clients cannot decode. Like RabbitMQ, Warren therefore accepts 'L' but delivers 'l'.
func SignLongs(table []byte) {
	if bytes.IndexByte(table, 'L') < 0 {
		return
	}
	s := scan{signing: true}
	s.headers(table[4:])
}

// skipStrings skips the short string properties a and b, if present.
func (d *decoder) skipStrings(flags, a, b PropertyFlags) {
	if flags&a != 0 {
		d.take(int(d.octet()))
	}
	if flags&b != 0 {
		d.take(int(d.octet()))
	}
}

// octetsIf reads a short string, if present, without copying it. Properties need not be UTF-8.
func (d *decoder) octetsIf(there bool) []byte {
	if !there {
		return nil
	}
	return d.take(int(d.octet()))
}
