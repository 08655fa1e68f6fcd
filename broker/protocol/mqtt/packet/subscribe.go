package packet

// MaxFilters limits the topic filters of one SUBSCRIBE or UNSUBSCRIBE packet.
const MaxFilters = 10_000

// Options holds subscription options in their wire format. Before MQTT 5.0, the only option is the QoS.
type Options uint8

// Option flags. The two lowest bits hold the QoS.
const (
	NoLocal           Options = 0x04
	RetainAsPublished Options = 0x08
	RetainedIfNew     Options = 0x10 // Retain Handling 1
	NoRetained        Options = 0x20 // Retain Handling 2

	retainHandling = RetainedIfNew | NoRetained
)

// QoS returns the maximum QoS of the subscription.
func (o Options) QoS() uint8 { return uint8(o & 3) }

// Has reports whether an option is set.
func (o Options) Has(option Options) bool { return o&option != 0 }

// Filter is a topic filter with its options.
type Filter struct {
	Filter  string
	Options Options // not part of UNSUBSCRIBE
}

// Subscribe is a SUBSCRIBE or UNSUBSCRIBE packet.
type Subscribe struct {
	Type       Type
	ID         uint16
	Properties Properties
	Filters    []Filter
}

// Parse parses the body of a packet of type t.
func (s *Subscribe) Parse(v Version, t Type, body []byte) error {
	d := decoder{of: t, b: body}
	*s = Subscribe{Type: t, ID: d.packetID()}
	s.Properties = d.properties(v, t)
	if len(d.b) == 0 {
		d.fail(ProtocolError, "there is no topic filter")
	}
	for len(d.b) > 0 {
		f := Filter{Filter: string(d.text("topic filter"))}
		if t == SUBSCRIBE {
			f.Options = d.options(v)
		}
		s.Filters = append(s.Filters, f)
		if len(s.Filters) > MaxFilters {
			d.fail(QuotaExceeded, "there are more than %d topic filters; split them into several packets", MaxFilters)
		}
	}
	return d.err
}

func (d *decoder) options(v Version) Options {
	o := Options(d.uint8())
	if v == V31 {
		o = Options(o.QoS()) // the other bits are unused
	}
	switch {
	case o > 0x3F, v != V5 && o > 3:
		d.fail(MalformedPacket, "reserved bits are set in the subscription options %08b", uint8(o))
	case o.QoS() == 3:
		d.fail(ProtocolError, "the QoS is 3")
	case o&retainHandling == retainHandling:
		d.fail(ProtocolError, "Retain Handling is 3")
	}
	return o
}

// Append appends the packet.
func (s *Subscribe) Append(dst []byte, v Version) []byte {
	b := s.Properties.appendTo(appendUint16(nil, s.ID), v)
	for _, f := range s.Filters {
		b = appendField(b, f.Filter)
		if s.Type == SUBSCRIBE {
			b = append(b, byte(f.Options))
		}
	}
	return appendPacket(dst, s.Type, b)
}

// Suback is a SUBACK or UNSUBACK packet.
type Suback struct {
	Type       Type
	ID         uint16
	Properties Properties
	Reasons    []Reason // one for each filter; not part of UNSUBACK before MQTT 5.0
}

func (s *Suback) hasReasons(v Version) bool { return v == V5 || s.Type == SUBACK }

// Parse parses the body of a packet of type t.
func (s *Suback) Parse(v Version, t Type, body []byte) error {
	d := decoder{of: t, b: body}
	*s = Suback{Type: t, ID: d.packetID()}
	s.Properties = d.properties(v, t)
	for s.hasReasons(v) && d.err == nil && (len(d.b) > 0 || s.Reasons == nil) {
		r := d.reason()
		if v != V5 && r > UnspecifiedError {
			d.fail(ProtocolError, "return code %v is reserved", r)
		}
		s.Reasons = append(s.Reasons, r)
	}
	return d.finish()
}

// Append appends the packet.
func (s *Suback) Append(dst []byte, v Version) []byte {
	b := s.Properties.appendTo(appendUint16(nil, s.ID), v)
	for _, r := range s.Reasons {
		if v != V5 {
			r = min(r, UnspecifiedError)
		}
		if s.hasReasons(v) {
			b = append(b, byte(r))
		}
	}
	return appendPacket(dst, s.Type, b)
}
