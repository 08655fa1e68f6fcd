package queue

import (
	"encoding/binary"
	"hash/fnv"
	"slices"
)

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
	// ExtensionSchedule holds a message's earliest delivery time (see dueTag). It requires level 3.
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
	return ExtensionTag(r.Byte()), r.Take(r.Uvarint())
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
	field := newReader(r.Take(r.Uvarint()))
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

const (
	digestBits = 20
	// MaxDue is the latest due time that can be stored, in Unix milliseconds. It is in the year 2527.
	MaxDue = 1<<(64-digestBits) - 1
)

// dueTag is the value of ExtensionSchedule. The high bits hold the due time in Unix milliseconds, and the low bits hold a digest of the
// message ID. A search by ID uses the digest as a filter, with a false positive rate of about one in a million.
type dueTag uint64

func (t dueTag) due() int64     { return int64(t >> digestBits) }
func (t dueTag) digest() uint32 { return uint32(t & (1<<digestBits - 1)) }

func (t dueTag) withDue(due int64) dueTag { return dueTag(due)<<digestBits | dueTag(t.digest()) }

// dueBy reports whether t is due at the given time, in Unix nanoseconds.
func (t dueTag) dueBy(at int64) bool { return t.due() <= at/1e6 }

func digestOf(messageID string) uint32 {
	h := fnv.New32a()
	h.Write([]byte(messageID))
	sum := h.Sum32()
	return dueTag(sum ^ sum>>digestBits).digest()
}

// WithDue appends a due time in Unix milliseconds, between 0 and MaxDue. Queues do not deliver the message before that time. Due times
// require level 3.
func (e Extensions) WithDue(due int64, messageID string) Extensions {
	var value [8]byte
	binary.LittleEndian.PutUint64(value[:], uint64(dueTag(digestOf(messageID)).withDue(due)))
	return e.Append(ExtensionSchedule, value[:])
}

// WithoutDue returns the extensions without the scheduled delivery time. It does not change e.
func (e Extensions) WithoutDue() (rest Extensions) {
	if _, ok := e.Get(ExtensionSchedule); !ok {
		return e
	}
	return e.appendOthers(nil, ExtensionSchedule)
}

// dueTag returns the value of ExtensionSchedule. If the extension is absent, it returns 0, which means due immediately.
func (e Extensions) dueTag() dueTag {
	if value, _ := e.Get(ExtensionSchedule); len(value) == 8 {
		return dueTag(binary.LittleEndian.Uint64(value))
	}
	return 0
}

// extensionMoved marks a dead-lettered message that an operator has moved (level 4 and later). The one-byte value is the number of x-death
// entries added since the move, so that cycle detection can ignore the older entries. Apply does not read it.
const extensionMoved ExtensionTag = 9

// DeathsSinceMove returns the number of x-death entries written since an operator last moved the message. These entries come first in
// x-death.
func (e Extensions) DeathsSinceMove() (n uint8, moved bool) {
	if value, _ := e.Get(extensionMoved); len(value) == 1 {
		return value[0], true
	}
	return 0, false
}

// WithDeathsSinceMove returns a copy of e that records n x-death entries since an operator last moved the message.
func (e Extensions) WithDeathsSinceMove(n uint8) Extensions {
	return slices.Clip(e.Without(extensionMoved)).Append(extensionMoved, []byte{n})
}

// ExtensionAMQP10 marks a message published over AMQP 1.0. It requires level 3. Package format10 encodes the value as:
//
//	form of the body u8, four lengths uv, annotations, properties, application properties, data prefix, footer
//
// The annotations are an encoded map. The properties and application properties are encoded sections.
const ExtensionAMQP10 ExtensionTag = 7

// AMQP10 splits the value of ExtensionAMQP10 into its five parts. An empty part is nil.
func (e Extensions) AMQP10() (form uint8, parts [5][]byte, ok bool) {
	value, ok := e.Get(ExtensionAMQP10)
	if !ok {
		return 0, parts, false
	}
	r := newReader(value)
	form = r.Byte()
	for i, size := range [...]uint64{r.Uvarint(), r.Uvarint(), r.Uvarint(), r.Uvarint()} {
		if size > 0 {
			parts[i] = r.Take(size)
		}
	}
	if r.Len() > 0 {
		parts[4] = r.Rest()
	}
	return form, parts, !r.Failed()
}

// Without returns a copy of e with the given tag removed.
func (e Extensions) Without(tag ExtensionTag) (others Extensions) {
	return slices.Clip(e.appendOthers(nil, tag))
}

// appendOthers appends the extensions that do not have the tag to dst.
func (e Extensions) appendOthers(dst Extensions, tag ExtensionTag) Extensions {
	for r := newReader(e); r.Len() > 0; {
		if t, value := r.extension(); t != tag && !r.Failed() {
			dst = dst.Append(t, value)
		}
	}
	return dst
}
