package wire10

import "math"

// BodyKind is the type of a message's body sections.
type BodyKind uint8

// The kinds of body.
const (
	BodyNone BodyKind = iota
	BodyData
	BodySequence
	BodyValue
)

// Sections holds the encoded sections of a message. Each slice points into the input of ScanMessage and includes the section's descriptor.
// An absent section is nil.
type Sections struct {
	Header, DeliveryAnnotations, MessageAnnotations []byte
	Properties, ApplicationProperties               []byte
	Body                                            []byte // all body sections
	Footer                                          []byte
	Bare                                            []byte // the bare message, from the properties section through the body
	BodyKind                                        BodyKind
	BodyCount                                       int
}

// ScanMessage validates a message and locates its sections without allocating. It checks the encoding of every value, the section order,
// and the types of fields and keys. A missing body is not an error, because several clients omit an empty body.
func ScanMessage(b []byte) (Sections, error) {
	var s Sections
	var previous uint64
	for start, end := 0, 0; start < len(b); start = end {
		section, _, err := Split(b[start:])
		if err != nil {
			return Sections{}, err
		}
		code, value := described(section)
		if err := checkSection(code, section, value); err != nil {
			return Sections{}, err
		}
		repeated := code == previous && (code == CodeData || code == CodeSequence)
		if !repeated && (code <= previous || (s.Body != nil && code != CodeFooter)) {
			return Sections{}, Errorf(DecodeError, "message section %s must not follow %s", Name(code), Name(previous))
		}
		previous, end = code, start+len(section)
		switch code {
		case CodeHeader:
			s.Header = section
		case CodeDeliveryAnnotations:
			s.DeliveryAnnotations = section
		case CodeMessageAnnotations:
			s.MessageAnnotations = section
		case CodeProperties:
			s.Properties = section
		case CodeApplicationProperties:
			s.ApplicationProperties = section
		case CodeFooter:
			s.Footer = section
		default:
			s.Body = b[start-len(s.Body) : end : end]
			s.BodyKind = BodyData + BodyKind(code-CodeData)
			s.BodyCount++
		}
		if code >= CodeProperties && code < CodeFooter {
			s.Bare = b[start-len(s.Bare) : end : end]
		}
	}
	return s, nil
}

func checkSection(code uint64, section, value Raw) (err error) {
	want := value.Type()
	switch code {
	case CodeHeader:
		_, err = readHeader(section)
	case CodeProperties:
		_, err = readProperties(section)
	case CodeDeliveryAnnotations, CodeMessageAnnotations, CodeApplicationProperties, CodeFooter:
		if !value.IsNull() {
			want, err = TypeMap, checkKeys(code, value)
		}
	case CodeData:
		want = TypeBinary
	case CodeSequence:
		want = TypeList
	case CodeValue:
	default:
		return Errorf(DecodeError, "expected a message section, got %s", Name(code))
	}
	if value.Type() != want {
		return Errorf(DecodeError, "message section %s must be a %s, got %s", Name(code), want, value.Type())
	}
	return err
}

func checkKeys(code uint64, m Raw) error {
	for entries := m.Map(); entries.Len() > 0; {
		key, _, _ := entries.Next()
		t := key.Type()
		if t != TypeString && t != TypeSymbol && (t != TypeUlong || code == CodeApplicationProperties) {
			return Errorf(DecodeError, "message section %s has a key of type %s", Name(code), t)
		}
	}
	return nil
}

// SectionValue returns the value of the first section in the given bytes, or nil if there is no section.
func SectionValue(section []byte) Raw {
	_, value, _ := Raw(section).Described()
	return value
}

// NextSection validates the encoding of the first section in b. It returns the section's numeric descriptor and value, and the rest of b.
func NextSection(b []byte) (code uint64, value Raw, rest []byte, err error) {
	section, rest, err := Split(b)
	if err != nil {
		return 0, nil, nil, err
	}
	if code, value = described(section); code < CodeHeader || code > CodeFooter {
		return 0, nil, nil, Errorf(DecodeError, "expected a message section, got %s", Name(code))
	}
	return code, value, rest, nil
}

