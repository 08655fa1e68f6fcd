package queue

import "encoding/binary"

// Extensions is a list of tagged values stored with a message. Each value is encoded as
//
//	tag u8, length uv, bytes
//
// Extensions require level 2. Values with unknown tags are preserved, so a new tag needs a new level only if Apply reads it.
type Extensions []byte

// ExtensionTag identifies a value in Extensions. Tags are persisted, so a tag number must never be reused.
type ExtensionTag uint8

const (
	// extensionStamp holds Message.Stamp in a batch. It is always the first extension, and never in Message.Extensions.
	extensionStamp ExtensionTag = 1
	// ExtensionMQTT is the original form of a message that was published with MQTT. This package does not interpret it.
	ExtensionMQTT ExtensionTag = 2
	// ExtensionSchedule holds a message's earliest delivery time (due.go). It requires level 3.
	ExtensionSchedule ExtensionTag = 3
	// extensionCheck holds Message.DuplicateCheck in a batch and requires level 3. It follows the stamp and never appears in
	// Message.Extensions.
	extensionCheck ExtensionTag = 4
)

// Append adds a value and returns the extended list, like the built-in append.
func (e Extensions) Append(tag ExtensionTag, value []byte) Extensions {
	return append(binary.AppendUvarint(append(e, byte(tag)), uint64(len(value))), value...)
}

// Get returns the first value with the given tag. The value points into e.
func (e Extensions) Get(tag ExtensionTag) (value []byte, ok bool) {
	for len(e) >= 2 && e[1] < 0x80 && 2+int(e[1]) <= len(e) { // most lengths take one byte, and every publish calls Get several times
		end := 2 + int(e[1])
		if ExtensionTag(e[0]) == tag {
			return e[2:end:end], true
		}
		e = e[end:]
	}
	if len(e) == 0 {
		return nil, false
	}
	for r := newReader(e); r.Len() > 0; {
		if t, value := r.extension(); t == tag && !r.Failed() {
			return value, true
		}
	}
	return nil, false
}

// valid reports whether e is a well-formed list without reserved tags.
func (e Extensions) valid() bool {
	r := newReader(e)
	for r.Len() > 0 {
		if tag, _ := r.extension(); tag <= extensionStamp || tag == extensionCheck {
			return false
		}
	}
	return !r.Failed()
}

func (r *reader) extension() (ExtensionTag, []byte) {
	return ExtensionTag(r.Byte()), r.Bytes()
}

// appendExtensions encodes a message's extensions field: the total length, the stamp, the duplicate check and the other values.
func appendExtensions(dst []byte, m *Message) []byte {
	var buf [maxStampBytes + 1 + binary.MaxVarintLen32]byte
	var head Extensions
	var check []byte
	if m.Stamp != nil {
		head = appendStamp(buf[:0], m.Stamp)
	}
	if m.DuplicateCheck.isExtension() {
		check = m.DuplicateCheck.encoded
		head = binary.AppendUvarint(append(buf[:len(head)], byte(extensionCheck)), uint64(len(check)))
	}
	dst = binary.AppendUvarint(dst, uint64(len(head)+len(check)+len(m.Extensions)))
	return append(append(append(dst, head...), check...), m.Extensions...)
}

// extensions decodes the output of appendExtensions. It returns the encoded stamp and duplicate check separately from the other values.
func (r *reader) extensions() (stamp, check []byte, others Extensions) {
	field := newReader(r.Bytes())
	if field.Len() == 0 {
		r.Fail()
		return nil, nil, nil
	}
	if ExtensionTag(field.Rest()[0]) == extensionStamp {
		_, stamp = field.extension()
		if _, ok := parseStamp(stamp); !ok {
			r.Fail()
		}
	}
	if field.Len() > 0 && ExtensionTag(field.Rest()[0]) == extensionCheck {
		_, check = field.extension()
	}
	if field.Len() > 0 {
		others = field.Rest()
	}
	if field.Failed() || !others.valid() {
		r.Fail()
	}
	return stamp, check, others
}