// Header is the header section of a message.
type Header struct {
	Durable       bool
	Priority      Optional[uint8]  // the default is 4
	TTL           Optional[uint32] // in milliseconds
	FirstAcquirer bool
	DeliveryCount uint32
}

// ParseHeader decodes a header section. An absent section gives the zero Header.
func ParseHeader(section []byte) (Header, error) {
	if len(section) == 0 {
		return Header{}, nil
	}
	raw, _, err := Split(section)
	if err != nil {
		return Header{}, err
	}
	return readHeader(raw)
}

func readHeader(section Raw) (Header, error) {
	f := openFields(section)
	f.expect(f.code == CodeHeader, "a header")
	h := Header{f.flag(), readUnsigned[uint8](&f, math.MaxUint8, "ubyte"), f.uint(), f.flag(), f.uint().Value}
	return h, f.result()
}

// Append appends the section.
func (h *Header) Append(dst []byte) []byte {
	w := beginComposite(dst, CodeHeader)
	w.put(AppendBool(w.b, h.Durable))
	if w.has(h.Priority.Set) {
		w.put(AppendUbyte(w.b, h.Priority.Value))
	}
	w.optionalUint(h.TTL)
	w.flag(h.FirstAcquirer)
	w.nonzeroUint(h.DeliveryCount)
	return w.end()
}

// Properties is the properties section of a message. A null field is nil.
type Properties struct {
	MessageID, UserID, To, Subject, ReplyTo, CorrelationID Raw
	ContentType, ContentEncoding                           Raw
	AbsoluteExpiryTime, CreationTime                       Raw
	GroupID, GroupSequence, ReplyToGroupID                 Raw
}

// ParseProperties locates the fields of a properties section. The section may be nil.
func ParseProperties(section []byte) (Properties, error) {
	if len(section) == 0 {
		return Properties{}, nil
	}
	raw, _, err := Split(section)
	if err != nil {
		return Properties{}, err
	}
	return readProperties(raw)
}

func readProperties(section Raw) (Properties, error) {
	f := openFields(section)
	f.expect(f.code == CodeProperties, "properties")
	p := Properties{
		MessageID:          f.typed(TypeBool, TypeSymbol, "message ID"),
		UserID:             f.typed(TypeBinary, TypeString, "binary"),
		To:                 f.typed(TypeString, TypeSymbol, "string"),
		Subject:            f.typed(TypeString, TypeSymbol, "string"),
		ReplyTo:            f.typed(TypeString, TypeSymbol, "string"),
		CorrelationID:      f.typed(TypeBool, TypeSymbol, "message ID"),
		ContentType:        f.typed(TypeString, TypeSymbol, "symbol"),
		ContentEncoding:    f.typed(TypeString, TypeSymbol, "symbol"),
		AbsoluteExpiryTime: f.typed(TypeTimestamp, TypeTimestamp, "timestamp"),
		CreationTime:       f.typed(TypeTimestamp, TypeTimestamp, "timestamp"),
		GroupID:            f.typed(TypeString, TypeSymbol, "string"),
		GroupSequence:      f.typed(TypeUbyte, TypeUint, "uint"),
		ReplyToGroupID:     f.typed(TypeString, TypeSymbol, "string"),
	}
	return p, f.result()
}

// Append appends the section.
func (p *Properties) Append(dst []byte) []byte {
	w := beginComposite(dst, CodeProperties)
	for _, field := range [...]Raw{
		p.MessageID, p.UserID, p.To, p.Subject, p.ReplyTo, p.CorrelationID, p.ContentType, p.ContentEncoding,
		p.AbsoluteExpiryTime, p.CreationTime, p.GroupID, p.GroupSequence, p.ReplyToGroupID,
	} {
		if w.has(len(field) > 0) {
			w.put(append(w.b, field...))
		}
	}
	return w.end()
}
